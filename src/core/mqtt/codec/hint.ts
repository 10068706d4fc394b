// What the first bytes of a peer show: whether it speaks MQTT, and if not, which protocol it may
// speak, as a hint for the log. Stateless.
import { CONNECT, DISCONNECT, PUBLISH } from '../packet-type.ts';
import { newFrame } from './codec.ts';
import { decodeConnect } from './connect.ts';
import { readFrame } from './frame.ts';

export function hintFor(buffer: Buffer, at: number, end: number): string {
  const first = buffer[at];
  if (first === 0x16) return 'this looks like TLS on a plain port';
  if (first === 0x0d) return 'this looks like a PROXY protocol header, which this listener does not expect';
  if (first === 0 && end - at >= 3 && buffer[at + 1] === 0x53 && buffer[at + 2] === 0x50)
    return 'this looks like an SP (nng) peer on an MQTT port';
  const text = buffer.toString('latin1', at, Math.min(end, at + 8));
  if (/^(GET|POST|HEAD|PUT|OPTIONS) /.test(text)) return 'this looks like HTTP on an MQTT port';
  if (text.startsWith('PROXY ')) return 'this looks like a PROXY protocol header, which this listener does not expect';
  return `first byte 0x${first.toString(16).padStart(2, '0')}`;
}

/** What a server is, if the first bytes that it sends are those of another protocol; else null. */
export function foreignServer(first: Buffer): string | null {
  const text = first.toString('latin1', 0, 8);
  // Some web servers take a request that they cannot read for HTTP/0.9, and send their page without a head.
  if (/^(HTTP\/|<!DOC|<html)/i.test(text))
    return 'a web server answers, not an MQTT broker: correct the port, or use ws:// or wss:// for MQTT over WebSocket';
  if (first[0] === 0x15 && first[1] === 0x03) return 'the server expects TLS on this port: use mqtts://';
  if (text.startsWith('\0SP')) return 'an SP (nng) socket answers, not an MQTT broker: correct the port';
  return text.startsWith('SSH-') ? 'an SSH server answers, not an MQTT broker: correct the port' : null;
}

/**
 * False if buffer[at, end) cannot be the start of a CONNECT. The header flags are left to the decoder, which knows the
 * version: 3.1 does not specify them. A TLS hello (0x16 0x03) has CONNECT's packet type, but no CONNECT is 3 bytes
 * long.
 */
export function mayBeConnect(buffer: Buffer, at: number, end: number): boolean {
  if (buffer[at] >> 4 !== CONNECT) return false;
  return buffer[at] !== 0x16 || at + 1 >= end || buffer[at + 1] !== 0x03;
}

/**
 * Whether the whole input of a peer is no more than an attempt to connect. It is more for a client that publishes or
 * disconnects without waiting for CONNACK, and for any other protocol.
 */
export function onlyConnects(sent: Buffer): boolean {
  if (sent.length > 0 && !mayBeConnect(sent, 0, sent.length)) return false;
  const frame = newFrame();
  try {
    for (let at = 0; at < sent.length; at = frame.end) {
      if (readFrame(sent, at, sent.length, frame, sent.length) === 0) return false;
      if (frame.type === PUBLISH || frame.type === DISCONNECT) return false;
    }
    return true;
  } catch {
    return false;
  }
}

/** Whether the input of a peer begins with a CONNECT that names its client. */
export function hasClientId(sent: Buffer): boolean {
  const frame = newFrame();
  try {
    return readFrame(sent, 0, sent.length, frame, sent.length) === 1 && decodeConnect(sent, frame).clientId !== '';
  } catch {
    return false;
  }
}
