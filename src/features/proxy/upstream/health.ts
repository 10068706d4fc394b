// Active health checks: dials each peer once per interval. With type mqtt, the peer must answer CONNECT with CONNACK 0.
// Owned by pool.ts, which is notified when a peer's health changes. Never throws; a hung check times out.
// A new peer gets no clients before it has passed a check, unless no other peer of the pool can take them.
// Source: NGINX, ngx_stream_upstream_hc_module (interval, fails, passes); MQTT 3.1.1 sections 3.1, 3.2,
// 3.14.
import { randomBytes } from 'node:crypto';
import type { Timer } from '../../../core/base/clock.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Cell } from '../../../core/base/metrics.ts';
import { newFrame } from '../../../core/mqtt/codec/codec.ts';
import { decodeConnack, encodeConnect } from '../../../core/mqtt/codec/connect.ts';
import { readFrame } from '../../../core/mqtt/codec/frame.ts';
import { CONNACK, CONNECT } from '../../../core/mqtt/packet-type.ts';
import type { Connection } from '../../../core/transport/transport.ts';
import { UPSTREAM_METRICS as M } from '../metrics.ts';
import type { HealthOptions, ProxyParts, UpstreamOptions } from '../proxy.ts';
import { ownFault } from './own-fault.ts';
import type { UpstreamPeer } from './peer.ts';

const DISCONNECT = Buffer.from([0xe0, 0]);
/** A 3.1.1 CONNACK has four bytes; a much longer response is not from an MQTT server. */
const LONGEST_ANSWER = 64;
/** Seconds; the probe disconnects long before that. */
const PROBE_KEEP_ALIVE = 10;
/** Jitter as a fraction of the interval, to spread out the checks. */
const JITTER = 0.1;

export interface CheckedPool {
  readonly options: UpstreamOptions;
  dial(peer: UpstreamPeer, timeoutMs: number, client: null): Promise<Connection>;
  reached(peer: UpstreamPeer): void;
  healthChanged(peer: UpstreamPeer, healthy: boolean, error: string | null): void;
}

interface Watch {
  timer: Timer | null;
  /** Consecutive passes and failures. */
  passes: number;
  fails: number;
  /** It has passed a check. */
  proven: boolean;
  readonly clientId: string;
}

export class HealthCheck {
  private readonly pool: CheckedPool;
  private readonly parts: ProxyParts;
  private readonly watched = new Map<UpstreamPeer, Watch>();
  /** Probe client ids must be unique across gateways, and across peers that are the same server. */
  private readonly prefix = `hc${randomBytes(5).toString('hex')}`;
  private made = 0;
  private anyProven = false;
  private options: HealthOptions | null = null;

  constructor(pool: CheckedPool, parts: ProxyParts) {
    this.pool = pool;
    this.parts = parts;
  }

  /** Replaces the set of checked peers. Null `options` disables checks. */
  watch(options: HealthOptions | null, peers: readonly UpstreamPeer[]): void {
    this.options = options;
    if (options !== null) for (const result of ['passed', 'failed'] as const) this.count(result);
    const wanted = new Set(options === null ? [] : peers.filter((peer) => !peer.server.down));
    for (const [peer, watch] of this.watched) {
      if (wanted.has(peer)) continue;
      watch.timer?.cancel();
      this.watched.delete(peer);
      // Without checks, it could never become healthy again.
      peer.healthy = true;
      peer.onProbation = false;
    }
    for (const peer of wanted) {
      if (this.watched.has(peer)) continue;
      const watch: Watch = { timer: null, passes: 0, fails: 0, proven: false, clientId: this.prefix + this.made++ };
      this.watched.set(peer, watch);
      this.later(peer, watch, 0);
    }
    this.review();
  }

  /** Decides whether unproven peers must wait. O(peers). */
  review(): void {
    const watched = [...this.watched];
    this.anyProven = watched.some(([peer, { proven }]) => proven && peer.healthy && !peer.draining);
    for (const [peer, { proven }] of watched) peer.onProbation = !proven && this.anyProven;
  }

  stop(): void {
    this.watch(null, []);
  }

  private later(peer: UpstreamPeer, watch: Watch, afterMs: number): void {
    watch.timer = this.parts.clock.after(afterMs, () => void this.check(peer, watch));
  }

  /** Never rejects. */
  private async check(peer: UpstreamPeer, watch: Watch): Promise<void> {
    const { options } = this;
    if (options === null) return;
    let ours = false;
    const error = await this.probe(peer, watch, options).then(
      () => null,
      (failure: unknown) => {
        ours = ownFault(failure) !== null;
        return errorText(failure);
      },
    );
    if (this.watched.get(peer) !== watch) return;
    if (ours) {
      // A local failure says nothing about the peer.
      this.later(peer, watch, options.intervalMs);
      return;
    }
    this.count(error === null ? 'passed' : 'failed').value++;
    watch.passes = error === null ? watch.passes + 1 : 0;
    watch.fails = error === null ? 0 : watch.fails + 1;
    const { healthy } = peer;
    if (!healthy && watch.passes >= options.passes) this.pool.healthChanged(peer, true, null);
    else if (healthy && watch.fails >= options.fails) this.pool.healthChanged(peer, false, error);
    if (error === null) {
      this.pool.reached(peer);
      watch.proven = true;
      peer.onProbation = false;
    }
    if (peer.healthy !== healthy || (error === null && !this.anyProven)) this.review();
    this.later(peer, watch, options.intervalMs * (1 + JITTER * (Math.random() - 0.5)));
  }

  private count(result: 'passed' | 'failed'): Cell {
    return this.parts.metrics.cell(M.checks, { upstream: this.pool.options.name, result });
  }

  private async probe(peer: UpstreamPeer, watch: Watch, options: HealthOptions): Promise<void> {
    const { clock } = this.parts;
    const untilMs = clock.mono() + options.timeoutMs;
    const connection = await this.pool.dial(peer, options.timeoutMs, null);
    if (options.type === 'tcp') connection.end();
    else {
      const deadline = (fn: () => void): Timer => clock.after(Math.max(1, untilMs - clock.mono()), fn);
      await askMqtt(connection, probeConnect(watch.clientId, options), options.anyConnack, deadline);
    }
  }
}

/** Sends CONNECT, expects CONNACK 0, sends DISCONNECT. Rejects on failure. */
function askMqtt(
  connection: Connection,
  connect: Buffer,
  anyConnack: boolean,
  deadline: (fn: () => void) => Timer,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let got = Buffer.alloc(0);
    let done = false;
    const timer = deadline(() => over('no CONNACK in time'));
    const over = (wrong: string | null): void => {
      if (done) return;
      done = true;
      timer.cancel();
      if (wrong === null) {
        connection.write(DISCONNECT, () => {});
        connection.end();
        resolve();
      } else {
        connection.destroy();
        reject(new Error(wrong));
      }
    };
    connection.onClose(({ error }) => over(error ?? 'closed instead of answering'));
    connection.onEnd(() => over('closed instead of answering'));
    connection.onData((chunk) => {
      got = Buffer.concat([got, chunk.subarray(0, LONGEST_ANSWER)]);
      const verdict = judge(got, anyConnack);
      if (verdict !== 'more') over(verdict);
    });
    connection.write(connect, () => {});
  });
}

function probeConnect(clientId: string, { username, password }: HealthOptions): Buffer {
  return encodeConnect({
    type: CONNECT,
    version: 4,
    bridge: false,
    clientId,
    cleanStart: true,
    keepAlive: PROBE_KEEP_ALIVE,
    username,
    password: password === null ? null : Buffer.from(password),
    will: null,
    properties: null,
  });
}

/** Returns null for a healthy response, 'more' if incomplete, otherwise the error. */
function judge(got: Buffer, anyConnack: boolean): string | null | 'more' {
  try {
    const frame = newFrame();
    if (readFrame(got, 0, got.length, frame, LONGEST_ANSWER) === 0) return 'more';
    if (frame.type !== CONNACK) return 'answered with something other than CONNACK';
    const { reasonCode } = decodeConnack(got, frame, 4);
    return reasonCode === 0 || anyConnack ? null : `CONNACK with return code ${reasonCode}`;
  } catch (error) {
    return errorText(error);
  }
}
