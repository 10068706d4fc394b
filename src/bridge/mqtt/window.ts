// The in-flight window for a remote broker, QoS 1 and 2 combined. Bounded by Receive Maximum (5.0) and the
// configuration; adaptive before 5.0. Used by outbox.ts. mosquitto allows 20 by default; beyond that it drops messages,
// acknowledges some of them and disconnects. A pre-5.0 remote therefore gets fewer, halved whenever it closes a new
// connection mid-exchange. Sources: MQTT 5.0 sections 3.3.4 and 4.9; mosquitto.conf(5), max_inflight_messages.

/** Default without a Receive Maximum: just below mosquitto's limit. */
const UNTOLD = 19;
/** Acknowledgements needed to grow the window by one; doubles with each such disconnect. */
const CALM = 500;
const MOST_CALM = 64_000;
/** After this connection age, a disconnect is not attributed to the window. */
const SOON_MS = 10_000;

export class Window {
  size = UNTOLD;
  private most = UNTOLD;
  private told = false;
  private calm = CALM;
  private acknowledged = 0;

  /**
   * Called on connect.
   * @param receiveMaximum the remote's limit, null = unknown
   * @param maxInflight the configured limit, 0 = none
   */
  open(receiveMaximum: number | null, maxInflight: number): void {
    const before = this.most;
    this.told = receiveMaximum !== null;
    this.most = receiveMaximum ?? (maxInflight > 0 ? maxInflight : UNTOLD);
    if (maxInflight > 0) this.most = Math.min(this.most, maxInflight);
    if (this.told || this.most !== before) this.size = this.most;
  }

  /** True if the remote's limit is unknown, so the window may exceed it. */
  get untold(): boolean {
    return !this.told;
  }

  /** Called on a disconnect mid-exchange. Halves the window if the connection was short-lived. */
  cut(livedMs: number): void {
    if (this.told || livedMs >= SOON_MS) return;
    this.size = Math.max(1, this.size >> 1);
    this.calm = Math.min(MOST_CALM, this.calm * 2);
    this.acknowledged = 0;
  }

  /** A message was acknowledged. */
  done(): void {
    if (this.size >= this.most || ++this.acknowledged < this.calm) return;
    this.acknowledged = 0;
    this.size++;
  }
}
