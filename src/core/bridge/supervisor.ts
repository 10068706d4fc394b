// Owns all NNG and MQTT bridges: starts, stops, adds, changes and removes them at run time. Changes to a bridge are
// serialized and never affect another bridge. Failures are reported as state, not thrown.

import { waitWhile } from '../base/clock.ts';
import type { Drops } from '../base/drops.ts';
import { errorText, GatewayError } from '../base/errors.ts';
import type { Service } from '../base/service.ts';
import type { BridgeInstance, BridgeOptions, BridgeStatus, BridgeType } from './bridge.ts';
import { BRIDGE_METRICS } from './counters.ts';
import { NngBridge } from './nng/bridge.ts';
import { type BridgeParts, queueName } from './nng/link.ts';

/** Time for a replaced instance to drain messages that its successor cannot take over. */
const CHANGE_DEADLINE_MS = 1000;
/** Drain time for a bridge that is removed or disabled: its last chance to deliver. */
const REMOVE_DEADLINE_MS = 3000;
/** For both, if it waits for its peers: as long as at a stop. */
const PEERS_DEADLINE_MS = 5000;
/** A disabled bridge does not have these series, as after a start: their zeros would keep its alerts firing. */
const LINK_GAUGES = [BRIDGE_METRICS.connected, BRIDGE_METRICS.stalled, BRIDGE_METRICS.peers];

interface Entry {
  options: BridgeOptions;
  /** null while disabled. */
  instance: BridgeInstance | null;
  /** Takes the messages while `instance` is being replaced. */
  successor?: BridgeInstance | null;
  /** Made in advance for the next change. */
  preloaded: BridgeInstance | null;
  /** Tail of the queue of changes. */
  busy: Promise<void>;
}

export class Supervisor implements Service {
  private readonly parts: BridgeParts;
  /** In configuration order, which is also the order of subscribing. */
  private readonly entries = new Map<string, Entry>();
  private state: 'idle' | 'running' | 'stopped' = 'idle';

  constructor(parts: BridgeParts, bridges: readonly BridgeOptions[]) {
    this.parts = parts;
    for (const options of bridges) this.entries.set(keyOf(options), newEntry(options));
  }

  /** Resolves once every listener has tried to bind; does not wait for dialers. */
  async start(): Promise<void> {
    if (this.state !== 'idle') return;
    this.state = 'running';
    for (const { name } of this.parts.queues.all()) if (name.startsWith('nng:')) this.reviewQueue(name);
    const entries = [...this.entries.values()];
    // All subscribe before any opens: what one brings in, another may have to forward.
    const prepared = Promise.all(entries.map((entry) => this.prepare(entry)));
    // Started in order but concurrently, so a bridge that cannot bind delays no other.
    await Promise.all(entries.map((entry) => this.open(entry, prepared)));
  }

  /** The first step of a stop. Open jobs finish while all receivers of their results are still there. */
  async stopInput(deadlineMs: number): Promise<void> {
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    await this.withEach((instance) => instance.stopInput(deadlineMs));
    // One worker's result may be another's job, so none ends before all are idle.
    await this.untilIdle(Math.max(0, endMs - clock.mono()));
    await this.withEach((instance) => instance.endReplies?.());
  }

  get hasUnstoredWork(): boolean {
    return [...this.entries.values()].some(({ instance }) => instance?.hasUnstoredWork);
  }

  private untilIdle(deadlineMs: number): Promise<void> {
    const entries = [...this.entries.values()];
    return waitWhile(this.parts.clock, deadlineMs, () => entries.some(({ instance }) => instance?.busy));
  }

  async stop(deadlineMs: number): Promise<void> {
    if (this.state === 'stopped') return;
    this.state = 'stopped';
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    // Wills have come since stopInput(), and the results of their jobs need the other bridges.
    await this.untilIdle(deadlineMs / 2);
    await this.withEach((instance) => instance.stop(Math.max(0, endMs - clock.mono()), false));
    // Last, so that whatever was published meanwhile waits in the queues, as it would after a kill.
    for (const entry of this.entries.values()) {
      entry.instance?.leave();
      entry.instance = null;
    }
  }

  list(): BridgeStatus[] {
    return [...this.entries.values()].map((entry) => statusOf(entry, this.parts.metrics.drops));
  }

  get(type: BridgeType, name: string): BridgeStatus | undefined {
    const entry = this.entries.get(`${type}:${name}`);
    return entry === undefined ? undefined : statusOf(entry, this.parts.metrics.drops);
  }

  /** The sending side of the NNG bridge of this name; null if none is running. */
  senderOf(name: string): NngBridge['sender'] {
    for (const type of ['pub', 'push', 'pair'] as const) {
      const entry = this.entries.get(`${type}:${name}`);
      const instance = entry?.successor ?? entry?.instance;
      if (instance instanceof NngBridge && instance.sender !== null) return instance.sender;
    }
    return null;
  }

  /**
   * Reconciles the bridges with the list; unchanged ones keep running. All switch their rules at the same moment, so a
   * rule that moves to another bridge misses no message.
   */
  async apply(bridges: readonly BridgeOptions[]): Promise<void> {
    const wanted = new Set(bridges.map(keyOf));
    const gone = [...this.entries.values()].filter((entry) => !wanted.has(keyOf(entry.options)));
    const changes = bridges.map((options) => ({ options, entry: this.entryFor(options) }));
    const loaded = Promise.all([
      ...gone.map((entry) => entry.busy),
      ...changes.map(({ entry, options }) => this.load(entry, options)),
    ]);
    const removed = Promise.all(gone.map((entry) => this.retire(entry, loaded)));
    const changed = changes.map(({ entry, options }) =>
      this.inLine(entry, async () => {
        await loaded;
        await this.changeNow(entry, options, gone.length > 0 ? removed : null);
      }),
    );
    await Promise.all([removed, ...changed]);
  }

  /** A bridge that is new begins as a disabled one. */
  private entryFor(options: BridgeOptions): Entry {
    const key = keyOf(options);
    const entry = this.entries.get(key) ?? newEntry({ ...options, enable: false });
    this.entries.set(key, entry);
    return entry;
  }

  /** Makes the instance of a bridge that is about to be enabled, which may have to load code. */
  private load(entry: Entry, options: BridgeOptions): Promise<void> {
    return this.inLine(entry, async () => {
      if (this.state === 'running' && options.enable && !entry.options.enable)
        entry.preloaded = await this.make(options);
    });
  }

  /** Removes a bridge; it takes messages until its successors are `loaded`. */
  private retire(entry: Entry, loaded: Promise<unknown>): Promise<void> {
    const { type, name } = entry.options;
    const key = keyOf(entry.options);
    this.entries.delete(key);
    return this.inLine(entry, async () => {
      await loaded;
      const { instance } = entry;
      entry.instance = null;
      instance?.leave();
      await drain(instance, false);
      // A bridge of the same name may have been added meanwhile; keep its metrics.
      if (this.entries.has(key)) return;
      if (type === 'mqtt') this.parts.mqtt?.forget(name);
      else this.reviewQueue(queueName({ type, name }));
      this.parts.metrics.retire({ bridge: name, type }, 'bridge');
      this.parts.queues.find(type === 'mqtt' ? key : queueName({ type, name }))?.resetCarry();
    });
  }

  /** Logs what an NNG bridge's queue holds. One that has lost its bridge is kept, unless it is empty. */
  private reviewQueue(name: string): void {
    const { queues, log } = this.parts;
    const queue = queues.find(name);
    const bridge = name.slice('nng:'.length);
    const configured = this.entries.has(bridge);
    if (queue === null) return;
    if (queue.length + (queue.deadLetters?.length ?? 0) > 0)
      log(configured ? 'info' : 'warn', 'NNG-SPOOL', { bridge, frames: queue.length, kept: true, configured });
    else if (!configured) queues.remove(name);
  }

  /** @param freed new endpoints wait for it: a removed bridge may still hold their address or client id */
  private async changeNow(entry: Entry, options: BridgeOptions, freed: Promise<unknown> | null): Promise<void> {
    if (this.state === 'stopped') return;
    const before = entry.options;
    entry.options = options;
    if (this.state !== 'running' || same(before, options)) return;
    const { instance } = entry;
    const atOnce = freed === null ? options : withEndpointsOf(before, options);
    if (instance !== null && options.enable && instance.change(atOnce)) {
      await freed;
      if (!same(atOnce, options)) instance.change(options);
      return;
    }
    const next = options.enable ? (entry.preloaded ?? (await this.make(options))) : null;
    entry.preloaded = null;
    // Switch synchronously, so that exactly one instance gets each message.
    instance?.leave();
    next?.take();
    entry.successor = next;
    await drain(instance, next !== null);
    entry.instance = next;
    entry.successor = null;
    if (next === null)
      for (const spec of LINK_GAUGES) this.parts.metrics.remove(spec, { bridge: options.name, type: options.type });
    await freed;
    await next?.start();
  }

  private prepare(entry: Entry): Promise<void> {
    return this.inLine(entry, async () => {
      if (!entry.options.enable || this.state !== 'running') return;
      entry.instance = await this.make(entry.options);
      entry.instance.take();
    });
  }

  private open(entry: Entry, prepared: Promise<unknown>): Promise<void> {
    return this.inLine(entry, async () => {
      await prepared;
      await entry.instance?.start();
    });
  }

  private async make(options: BridgeOptions): Promise<BridgeInstance> {
    if (options.type !== 'mqtt') return new NngBridge(options, this.parts);
    if (this.parts.mqtt === undefined) throw new GatewayError('BRIDGE-NAME', 'no bridges to remote brokers here');
    return this.parts.mqtt.make(options);
  }

  private withEach(work: (instance: BridgeInstance) => Promise<void> | void): Promise<unknown> {
    const run = async ({ instance }: Entry): Promise<void> => (instance === null ? undefined : work(instance));
    return Promise.all([...this.entries.values()].map((entry) => this.inLine(entry, () => run(entry))));
  }

  /** Runs `work` after the bridge's earlier changes. Never rejects: failures are logged. */
  private inLine(entry: Entry, work: () => Promise<void>): Promise<void> {
    entry.busy = entry.busy.then(work).catch((error: unknown) => {
      const { name, type } = entry.options;
      const id = type === 'mqtt' ? 'MQB-STATE' : 'NNG-STATE';
      this.parts.log('error', id, { bridge: name, type, state: 'error', error: errorText(error) });
    });
    return entry.busy;
  }
}

async function drain(instance: BridgeInstance | null, replaced: boolean): Promise<void> {
  const usualMs = replaced ? CHANGE_DEADLINE_MS : REMOVE_DEADLINE_MS;
  await instance?.stop(instance.waitsForPeers ? PEERS_DEADLINE_MS : usualMs, replaced);
}

function newEntry(options: BridgeOptions): Entry {
  return { options, instance: null, preloaded: null, busy: Promise.resolve() };
}

/** Only NNG bridges change their endpoints without a new instance. */
function withEndpointsOf(before: BridgeOptions, options: BridgeOptions): BridgeOptions {
  if (before.type === 'mqtt' || options.type === 'mqtt') return options;
  return { ...options, mode: before.mode, urls: before.urls };
}

function keyOf(options: BridgeOptions): string {
  return `${options.type}:${options.name}`;
}

/** Compares options, ignoring source positions. */
function same(a: BridgeOptions, b: BridgeOptions): boolean {
  return plain(a) === plain(b);
}

function plain(options: BridgeOptions): string {
  return JSON.stringify(options, (key, value: unknown) => (key === 'source' ? undefined : value));
}

function statusOf({ instance, options }: Entry, drops: Drops): BridgeStatus {
  const party = `${options.type === 'mqtt' ? 'mqtt' : 'nng'}:${options.name}`;
  if (instance !== null) return { ...instance.status(), dropping: drops.topicsOf(party) };
  return {
    type: options.type,
    name: options.name,
    enabled: options.enable,
    state: options.enable ? 'starting' : 'disabled',
    lastError: null,
    options,
    clientId: options.clientId ?? '',
    endpoints: [],
    peers: [],
    rules: [],
    refused: 0,
    unmatched: 0,
    dropped: 0,
  };
}
