// Keep alive and idle timeouts for the client of a split session. Only tracks time. Source: MQTT 5.0 section 3.1.2.10.

export class Silence {
  /** 0 = no keep alive. */
  keepAliveMs: number;
  private readonly idleTimeoutMs: number;
  private spoke = true;
  private heardMs: number;
  private mark = 0;
  private movedMs: number;

  /** `idleTimeoutMs` 0 = no idle timeout. */
  constructor(keepAliveMs: number, idleTimeoutMs: number, nowMs: number) {
    this.keepAliveMs = keepAliveMs;
    this.idleTimeoutMs = idleTimeoutMs;
    this.heardMs = nowMs;
    this.movedMs = nowMs;
  }

  /** The client has sent something. */
  heard(): void {
    this.spoke = true;
  }

  /** The proxy itself keeps the session quiet. */
  excuse(nowMs: number): void {
    this.movedMs = nowMs;
  }

  /**
   * Called periodically. Returns the timeout that has expired, if any. `moved` counts bytes in both directions. Keep
   * alive is suspended while the client is not being read.
   */
  verdict(nowMs: number, moved: number, isRead: boolean): 'keep alive' | 'idle' | null {
    if (this.spoke || !isRead) {
      this.spoke = false;
      this.heardMs = nowMs;
    }
    const { keepAliveMs, idleTimeoutMs } = this;
    if (keepAliveMs > 0 && nowMs - this.heardMs >= keepAliveMs * 1.5) return 'keep alive'; // [MQTT-3.1.2-22]
    if (moved !== this.mark) {
      this.mark = moved;
      this.movedMs = nowMs;
      return null;
    }
    return idleTimeoutMs > 0 && nowMs - this.movedMs >= idleTimeoutMs ? 'idle' : null;
  }
}
