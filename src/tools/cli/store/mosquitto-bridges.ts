// Hands what mosquitto has queued for its remote brokers to the converted bridges.
// To mosquitto, a bridge is also a local client, whose session holds the messages under their local topics. Its client
// id is `local_clientid`, by default "local." and the remote client id, which in turn defaults to "HOST.CONNECTION".
// Source: mosquitto.conf(5).
import { hostname } from 'node:os';
import { GatewayError } from '../../../core/base/errors.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import { laneKey } from '../../../core/mqtt/queued.ts';
import { matches } from '../../../core/mqtt/topic.ts';
import type { StoredMessage } from '../../../core/store/store.ts';
import type { MqttBridgeConfig } from '../../../features/uplinks/keys/config.ts';
import type { MqttForward } from '../../../features/uplinks/options.ts';
import { labelOf } from '../../../features/uplinks/outgoing/forwards.ts';
import { loadConfig } from '../../../gateway/config/load.ts';
import type { StoreDump } from './lines.ts';
import type { ReadDatabase } from './mosquitto-db.ts';

const LOCAL = 'local.';
/** A hub may have thousands of sessions of other brokers' bridges. */
const MOST_NOTED = 3;

type DumpedSession = StoreDump['sessions'][number];

export interface BridgeChoice {
  /** Those of the configuration; none if there is no file. */
  readonly bridges: readonly MqttBridgeConfig[];
  /** The names of bridges by their `local_clientid`, as the user has stated them. */
  readonly stated: ReadonlyMap<string, string>;
}

export interface HandedOver {
  readonly restored: StoreDump;
  /** Says where the messages went. */
  readonly notes: readonly string[];
}

/**
 * Throws CLI-USAGE for an invalid pair, and as loadConfig() if `file` is given.
 * @param file by default the one that a start would read
 * @param pairs each as NAME=ID
 */
export function bridgeChoice(file: string | undefined, pairs: readonly string[]): BridgeChoice {
  const stated = new Map<string, string>();
  for (const pair of pairs) {
    const [, name, id] = /^([^=]+)=(.+)$/s.exec(pair) ?? [];
    if (id === undefined) throw new GatewayError('CLI-USAGE', `--bridge: NAME=ID expected, not ${pair}`);
    stated.set(id, name);
  }
  try {
    return { bridges: loadConfig({ file, env: process.env }).config.bridges.mqtt, stated };
  } catch (error) {
    // A file that the user has not named must not stand in the way of an import.
    if (file !== undefined || !(error instanceof GatewayError)) throw error;
    return { bridges: [], stated };
  }
}

/** Turns the sessions of bridges into their queues. Throws CLI-USAGE for a stated client id without a session. */
export function handToBridges({ restored, bridgeLike }: ReadDatabase, { bridges, stated }: BridgeChoice): HandedOver {
  for (const id of stated.keys())
    if (!restored.sessions.some(({ session }) => session.clientId === id))
      throw new GatewayError('CLI-USAGE', `--bridge: the database has no session ${JSON.stringify(id)}`);
  const sessions: DumpedSession[] = [];
  const queues = new Map<string, StoredMessage[]>();
  const [notes, doubts]: string[][] = [[], []];
  for (const one of restored.sessions) {
    const id = one.session.clientId;
    const entries = [...one.queue];
    const count = withNoun(entries.length, 'message');
    const known = stated.get(id) ?? bridges.find(({ clientId }) => LOCAL + clientId === id)?.name;
    const name = known ?? (bridgeLike.has(id) && id.startsWith(LOCAL) ? defaultName(id, queues) : null);
    if (name === null) {
      sessions.push(one);
      if (bridgeLike.has(id) && entries.length > 0)
        doubts.push(
          `the session ${JSON.stringify(id)} keeps ${count}. If that is the local_clientid of a bridge, ` +
            `import into a new store with --bridge NAME=${id}`,
        );
      continue;
    }
    if (entries.length === 0) continue;
    const bridge = bridges.find((other) => other.name === name);
    const key = keyOf(name);
    queues.set(key, [...(queues.get(key) ?? []), ...labelled(entries, bridge?.forwards ?? rulesOf(one))]);
    notes.push(
      known === undefined || bridge === undefined
        ? `${count} queued for the bridge ${name}. If your bridge has another name, start the gateway and run ` +
            `\`tidegate ctl queue move mqtt:${name} mqtt:NAME\``
        : `${count} queued for the bridge ${name}`,
    );
  }
  return { restored: { ...restored, sessions, queues }, notes: [...notes, ...doubts.slice(0, MOST_NOTED)] };
}

function keyOf(bridgeName: string): string {
  return laneKey(`mqtt:${bridgeName}`, 0);
}

/** The name of the connection if the client id is the default one. Two bridges never get the same name. */
function defaultName(id: string, queues: ReadonlyMap<string, unknown>): string {
  const remoteId = id.slice(LOCAL.length);
  const host = `${hostname()}.`;
  const name = remoteId.slice(remoteId.startsWith(host) ? host.length : remoteId.lastIndexOf('.') + 1);
  return name === '' || queues.has(keyOf(name)) ? id : name;
}

/** Stand-ins for the rules, the most specific first. The bridge finds its own rule by the filter. */
function rulesOf({ subscriptions }: DumpedSession): MqttForward[] {
  const rank = (filter: string): string => `${filter.split('/').map((level) => ['+', '#'].indexOf(level) + 1)}`;
  return subscriptions
    .map(({ topicFilter }) => topicFilter)
    .sort((a, b) => rank(a).localeCompare(rank(b)))
    .map((localTopic) => ({ localTopic, remoteTopic: '', prefix: '', suffix: '', qos: null, retain: null }));
}

/** A message that no rule matches keeps its topic, as in mosquitto. */
function labelled(entries: readonly StoredMessage[], rules: readonly MqttForward[]): StoredMessage[] {
  const labels = rules.map((_, index) => labelOf(rules, index));
  return entries.map((entry) => {
    const index = rules.findIndex(({ localTopic }) => matches(localTopic, entry.message.topic));
    return { ...entry, tag: Math.max(0, index), label: labels[index] ?? null };
  });
}
