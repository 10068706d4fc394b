// Creates MQTT bridge workers for the supervisor, loading their code on first use. Keeps each bridge's outbox and
// session state across its restarts. Built by gateway/bridging.ts. Deletes a bridge's journal data when the bridge is
// removed.

import { BRIDGE_SESSION } from '../../mqtt/client-id.ts';
import type { Restored, RestoredSession, SpoolEntry } from '../../store/store.ts';
import type { BridgeWorker, MqttBridgeOptions } from '../bridge.ts';
import type { MqttWorkers } from '../nng/link.ts';
import type { BridgeHoldings } from './bridge.ts';
import type { MqttParts } from './options.ts';

export interface MqttBridgesOptions extends MqttParts {
  /** Spools restored from the journal. */
  readonly spools: Restored['spools'];
  /** Restored client-side state of sessions at remote brokers. */
  readonly sessions: readonly RestoredSession[];
  /** Queue limit in bytes per remote broker. */
  readonly maxQueueBytes: () => number;
}

/** Journal key of a bridge's outgoing messages. */
const spoolName = (bridge: string): string => `mqtt:${bridge}`;
/** Journal key of the marks for messages the remote has received. */
const marksName = (bridge: string): string => `mqtt-received:${bridge}`;
/** Journal key of the client-side session state. */
const sessionKey = (bridge: string): string => `${BRIDGE_SESSION}mqtt:${bridge}`;

export class MqttBridges implements MqttWorkers {
  private readonly options: MqttBridgesOptions;
  private readonly kept = new Map<string, BridgeHoldings>();
  private readonly spools: Map<string, readonly SpoolEntry[]>;
  private readonly sessions: Map<string, RestoredSession>;
  /** Kept so that no message can arrive while a worker is being replaced. */
  private code: typeof import('./bridge.ts') | null = null;

  /** @param names all configured bridges, enabled or not; stored data of any other is deleted */
  constructor(options: MqttBridgesOptions, names: readonly string[]) {
    const { log, journal } = options;
    this.options = options;
    this.spools = new Map(options.spools);
    this.sessions = new Map(options.sessions.map((one) => [one.session.clientId, one]));
    const spools = new Set(names.flatMap((name) => [spoolName(name), marksName(name)]));
    for (const [spool, entries] of this.spools) {
      if (!spool.startsWith('mqtt')) continue;
      const kept = spools.has(spool);
      if (spool.startsWith('mqtt:'))
        log(kept ? 'info' : 'warn', 'MQB-SPOOL', { bridge: spool.slice(5), messages: entries.length, kept });
      if (!kept) this.drop(spool);
    }
    const keys = new Set(names.map(sessionKey));
    for (const key of this.sessions.keys()) if (!keys.has(key)) journal.sessionDelete(key);
  }

  async make(options: MqttBridgeOptions): Promise<BridgeWorker> {
    this.code ??= await import('./bridge.ts');
    return new this.code.MqttBridge(options, this.options, await this.of(options.name));
  }

  forget(name: string): void {
    const kept = this.kept.get(name);
    this.kept.delete(name);
    const left = kept?.outbox.length ?? this.spools.get(spoolName(name))?.length ?? 0;
    if (left > 0) this.options.log('warn', 'MQB-DROPPED', { bridge: name, reason: 'removed', messages: left });
    if (kept !== undefined) {
      kept.outbox.clear();
      kept.session.forget();
      return;
    }
    this.drop(spoolName(name));
    this.drop(marksName(name));
    if (this.sessions.delete(sessionKey(name))) this.options.journal.sessionDelete(sessionKey(name));
  }

  private async of(bridge: string): Promise<BridgeHoldings> {
    const known = this.kept.get(bridge);
    if (known !== undefined) return known;
    const { MqttOutbox } = await import('./outbox.ts');
    const { RemoteSession } = await import('./session.ts');
    const name = spoolName(bridge);
    const marks = marksName(bridge);
    const { journal, clock, log, maxQueueBytes } = this.options;
    const outbox = new MqttOutbox(
      { name, marks, journal, clock, maxBytes: maxQueueBytes() },
      this.spools.get(name) ?? [],
      this.spools.get(marks) ?? [],
    );
    this.spools.delete(name);
    this.spools.delete(marks);
    if (outbox.queue.damaged > 0) log('error', 'MQB-SPOOL', { bridge, damaged: outbox.queue.damaged });
    const session = new RemoteSession(sessionKey(bridge), journal, this.sessions.get(sessionKey(bridge)) ?? null);
    const kept = { outbox, session };
    this.kept.set(bridge, kept);
    return kept;
  }

  private drop(spool: string): void {
    this.spools.delete(spool);
    this.options.journal.spoolDelete(spool, Number.POSITIVE_INFINITY);
  }
}
