// Creates MQTT bridge instances for the supervisor, loading their code on first use. Keeps each bridge's queue and
// session state across its restarts, and also after its removal, unless the queue is empty.

import type { BridgeInstance } from '../../core/bridge/bridge.ts';
import type { MqttWorkers } from '../../core/bridge/nng/link.ts';
import { BRIDGE_SESSION } from '../../core/mqtt/client-id.ts';
import type { QueueSet } from '../../core/queue/queue.ts';
import type { RestoredSession } from '../../core/store/store.ts';
import { forgetNotes } from './line/notes.ts';
import { RemoteSession } from './line/session.ts';
import type { MqttBridgeOptions, MqttParts } from './options.ts';
import { OffTime } from './outgoing/off-time.ts';

export interface MqttBridgesOptions extends MqttParts {
  readonly queues: QueueSet;
  /** Restored client-side state of sessions at remote brokers. */
  readonly sessions: readonly RestoredSession[];
}

const PREFIX = 'mqtt:';

export class MqttBridges implements MqttWorkers {
  private readonly options: MqttBridgesOptions;
  /** By the name of the bridge's queue. */
  private readonly sessions = new Map<string, RemoteSession>();
  /** Kept so that no message can arrive while an instance is being replaced. */
  private code: typeof import('./bridge.ts') | null = null;

  /** @param names all configured bridges, enabled or not */
  constructor(options: MqttBridgesOptions, names: readonly string[]) {
    const { log, journal, queues } = options;
    this.options = options;
    for (const { name, length } of queues.all()) {
      if (!name.startsWith(PREFIX) || length === 0) continue;
      const bridge = name.slice(PREFIX.length);
      const configured = names.includes(bridge);
      log(configured ? 'info' : 'warn', 'MQB-SPOOL', { bridge, messages: length, kept: true, configured });
    }
    for (const name of names) new OffTime(options.broker, PREFIX + name).begin();
    for (const restored of options.sessions) {
      const key = restored.session.clientId;
      const name = key.slice(BRIDGE_SESSION.length);
      // A bridge that is missing from the file may come back for its queue.
      if (names.includes(name.slice(PREFIX.length)) || queues.find(name) !== null)
        this.sessions.set(name, new RemoteSession(key, journal, restored));
      else {
        journal.sessionDelete(key);
        forgetNotes(options.broker.tables, name);
      }
    }
  }

  async make(options: MqttBridgeOptions): Promise<BridgeInstance> {
    this.code ??= await import('./bridge.ts');
    const { queues, journal } = this.options;
    const name = PREFIX + options.name;
    const queue = queues.find(name) ?? queues.open(name, this.code.queueLimits(options, queues.durable, true));
    const session = this.sessions.get(name) ?? new RemoteSession(BRIDGE_SESSION + name, journal, null);
    this.sessions.set(name, session);
    return new this.code.MqttBridge(options, this.options, { queue, session });
  }

  forget(bridge: string): void {
    const { queues, log } = this.options;
    const name = PREFIX + bridge;
    const queue = queues.find(name);
    const messages = queue?.length ?? 0;
    if (messages + (queue?.deadLetters?.length ?? 0) > 0) {
      log('warn', 'MQB-SPOOL', { bridge, messages, kept: true, configured: false });
      return;
    }
    queues.remove(name);
    forgetNotes(this.options.broker.tables, name);
    this.sessions.get(name)?.forget();
    this.sessions.delete(name);
  }
}
