// Makes the TCP keep-alive of a connection follow its MQTT Keep Alive. On a metered line, a probe every minute would
// cost ten times as much as the pings of a long Keep Alive. Source: tcp(7).

/** Sockets begin with this delay, which stays for a shorter Keep Alive and for none. */
const DEFAULT_SECONDS = 60;
/** Linux refuses a longer TCP_KEEPIDLE. */
const MOST_SECONDS = 32_767;

/** Puts off TCP's probes until MQTT itself would give the peer up [MQTT-3.1.2-22]. */
export function followKeepAlive(connection: { probeAfter?(idleMs: number): void }, keepAliveSeconds: number): void {
  if (keepAliveSeconds <= DEFAULT_SECONDS) return;
  connection.probeAfter?.(Math.min(keepAliveSeconds * 1.5, MOST_SECONDS) * 1000);
}
