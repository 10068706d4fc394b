// Tracks the STATE of host applications, and publishes the gateway's own if it is a host. Used by service.ts. Sources:
// Sparkplug 3.0.0 (spBv1.0/STATE/id, JSON) and 2.2 (STATE/id, ONLINE or OFFLINE).
import type { Clock, Timer } from '../../core/base/clock.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import { parseJson } from '../../core/base/text/json.ts';
import { SPARKPLUG_METRICS, type SparkplugProblem } from './metrics.ts';
import type { HostRow } from './sparkplug.ts';
import { LONGEST_TOPIC, NAMESPACE } from './topic.ts';

export const STATE_FILTERS = [`${NAMESPACE}/STATE/+`, 'STATE/+'];
/** A plant has a handful. */
const MOST_HOSTS = 256;
const LONGEST_STATE_BYTES = 1024;
/** Delay before correcting a wrong STATE for the gateway; limits the rate of corrections. */
const CORRECTION_MS = 100;

type State = Pick<HostRow, 'online' | 'timestamp'>;

function readState(bytes: Uint8Array): State | null {
  if (bytes.length > LONGEST_STATE_BYTES) return null;
  const text = Buffer.from(bytes).toString();
  if (text === 'ONLINE' || text === 'OFFLINE') return { online: text === 'ONLINE', timestamp: null };
  const { online, timestamp } = Object(parseJson(text, false));
  return typeof online === 'boolean' && Number.isSafeInteger(timestamp) ? { online, timestamp } : null;
}

export interface HostsParts {
  readonly clock: Clock;
  readonly metrics: Metrics;
  readonly ownId: string | null;
  /** Retained, at QoS 1. */
  readonly publish: (topic: string, payload: Uint8Array) => void;
}

export class Hosts {
  private readonly parts: HostsParts;
  private readonly states = new Map<string, State>();
  private online = false;
  /** The gateway's STATE timestamp. Never decreases, even if the clock does: edge nodes ignore older ones. */
  private timestamp = 0;
  private correction: Timer | null = null;

  constructor(parts: HostsParts) {
    this.parts = parts;
  }

  list(): HostRow[] {
    return [...this.states].map(([host, state]) => ({ host, ...state, own: host === this.parts.ownId }));
  }

  /** Handles a STATE message; an empty one removes the host. Returns the problem, if any. */
  take(topic: string, bytes: Uint8Array): SparkplugProblem | null {
    const { metrics, ownId } = this.parts;
    const host = topic.slice(topic.lastIndexOf('/') + 1);
    const state = readState(bytes);
    if (host === ownId) this.defend(state);
    if (bytes.length === 0) {
      this.states.delete(host);
      metrics.remove(SPARKPLUG_METRICS.host, { host });
      return null;
    }
    if (state === null || topic.length > LONGEST_TOPIC) return 'unreadable';
    const before = this.states.get(host);
    if (before === undefined && host !== ownId && this.states.size >= MOST_HOSTS) return 'memory';
    if (!state.online && state.timestamp !== null && state.timestamp < (before?.timestamp ?? 0)) return 'old-death';
    this.states.set(host, state);
    metrics.cell(SPARKPLUG_METRICS.host, { host }).value = Number(state.online);
    return null;
  }

  /** Publishes the STATE of the gateway, if it is a host. A death has the timestamp of its birth. */
  announce(online: boolean): void {
    const { ownId, clock, publish } = this.parts;
    if (ownId === null) return;
    this.correction?.cancel();
    this.correction = null;
    if (online && !this.online) this.timestamp = Math.max(this.timestamp, clock.now());
    this.online = online;
    publish(`${NAMESPACE}/STATE/${ownId}`, Buffer.from(JSON.stringify({ online, timestamp: this.timestamp })));
  }

  private defend(state: State | null): void {
    this.timestamp = Math.max(this.timestamp, state?.timestamp ?? 0);
    if (this.online && state?.online !== true)
      this.correction ??= this.parts.clock.after(CORRECTION_MS, () => this.announce(true));
  }
}
