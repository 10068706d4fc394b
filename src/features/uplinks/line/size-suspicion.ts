// Notices that a remote closes the connection on large messages of QoS 0. They are never sent again and leave no dead
// letter, so only the bridge's error can name the cause.

export const SIZE_ADVICE = 'if it limits the size of messages, set max_packet_size';
const SUSPICION_MS = 60_000;

export class SizeSuspicion {
  private provenBytes = 0;
  /** The largest packet above that which is on its way, and where it ended in the output. */
  private unread: { readonly bytes: number; readonly position: number } | null = null;
  /** The latest close under such a packet. */
  private latest: { readonly advice: string; readonly untilMs: number; readonly repeated: boolean } | null = null;

  sent(bytes: number, position: number): void {
    if (bytes > (this.unread?.bytes ?? this.provenBytes)) this.unread = { bytes, position };
  }

  confirmed(position: number): void {
    if (this.unread === null || position < this.unread.position) return;
    this.provenBytes = this.unread.bytes;
    this.unread = this.latest = null;
  }

  /** A connection has ended. Returns what to add to the reason. */
  ended(closed: boolean, nowMs: number): string {
    const { unread, latest } = this;
    this.unread = null;
    if (!closed || unread === null) return '';
    const advice = ` after a QoS 0 message of ${unread.bytes} bytes; ${SIZE_ADVICE}`;
    this.latest = { advice, untilMs: nowMs + SUSPICION_MS, repeated: latest !== null };
    return advice;
  }

  /** The error of a bridge that has reconnected since; null unless such closes repeat. */
  problem(nowMs: number): string | null {
    const { latest } = this;
    const applies = latest?.repeated === true && nowMs < latest.untilMs;
    return applies ? `the remote broker closes the connection${latest.advice}` : null;
  }
}
