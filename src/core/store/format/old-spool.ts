// Reads the entries of bridges' spools as store formats 2 and 4 and their exports have them. Pure. The bytes may be
// damaged.
//
//   spool                      bytes of an entry
//   nng:<type>:<name>          u8 1, u16 rule, u32 payload length, the frame
//   mqtt:<name>                u8 1, f64 expiresAt, u16 rule, an MQTT 5.0 PUBLISH with the remote topic
//   mqtt-received:<name>       anything: the remote has answered the entry of this sequence with PUBREC
import { newFrame } from '../../mqtt/codec/codec.ts';
import { readFrame } from '../../mqtt/codec/frame.ts';
import { decodePublish, newScan } from '../../mqtt/codec/publish.ts';
import { Message, type Origin, Publication } from '../../mqtt/message.ts';
import { PUBLISH } from '../../mqtt/packet-type.ts';
import { isTopicName } from '../../mqtt/topic.ts';
import { VARINT_MAX } from '../../mqtt/varint.ts';
import type { QueuedState } from '../store.ts';

const FORMAT = 1;
const NNG_HEAD_BYTES = 7;
const MQTT_HEAD_BYTES = 11;
const NOBODY: Origin = { kind: 'server', clientId: '', username: null, bridge: null };
/** An MQTT bridge derived its packet ids from the sequence. */
const PACKET_IDS = 65_000;
/** The most messages that an MQTT bridge had in flight. */
export const OLD_WINDOW = 1024;

/** The spool that marks the received entries of another, or null. */
export function marksSpoolOf(spool: string): string | null {
  return spool.startsWith('mqtt:') ? `mqtt-received:${spool.slice('mqtt:'.length)}` : null;
}

export function isMarksSpool(spool: string): boolean {
  return spool.startsWith('mqtt-received:');
}

/** The message of an entry; null if it is damaged. For an NNG bridge the payload is the frame, the topic empty. */
export function decodeSpooled(spool: string, stored: Uint8Array): Message | null {
  const bytes = Buffer.from(stored.buffer, stored.byteOffset, stored.byteLength);
  const mqtt = spool.startsWith('mqtt:');
  if (bytes.length < (mqtt ? MQTT_HEAD_BYTES : NNG_HEAD_BYTES) || bytes[0] !== FORMAT) return null;
  if (!mqtt) return new Message('', bytes.subarray(NNG_HEAD_BYTES), 1, false, null, 0, NOBODY);
  const frame = newFrame();
  const publication = new Publication(NOBODY);
  try {
    if (readFrame(bytes, MQTT_HEAD_BYTES, bytes.length, frame, VARINT_MAX) !== 1 || frame.type !== PUBLISH) return null;
    decodePublish(bytes, frame, 5, newScan(), publication);
  } catch {
    return null;
  }
  const { topic, qos, retain, properties } = publication;
  if (!isTopicName(topic)) return null;
  const expiresAt = bytes.readDoubleBE(1);
  return new Message(topic, publication.payload(), qos, retain, properties, expiresAt > 0 ? expiresAt : 0, NOBODY);
}

/** How far the entries of an MQTT bridge's spool had got, which it did not record as such. */
export class OldProgress {
  private readonly received: ReadonlySet<number>;
  private readonly lastSent: number;

  /** `front`: the first OLD_WINDOW entries. One of QoS 2 may have been sent, and must then keep its packet id. */
  constructor(front: readonly { sequence: number; message: Message | null }[], received: ReadonlySet<number>) {
    this.received = received;
    const last = front.findLast(({ sequence, message }) => message?.qos === 2 || received.has(sequence));
    this.lastSent = last?.sequence ?? -1;
  }

  of(sequence: number): { state: QueuedState; packetId: number } {
    const received = this.received.has(sequence);
    if (!received && sequence > this.lastSent) return { state: 'queued', packetId: 0 };
    return { state: received ? 'received' : 'sent', packetId: 1 + (sequence % PACKET_IDS) };
  }
}
