// Says what is wrong when the socket types of two peers do not fit. The sentence holds for listeners and dialers alike.
import { phrase } from '../base/text/phrases.ts';
import type { ProtocolRow } from './pattern.ts';
import { PROTOCOLS } from './protocol.ts';

/** The name of the socket type with this number on the wire. */
export function socketTypeOf(number: number): string {
  return Object.entries(PROTOCOLS).find(([, row]) => row.number === number)?.[0] ?? `protocol ${number}`;
}

/** Names the type that a peer has announced, and the one that it should have. */
export function wrongTypeHint(own: ProtocolRow, announced: number): string {
  return phrase('wrongSocketType', {
    peer: socketTypeOf(announced),
    own: socketTypeOf(own.number),
    wanted: socketTypeOf(own.peer),
  });
}

/** The WebSocket subprotocol, named after the listening side (sp-websocket-mapping). */
export function subprotocol(word: string): string {
  return `${word}.sp.nanomsg.org`;
}

/** Like wrongTypeHint(), for a WebSocket dialer. The subprotocol that it asks for gives its own type away. */
export function wrongSubprotocolHint(own: ProtocolRow, offered: readonly string[]): string | undefined {
  const peer = Object.values(PROTOCOLS).find(({ peerWord }) => offered.includes(subprotocol(peerWord)));
  return peer && wrongTypeHint(own, peer.number);
}
