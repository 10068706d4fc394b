// QoS 2 identifiers that a server may hold from a session that the client has discarded. That happens when only some
// servers have the session: the client gets Session Present 0 and counts from 1 again, and such a server would take a
// new message for the repetition of an old one. A PUBREL before the first use frees the identifier. Starting the
// server's session clean would too, but would delete the messages that wait there. Made by leg.ts.
// Source: MQTT 5.0 sections 3.2.2.1.1 and 4.3.3.

export class StaleIdentifiers {
  /** Identifiers that the client's last connection is known to have left open. */
  private readonly known: number[];
  /** One bit for each identifier that has been freed; allocated on first use. */
  private freed: Uint8Array | null = null;
  private readonly unanswered = new Set<number>();

  constructor(known: number[]) {
    this.known = known;
  }

  /** The identifiers to send a PUBREL for on a new connection. */
  due(): number[] {
    for (const packetId of this.known.splice(0)) this.mustFree(packetId);
    return [...this.unanswered];
  }

  /** True once for each identifier; the caller then sends a PUBREL. */
  mustFree(packetId: number): boolean {
    this.freed ??= new Uint8Array(65_536 / 8);
    const bit = 1 << (packetId & 7);
    if ((this.freed[packetId >> 3] & bit) !== 0) return false;
    this.freed[packetId >> 3] |= bit;
    this.unanswered.add(packetId);
    return true;
  }

  /** Whether a PUBCOMP answers one of these PUBRELs, and so is not for the client. */
  isAnswer(packetId: number): boolean {
    return this.unanswered.delete(packetId);
  }
}
