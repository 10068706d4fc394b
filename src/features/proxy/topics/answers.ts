// Merges the responses of several servers into one for the client. Covers SUBACK, UNSUBACK, and PUBCOMP for an
// identifier unknown to the proxy. Made by requests.ts for each SUBSCRIBE, UNSUBSCRIBE and such PUBREL. Pure. Sources:
// MQTT 5.0 sections 3.9, 3.11, 3.7.
import { encodeAck } from '../../../core/mqtt/codec/ack.ts';
import { encodeSuback, encodeUnsuback } from '../../../core/mqtt/codec/subscribe.ts';
import type { Version } from '../../../core/mqtt/packet.ts';
import { PUBCOMP, PUBREL, SUBACK, SUBSCRIBE, UNSUBACK, UNSUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import { NO_SUBSCRIPTION_EXISTED, PACKET_IDENTIFIER_NOT_FOUND, SUCCESS } from '../../../core/mqtt/reason.ts';

const FAILURES = 0x80;

export type Asked = typeof SUBSCRIBE | typeof UNSUBSCRIBE | typeof PUBREL;

/** Collects the responses to one request sent to several servers. */
export class JointAnswer {
  readonly type: Asked;
  private readonly packetId: number;
  /** Code of each filter so far, -1 = none. */
  private readonly codes: number[];
  /** The filters sent to each upstream, as indexes into `codes`. */
  private readonly places: ReadonlyMap<number, readonly number[]>;
  private readonly left: Set<number>;

  constructor(type: Asked, packetId: number, count: number, places: ReadonlyMap<number, readonly number[]>) {
    this.type = type;
    this.packetId = packetId;
    this.codes = new Array<number>(count).fill(-1);
    this.places = places;
    this.left = new Set(places.keys());
  }

  /** All have answered. */
  get complete(): boolean {
    return this.left.size === 0;
  }

  /** Records an upstream's response. `codes` are in request order; a missing one counts as 0. */
  take(upstream: number, codes: readonly number[]): void {
    if (!this.left.delete(upstream)) return;
    for (const [i, place] of (this.places.get(upstream) ?? []).entries())
      this.codes[place] = this.worse(this.codes[place], codes[i] ?? SUCCESS);
  }

  /** An upstream will not answer. */
  fail(upstream: number, code: number): void {
    this.take(
      upstream,
      (this.places.get(upstream) ?? []).map(() => code),
    );
  }

  asks(upstream: number): boolean {
    return this.left.has(upstream);
  }

  encode(version: Version): Buffer {
    const { packetId } = this;
    const reasonCodes = this.codes.map((code) => Math.max(code, 0));
    switch (this.type) {
      case SUBSCRIBE:
        return encodeSuback(version, { type: SUBACK, packetId, reasonCodes, properties: null });
      case UNSUBSCRIBE:
        return encodeUnsuback(version, { type: UNSUBACK, packetId, reasonCodes, properties: null });
      default:
        return encodeAck(version, PUBCOMP, packetId, reasonCodes[0]);
    }
  }

  private worse(one: number, other: number): number {
    if (one < 0) return other;
    // Success if any server knew the identifier.
    if (this.type === PUBREL) return Math.min(one, other);
    if (one >= FAILURES || other >= FAILURES) return Math.max(one, other);
    if (this.type === UNSUBSCRIBE) return one === NO_SUBSCRIPTION_EXISTED ? other : one;
    return Math.min(one, other);
  }
}

/** The PUBCOMP for a PUBREL that no server knows. */
export function unknownRelease(version: Version, packetId: number): Buffer {
  return encodeAck(version, PUBCOMP, packetId, PACKET_IDENTIFIER_NOT_FOUND);
}
