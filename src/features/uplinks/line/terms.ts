// What an open connection to a remote broker can do. opening.ts works this out once for each connection. The rest of
// the bridge asks these terms, and never the MQTT version.

export interface Terms {
  /** The remote still has the session of the last connection. */
  readonly isResumed: boolean;
  /** The remote was asked to keep the session after this connection. */
  readonly keepsSession: boolean;
  /** Messages keep their properties, and subscriptions their options. */
  readonly carriesProperties: boolean;
  /** The remote says when it refuses a message. Otherwise it acknowledges it, stays silent or closes the connection. */
  readonly reportsRefusals: boolean;
  /**
   * Whether a live message keeps RETAIN. A remote without MQTT 5 is read as 3.1.1 prescribes, even if it accepts
   * the bridge bit, as aedes does. With a written version, the bit leaves it open: mosquitto keeps the flag.
   */
  readonly retainFlag: 'exact' | 'stripped' | 'unknown';
  /** Whether the remote may send the bridge's own messages back against its wish. If unknown, the bridge tests that. */
  readonly echoes: 'never' | 'expected' | 'unknown';
  /** The remote may be mosquitto, which takes QoS 2, and discards messages silently while it holds many of them. */
  readonly mayDiscard: boolean;
}

/** Until the remote has accepted a connection. */
export const NO_TERMS: Terms = {
  isResumed: false,
  keepsSession: false,
  carriesProperties: false,
  reportsRefusals: false,
  retainFlag: 'stripped',
  echoes: 'never',
  mayDiscard: false,
};
