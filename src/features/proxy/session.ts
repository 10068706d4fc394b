// An open session between a client and a server. Splices the two connections, inspects CONNACK (every packet if there
// is a filter) and enforces the idle timeout. Made by relay.ts once a server is connected. Sources: MQTT 5.0 sections
// 3.1.2.10, 3.2.2.3.14, 4.13.
import { followKeepAlive } from '../../core/mqtt/tcp-keep-alive.ts';
import type { Connection } from '../../core/transport/transport.ts';
import type { Status } from './access-log.ts';
import { ConnackWatch } from './connect/connack.ts';
import type { Facts } from './connect/facts.ts';
import type { Passage } from './connect/verdict.ts';
import type { ProxyHome } from './home.ts';
import type { FilterGuard } from './inspect/guard.ts';
import type { Out } from './inspect/packet-stream.ts';
import { Splice, type SpliceEnd } from './splice.ts';
import type { Counts } from './tally.ts';

/** Added to 1.5 x keep alive with `idle_timeout = auto`, so that the server times out first. */
const IDLE_GRACE_MS = 10_000;
/** After one side has ended, how long the other may stall before its remaining data is dropped. */
const ENDING_MS = 30_000;

const END_REASONS: Readonly<Record<SpliceEnd, string>> = {
  client: 'closed by client',
  server: 'closed by server',
  'client-error': 'client connection lost',
  'server-error': 'server connection lost',
};

/** The first data for a server; `bytes` is null if nothing was preread. */
export interface Load {
  readonly bytes: Buffer | null;
  /** null = not MQTT, or not preread. */
  readonly passage: Passage | null;
}

export interface ProxySessionParts {
  readonly home: ProxyHome;
  readonly client: Connection;
  readonly server: Connection;
  readonly facts: Facts;
  /** null = derived from the keep alive. */
  readonly idleTimeoutMs: number | null;
  readonly halfClose: boolean;
  /** The client id that the server got, null when it is the client's own. */
  readonly rewrittenId: string | null;
  /** Creates this client's filter, if it has one. */
  readonly guarding: (toServer: Out, toClient: Out, hold: (on: boolean) => void) => FilterGuard | null;
  /** Called once, when the session ends by itself; both sides are closing then. */
  readonly onOver: (status: Status, reason: string) => void;
}

export class ProxySession implements Counts {
  /** Whether the server has accepted the client. Where no CONNECT was read, the connection stands for that. */
  isAccepted = false;
  private readonly parts: ProxySessionParts;
  private readonly splice: Splice;
  /** Idle timeout in milliseconds; 0 = none. */
  private idleMs: number;
  private filter: FilterGuard | null = null;
  private seenMark = 0;
  private seenMs: number;

  constructor(parts: ProxySessionParts) {
    const { client, server, halfClose, home, idleTimeoutMs, facts } = parts;
    this.parts = parts;
    this.seenMs = home.parts.clock.mono();
    this.idleMs = idleTimeoutMs ?? idleOf(facts.keepAlive);
    for (const side of [client, server]) followKeepAlive(side, facts.keepAlive);
    this.splice = new Splice(client, server, halfClose, (end) => parts.onOver(200, END_REASONS[end]));
  }

  get bytesIn(): number {
    return this.splice.bytesIn;
  }

  get bytesOut(): number {
    return this.splice.bytesOut;
  }

  /** Sends the preread bytes, then starts forwarding. `ended`: the client's input has already ended. */
  start({ bytes, passage }: Load, ended: boolean): void {
    const { splice } = this;
    const { client, server, home, guarding } = this.parts;
    splice.start();
    const filter = guarding(
      (out) => splice.up.send(out),
      (out) => splice.down.send(out),
      (on) => splice.up.hold(on),
    );
    this.filter = filter;
    if (bytes !== null) {
      if (filter === null) splice.up.send(bytes);
      else filter.fromClient(bytes);
    }
    const { buffers } = home.parts.transports;
    this.isAccepted = passage === null;
    if (passage === null) splice.down.read(buffers);
    else this.watchConnack(server, filter);
    if (filter === null) splice.up.read(buffers);
    else client.onData(splice.up.counting((chunk) => filter.fromClient(chunk)));
    splice.up.resume();
    const onEnd = (): void => (filter === null ? splice.clientEnded() : filter.afterInput(() => splice.clientEnded()));
    if (ended) onEnd();
    else if (filter !== null) client.onEnd(onEnd);
  }

  /** Ends the session if it has been idle too long. Called periodically. */
  sweep(nowMs: number): void {
    const { splice } = this;
    // Completed writes count as activity too.
    const mark = splice.bytesIn + splice.bytesOut - splice.waiting;
    if (mark !== this.seenMark || this.filter?.isPausing) {
      this.seenMark = mark;
      this.seenMs = nowMs;
      return;
    }
    const silentMs = nowMs - this.seenMs;
    if (splice.ending && silentMs >= ENDING_MS) {
      splice.destroy();
      this.parts.onOver(200, 'the other side has stopped reading');
    } else if (this.idleMs > 0 && silentMs >= this.idleMs) {
      void splice.stop();
      this.parts.onOver(200, 'idle');
    }
  }

  /** Ends both sides after pending writes, without calling onOver. Resolves when both are closed. */
  stop(): Promise<void> {
    return this.splice.stop();
  }

  /** Closes both at once. */
  destroy(): void {
    this.splice.destroy();
  }

  /** Inspects the server's CONNACK. Later packets are inspected only if there is a filter. */
  private watchConnack(server: Connection, filter: FilterGuard | null): void {
    const { splice } = this;
    const { facts, home, rewrittenId, idleTimeoutMs } = this.parts;
    if (facts.version === 0) return;
    const watch = new ConnackWatch(facts.version, facts.clientId === '' ? rewrittenId : null);
    const { down } = splice;
    const pass = (bytes: Buffer): void => {
      if (filter === null) down.send(bytes);
      else filter.fromServer(bytes);
    };
    splice.beforeServerEnd = () => {
      const rest = watch.rest();
      if (rest !== null) pass(rest);
    };
    server.onData(
      down.counting((chunk) => {
        const seen = watch.push(chunk);
        if (seen === null) return;
        if (seen.pending) {
          pass(seen.bytes);
          return;
        }
        if (seen.reasonCode !== null) home.connackSeen(seen.reasonCode);
        // An answer that was not inspected may well be an acceptance.
        this.isAccepted = (seen.reasonCode ?? 0) === 0;
        // [MQTT-3.2.2-21]
        if (seen.serverKeepAlive !== null && idleTimeoutMs === null) this.idleMs = idleOf(seen.serverKeepAlive);
        splice.beforeServerEnd = null;
        if (filter === null) down.read(home.parts.transports.buffers);
        else server.onData(down.counting((next) => filter.fromServer(next)));
        pass(seen.bytes);
      }),
    );
  }
}

/** Converts keep alive (seconds) to an idle timeout (ms). Without one, only the kernel's probes apply. */
function idleOf(keepAlive: number): number {
  return keepAlive === 0 ? 0 : keepAlive * 1500 + IDLE_GRACE_MS;
}
