// What "waits" and "moves" mean for each kind of part, in terms of its public counters. A message that is dropped or
// sent again has not moved. Sessions are left out, since a device may be away.

import type { Clock } from '../../core/base/clock.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import { addonReceivers, receiverBlockOf } from '../../core/base/receivers.ts';
import type { BridgeStatus } from '../../core/bridge/bridge.ts';
import { BRIDGE_METRICS } from '../../core/bridge/counters.ts';
import { isPlainPub, keepingOf } from '../../core/bridge/nng/way.ts';
import type { Engine } from '../../core/broker/broker.ts';
import { oldestAgeMs } from '../../core/queue/forecast.ts';
import type { Queue } from '../../core/queue/queue.ts';
import type { PipeView } from '../../core/sp/sp.ts';
import { bridgePath } from '../bridging.ts';
import type { Config } from '../config/config.ts';
import { UplinkTimeout } from './uplink.ts';

export interface SampledParts {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly current: { readonly config: Config };
  readonly broker: () => Engine;
  readonly bridges: () => readonly BridgeStatus[];
}

export interface ProgressSample {
  /** Named as in a Degradation. */
  readonly part: string;
  /** Where in the part messages wait. One lane that moves must not hide another. */
  readonly lane: string;
  readonly isWaiting: boolean;
  /** Changes whenever there is progress. */
  readonly moved: number;
  /** How long the part may rightly show none. */
  readonly timeoutMs: number;
  /** The receiver's reading cannot be seen, so a very slow one looks like one that hangs. */
  readonly isHidden?: boolean;
  /** For a connected receiver that nobody has allowed to fall behind: the age of the oldest message that waits. */
  readonly lagMs?: number;
}

export function partOf({ type, name }: BridgeStatus): string {
  return bridgePath(type, name).join('.');
}

export class ProgressSampler {
  private readonly parts: SampledParts;
  private readonly uplinks = new WeakMap<Queue, UplinkTimeout>();

  constructor(parts: SampledParts) {
    this.parts = parts;
  }

  queueOf({ type, name }: BridgeStatus): Queue | null {
    return this.parts.broker().queues.find(type === 'mqtt' ? `mqtt:${name}` : `nng:${type}:${name}`) ?? null;
  }

  *samples(): Generator<ProgressSample> {
    const { bridges, broker, current, metrics } = this.parts;
    for (const bridge of bridges()) if (bridge.enabled) yield* this.ofBridge(bridge);
    for (const { party, timeoutMs } of addonReceivers(current.config))
      yield ofQueue(receiverBlockOf(party) ?? party, broker().queues.find(party), timeoutMs);
    const underway = metrics.value('tidegate_store_batches_underway');
    if (underway === undefined) return;
    const moved = (metrics.value('tidegate_store_batches_total') ?? 0) - underway;
    yield { part: 'store', lane: 'commit', isWaiting: underway > 0, moved, timeoutMs: 0 };
  }

  private *ofBridge(bridge: BridgeStatus): Generator<ProgressSample> {
    const { options, peers, rules, name, type } = bridge;
    const [part, queue] = [partOf(bridge), this.queueOf(bridge)];
    const queued = ofQueue(part, queue, 0);
    if (options.type === 'mqtt' && queue !== null) {
      const uplink = this.uplinks.get(queue) ?? new UplinkTimeout();
      this.uplinks.set(queue, uplink);
      yield { ...queued, timeoutMs: uplink.next(queue, options) };
    } else if (options.type === 'req') {
      const { requests, workTimeoutMs } = options;
      yield { ...queued, timeoutMs: peers.length > 0 ? workTimeoutMs || Number.POSITIVE_INFINITY : 0 };
      yield {
        part,
        lane: 'requests',
        isWaiting: (this.parts.metrics.value(BRIDGE_METRICS.openRequests.name, { bridge: name, type }) ?? 0) > 0,
        moved: rules.slice(0, requests.length).reduce((sum, { forwarded }) => sum + forwarded, 0),
        timeoutMs: Math.max(0, ...requests.map(({ timeoutMs }) => timeoutMs)),
      };
    } else {
      const reachable = peers.filter((peer) => peer.reachable !== false);
      const lanes = reachable.map((peer) => ofPeer(part, peer));
      // The nanomsg library does not show its peers.
      const isHidden = ('driver' in options && options.driver === 'nanomsg') || lanes.some((lane) => lane.isHidden);
      const moved = lanes.reduce((sum, lane) => sum + lane.moved, queued.moved);
      // A spool keeps what it has sent until the peer has it, but frames in a socket wait for nothing of ours.
      const isAllSent = queue?.length === 0 && reachable.some(({ unreadBytes }) => unreadBytes !== 0);
      // The backlog of a silent subscriber is only its own copy. That of a push or pair has the only one.
      const waitingBytes = this.parts.metrics.value(BRIDGE_METRICS.queued.name, { bridge: name, type }) ?? 0;
      const isStranded = (type === 'push' || type === 'pair') && reachable.length === 0 && waitingBytes > 0;
      const isUnheard = isPlainPub(options) && reachable.length === 0 && !isHidden;
      const isWaiting = (queued.isWaiting && !isAllSent && !isUnheard) || isStranded;
      const isDefault = 'forwards' in options && options.type !== 'mqtt' && keepingOf(options) === 'blocking';
      const mayLag = isDefault && queue !== null && queue.length > 0 && reachable.length > 0;
      yield { ...queued, isWaiting, moved, isHidden, lagMs: mayLag ? oldestAgeMs(queue, this.parts.clock) : undefined };
      yield* lanes;
    }
  }
}

function ofPeer(part: string, { id, remote, queuedBytes, wireBytes = 0, unreadBytes }: PipeView): ProgressSample {
  const [moved, isHidden] = [wireBytes - (unreadBytes ?? 0), unreadBytes === null];
  return { part, lane: `peer ${id} (${remote})`, isWaiting: queuedBytes > 0, moved, timeoutMs: 0, isHidden };
}

function ofQueue(part: string, queue: Queue | null | undefined, timeoutMs: number): ProgressSample {
  return { part, lane: 'queue', isWaiting: (queue?.depth ?? 0) > 0, moved: queue?.totals.delivered ?? 0, timeoutMs };
}
