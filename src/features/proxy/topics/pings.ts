// Decides when to ping a server, since the client's packets may all go to other servers. Made by leg.ts. Only tracks
// time; sends nothing. Source: MQTT 5.0 section 3.1.2.10.

export class Pings {
  /** 0 = the client has no keep alive. */
  private keepAliveMs = 0;
  private wrote = false;
  private wroteMs = 0;
  /** When the unanswered PINGREQ was sent; -1 = none. */
  private pingMs = -1;

  /** A session has begun. */
  begin(keepAliveMs: number, nowMs: number): void {
    this.keepAliveMs = keepAliveMs;
    this.wroteMs = nowMs;
    this.pingMs = -1;
  }

  /** Something was sent to the server. */
  sent(): void {
    this.wrote = true;
  }

  answered(): void {
    this.pingMs = -1;
  }

  /** Called periodically: 'ping' if a PINGREQ is due, 'dead' if the last one timed out. */
  due(nowMs: number, isRead: boolean): 'ping' | 'dead' | null {
    const { keepAliveMs } = this;
    if (keepAliveMs === 0) return null;
    if (this.wrote) {
      this.wrote = false;
      this.wroteMs = nowMs;
    }
    // The answer of a paused server cannot be seen, but it still needs its pings.
    if (!isRead) this.answered();
    if (this.pingMs >= 0) return nowMs - this.pingMs >= keepAliveMs ? 'dead' : null;
    if (nowMs - this.wroteMs < keepAliveMs * 0.7) return null;
    this.pingMs = nowMs;
    this.wroteMs = nowMs;
    return 'ping';
  }
}
