// The part that runs the bridges: wires up their supervisor, and reports them to $SYS and the log. The addresses they
// listen on are made sure of by addresses.ts, their certificates by certificates.ts. Nothing is dialled, and no stored
// queue is touched, before the first commit.
import { isSoundState } from '../core/base/bridge-state.ts';
import { type DropCause, isIntended } from '../core/base/drops.ts';
import type { BridgeStatus, BridgeType, ChannelUser } from '../core/bridge/bridge.ts';
import type { Taps } from '../core/bridge/nng/taps.ts';
import { Supervisor } from '../core/bridge/supervisor.ts';
import type { Engine } from '../core/broker/broker.ts';
import type { SpDriver } from '../core/sp/sp.ts';
import { MqttBridges } from '../features/uplinks/bridges.ts';
import type { Config, TreeValue } from './config/config.ts';
import { same, valueAt } from './config/keep.ts';
import { isTree } from './config/tree.ts';
import type { Common, Degradation, Part, Prepared, Transition } from './lifecycle.ts';
import { bridgeOptions } from './options.ts';
import { remoteDialing } from './transports.ts';

export interface BridgingParts extends Common {
  readonly broker: () => Engine;
  readonly taps: Taps;
  readonly fetching: (bridge: string) => void;
  readonly channelUser: ChannelUser;
  /** The built-in SP driver. */
  readonly native: SpDriver;
}

export class BridgesPart implements Part {
  readonly name = 'bridges';
  readonly reads = ['bridges', 'mqtt', 'site'] as const;
  supervisor: Supervisor | null = null;
  private readonly parts: BridgingParts;

  constructor(parts: BridgingParts) {
    this.parts = parts;
  }

  prepare({ before, next, effects }: Transition): Prepared {
    const isResized = before?.config.mqtt.maxPacketSize !== next.config.mqtt.maxPacketSize;
    for (const { type, name, enable } of before === null ? [] : bridgeOptions(before.config)) {
      const path = bridgePath(type, name);
      const differs = restarts(valueAt(before?.tree ?? {}, path), valueAt(next.tree, path));
      const reconnects = isResized || siteOn(name, before?.config) !== siteOn(name, next.config);
      if (differs || (enable && type === 'mqtt' && reconnects)) effects.restarts.push(path.join('.'));
    }
    return {
      commit: () => {
        if (this.supervisor !== null) return this.supervisor.apply(bridgeOptions(next.config));
        this.supervisor = makeBridges(next.config, this.parts);
        return this.supervisor.start();
      },
    };
  }

  faults(): Degradation[] {
    return (this.supervisor?.list() ?? []).flatMap(({ type, name, enabled, state, lastError }) => {
      // A connected MQTT bridge has an error while the remote's window makes its queue grow.
      if (!enabled || (isSoundState(state) && (type !== 'mqtt' || lastError === null))) return [];
      return [{ part: bridgePath(type, name).join('.'), problem: lastError ?? state }];
    });
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.supervisor?.stop(deadlineMs);
    this.supervisor = null;
  }
}

/** Configuration path of a bridge's block. */
export function bridgePath(type: BridgeType, name: string): string[] {
  return type === 'mqtt' ? ['bridges', 'mqtt', name] : ['bridges', 'nng', type, name];
}

/** The site that an MQTT bridge carries, which is part of its will. */
function siteOn(bridge: string, config: Config | undefined): string | null {
  return config?.site?.bridge === bridge ? `${config.site.topicPrefix}/${config.site.name}` : null;
}

/** Whether a running bridge may lose its connections: more than its rules differs. */
function restarts(before: TreeValue | undefined, after: TreeValue | undefined): boolean {
  if (!isTree(before) || before.enable === false) return false;
  const noRules = { forwards: [], subscription: [], requests: [], work: [] };
  return !isTree(after) || !same({ ...before, ...noRules }, { ...after, ...noRules });
}

/** The bridges of `config`, not started. */
function makeBridges(config: Config, parts: BridgingParts): Supervisor {
  const broker = parts.broker();
  const { clock, turn, pool, log, metrics, taps, native, channelUser, fetching } = parts;
  const { journal, bridgeSessions: sessions } = broker;
  const names = config.bridges.mqtt.map((bridge) => bridge.name);
  const shared = { broker, clock, turn, log, metrics };
  const mqtt = new MqttBridges(
    { ...remoteDialing(), ...shared, journal, queues: broker.queues, sessions, pool, channelUser, fetching },
    names,
  );
  const retained = broker.releasedRetained.bind(broker);
  const mayChooseResponseTopic = broker.mayChooseResponseTopic.bind(broker);
  const driver = (name: SpDriver['name']): SpDriver | Promise<SpDriver> =>
    name === 'native' ? native : foreignDriver(parts);
  const peersChanged = (): void => broker.refreshSys();
  return new Supervisor(
    {
      ...shared,
      times: broker.times,
      retained,
      allRetained: (filter) => broker.retained(filter),
      mayChooseResponseTopic,
      driver,
      queues: broker.queues,
      journal,
      mqtt,
      taps,
      peersChanged,
    },
    bridgeOptions(config),
  );
}

/** The C library's driver, loaded on first use; a failure shows in that bridge's state. */
async function foreignDriver({ clock, turn }: BridgingParts): Promise<SpDriver> {
  const { nanomsgDriver } = await import('../core/sp/nanomsg.ts');
  return nanomsgDriver({ clock, turn });
}

/** Each bridge's $SYS entries: relative topic and value. */
export function* bridgeValues(bridges: Supervisor): Generator<[string, string]> {
  for (const bridge of bridges.list()) {
    const base = `bridges/${bridge.type}/${bridge.name.replace(/[+#/\0]/g, '_')}`;
    yield [`${base}/state`, bridge.state];
    yield [`${base}/peers`, String(bridge.peers.length)];
    if (bridge.type !== 'mqtt') yield [`${base}/disconnects`, String(bridge.disconnects ?? 0)];
    for (const rule of bridge.rules) {
      yield [`${base}/rules/${rule.index}/matched`, String(rule.matched)];
      yield [`${base}/rules/${rule.index}/forwarded`, String(rule.forwarded)];
    }
    yield [`${base}/unmatched`, String(bridge.unmatched)];
    yield [`${base}/dropped`, String(lostBy(bridge))];
  }
}

/** The drops of a bridge's rules and of its peers' queues, except those that the configuration asks for. */
function lostBy({ dropped, rules }: BridgeStatus): number {
  const counts = rules.flatMap((rule) => Object.entries(rule.dropped) as [DropCause, number][]);
  return counts.reduce((sum, [reason, count]) => (isIntended(reason) ? sum : sum + count), dropped);
}

/** Names of the enabled bridges by type; undefined if there are none. */
export function namesByType(bridges: Supervisor): Record<string, string[]> | undefined {
  const names: Record<string, string[]> = {};
  for (const { type, name, enabled } of bridges.list()) {
    if (!enabled) continue;
    names[type] ??= [];
    names[type].push(name);
  }
  return Object.keys(names).length === 0 ? undefined : names;
}
