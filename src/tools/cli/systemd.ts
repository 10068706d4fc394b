// Tells systemd that the gateway is ready, alive and stopping (Type=notify, WatchdogSec). Made by start.ts if
// NOTIFY_SOCKET is set. Node.js has no Unix datagram sockets, so the messages go through systemd-notify, which needs
// NotifyAccess=all. One small shell, started once, runs it: a gateway that is short of memory or descriptors could not
// fork, and would be taken for hung. Source: sd_notify(3), sd_watchdog_enabled(3), systemd-notify(1).
import { type ChildProcessByStdio, spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import type { Readable, Writable } from 'node:stream';
import type { Clock, Timer } from '../../core/base/clock.ts';
import { errorText } from '../../core/base/errors.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';

type Env = Readonly<Record<string, string | undefined>>;

/** One message for each line. It ends with its input; a signal to the whole group is meant for the gateway. */
const RELAY = `trap '' HUP USR1 USR2; while read -r line; do systemd-notify "$line" </dev/null; done`;
/** Signs of life for each watchdog period: systemd asks for two, and a busy machine may delay some. */
const PINGS = 4;
const WARN_MS = 3_600_000;

export class Systemd {
  private readonly env: Env;
  private readonly clock: Clock;
  private readonly warn: Log;
  private relay: ChildProcessByStdio<Writable, null, Readable> | null = null;
  private timer: Timer | null = null;
  private isReady = false;

  constructor(env: Env, clock: Clock, log: Log) {
    this.env = env;
    this.clock = clock;
    this.warn = limitLog(log, () => clock.mono(), WARN_MS);
  }

  /** The signs of life come from the event loop, so they end when it hangs. They go on until stop(). */
  ready(): void {
    if (this.isReady) return;
    this.isReady = true;
    this.send('READY=1');
    const { WATCHDOG_USEC: period, WATCHDOG_PID: pid = String(process.pid) } = this.env;
    const periodMs = Number(period) / 1000;
    if (!(periodMs > 0) || pid !== String(process.pid)) return;
    this.timer = this.clock.every(periodMs / PINGS, () => this.send('WATCHDOG=1'));
  }

  /** Does nothing unless the gateway has been ready. */
  stop(): void {
    if (!this.isReady) return;
    this.isReady = false;
    this.timer?.cancel();
    this.send('STOPPING=1');
    this.relay?.stdin.end();
  }

  private send(message: string): void {
    try {
      this.relay ??= this.spawnRelay();
      this.relay.stdin.write(`${message}\n`);
    } catch (error) {
      this.warn('error', 'GW-NOTIFY', { error: errorText(error) });
    }
  }

  private spawnRelay(): ChildProcessByStdio<Writable, null, Readable> {
    const { NOTIFY_SOCKET, PATH } = this.env;
    const relay = spawn('/bin/sh', ['-c', RELAY], { env: { NOTIFY_SOCKET, PATH }, stdio: ['pipe', 'ignore', 'pipe'] });
    const gone = (): void => {
      if (this.relay === relay) this.relay = null;
    };
    relay.on('exit', gone).on('error', (error) => {
      gone();
      this.warn('error', 'GW-NOTIFY', { error: errorText(error) });
    });
    relay.stdin.on('error', gone);
    relay.stderr.on('data', (text: Buffer) => this.warn('error', 'GW-NOTIFY', { error: text.toString().trim() }));
    for (const handle of [relay, relay.stdin as Socket, relay.stderr as Socket]) handle.unref();
    return relay;
  }
}
