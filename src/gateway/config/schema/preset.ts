// Presets of bridges: alternative defaults for known peers. Explicit settings take precedence. A preset is merged into
// the block before it is read, so that checks, `check --print` and REST see the effective values.
// Sources: docs/features/ekuiper-neuron.md (eKuiper, Neuron, NanoMQ's nngproxy); the documents of the remote brokers.
import { isCompeting } from '../../../core/mqtt/competing.ts';
import { type BlockNode, isNull, type Member, type Node, textNode } from '../text/node.ts';
import { parseSize } from '../values.ts';
import type { Key } from './key.ts';
import { TRUE } from './keys.ts';

interface Preset {
  /** The bridge types it supports; others are refused. */
  readonly types: readonly string[];
  /** Keys of the bridge; those that its type does not have are left out. */
  readonly bridge: Readonly<Record<string, string>>;
  /** Keys of its `queue` block, unless the spool is turned off. */
  readonly queue?: Readonly<Record<string, string>>;
  readonly forwards: Readonly<Record<string, string>>;
  readonly subscription: Readonly<Record<string, string>>;
}

/** Spool size while the peer is offline: one hour at a hundred small messages per second. */
const SPOOL = '64MB';
const SENDING = { overflow: 'drop_oldest', spool: SPOOL } as const;
const OUT = { frame: 'payload', qos: '1' } as const;

const PRESETS: Readonly<Record<string, Preset>> = {
  ekuiper: {
    types: ['pair'],
    bridge: { pair_url: 'tcp://127.0.0.1:7081', mode: 'listen', ...SENDING },
    forwards: OUT,
    subscription: { frame: 'payload', trace: 'strip' },
  },
  neuron: {
    types: ['pair'],
    bridge: { pair_url: 'tcp://127.0.0.1:7081', mode: 'dial', reconnect_max: '2s', ...SENDING },
    // What goes to Neuron are write commands, and a late one does harm.
    queue: { max_age: '30s' },
    forwards: OUT,
    subscription: { frame: 'payload', trace: 'strip' },
  },
  nngproxy: {
    types: ['pub', 'sub', 'pair'],
    bridge: SENDING,
    forwards: OUT,
    subscription: { frame: 'payload' },
  },
};

/** Wraps a block key to apply the defaults of the preset it names. */
export function withPreset<T>(key: Key<T>): Key<T> {
  const known = key.inside?.kind === 'fields' ? key.inside.fields : {};
  const type = ['pub', 'sub', 'push', 'pull', 'pair'].find((one) => Object.hasOwn(known, `${one}_url`)) ?? '';
  return {
    ...key,
    read(node, path, sink) {
      const name = presetOf(node, PRESETS);
      if (name === null || node.kind !== 'block') return key.read(node, path, sink);
      const preset = PRESETS[name];
      if (!preset.types.includes(type)) {
        const fits = preset.types.map((one) => `bridges.nng.${one}`).join(', ');
        return sink.problem(node.at, `${path}.preset`, `"${name}" is for ${fits}`);
      }
      return key.read(filled(node, preset, known), path, sink);
    },
  };
}

export const REMOTE_PRESET_NAMES = [
  'none',
  'aws-iot',
  'azure-iot-hub',
  'azure-event-grid',
  'rabbitmq',
  'nats',
] as const;

/** Clouds count connections against quotas. */
const CLOUD = { max_qos: '1', backoff_max: '30s' } as const;

/** What a preset does beyond these defaults is in uplinks/line/presets.ts. */
const REMOTE_PRESETS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  // 100 messages a second are allowed; the line may bunch them.
  'aws-iot': { ...CLOUD, proto_ver: '5', max_packet_size: '128KB', max_message_rate: '90', max_byte_rate: '512KB' },
  'azure-iot-hub': { ...CLOUD, proto_ver: '4', max_packet_size: '255KB' },
  'azure-event-grid': {
    ...CLOUD,
    proto_ver: '5',
    max_packet_size: '512KB',
    max_message_rate: '900',
    max_byte_rate: '900KB',
  },
  rabbitmq: { proto_ver: '4', max_qos: '1' },
  nats: { proto_ver: '4', max_qos: '1' },
};

/** The presets of a type of bridge, with their defaults by key: "mode", "queue.max_age", "forwards.[].qos". */
export function presetDefaults(type: string): Readonly<Record<string, Readonly<Record<string, string>>>> {
  if (type === 'mqtt') return REMOTE_PRESETS;
  const below = (prefix: string, keys = {}) => Object.entries<string>(keys).map(([key, text]) => [prefix + key, text]);
  const fitting = Object.entries(PRESETS).filter(([, { types }]) => types.includes(type));
  return Object.fromEntries(
    fitting.map(([name, { bridge, queue, forwards, subscription }]) => {
      const inner = [below('queue.', queue), below('forwards.[].', forwards), below('subscription.[].', subscription)];
      return [name, { ...bridge, ...Object.fromEntries(inner.flat()) }];
    }),
  );
}

/** Wraps the key of an MQTT bridge to apply the defaults that follow from its preset and its client id. */
export function withRemotePreset<T>(key: Key<T>): Key<T> {
  return {
    ...key,
    read(node, path, sink) {
      if (node.kind !== 'block') return key.read(node, path, sink);
      const name = presetOf(node, REMOTE_PRESETS);
      return key.read(name === null ? withKeptSession(node) : remoteFilled(node, name), path, sink);
    },
  };
}

/** Seconds; the most that AWS IoT Core and Event Grid grant by default. */
const SESSION_EXPIRY = '3600';
const WITHOUT_SYS = ['aws-iot', 'azure-event-grid'];

/**
 * Commands must outlast an outage. The rules still fetch the retained values at each connect, as in a clean session,
 * because a session does not hold those that were published at QoS 0. With several servers, each would keep the
 * commands that the bridge gets from another meanwhile.
 */
function withKeptSession(node: BlockNode): BlockNode {
  const written = node.fields.get('clean_start')?.value;
  if (textOf(node, 'clientid') === '' || (written !== undefined && !isNull(written)) || competes(node)) return node;
  if (TRUE.has(textOf(node, 'hybrid_bridging')) && itemsOf(node, 'hybrid_servers').length > 0) return node;
  const fields = new Map(node.fields);
  fields.delete('clean_start');
  return withRuleDefaults(withDefaults({ ...node, fields }, { clean_start: 'false' }), 'subscription', {
    stored: 'true',
  });
}

/** Whether a rule competes with other clients. An absent session would keep its share of their messages. */
function competes(node: BlockNode): boolean {
  return itemsOf(node, 'subscription').some(
    (rule) => rule.kind === 'block' && isCompeting(textOf(rule, 'remote_topic')),
  );
}

/** A single item may be written without brackets. */
function itemsOf({ fields }: BlockNode, name: string): readonly Node[] {
  const value = fields.get(name)?.value;
  return value === undefined || isNull(value) ? [] : value.kind === 'list' ? value.items : [value];
}

function remoteFilled(node: BlockNode, name: string): BlockNode {
  let whole = withDefaults(node, REMOTE_PRESETS[name]);
  // Commands must outlast an outage. Under a random client id, a kept session would never be resumed.
  if (textOf(node, 'clientid') !== '' && !TRUE.has(textOf(node, 'clean_start'))) {
    whole = withDefaults(whole, { clean_start: 'false' });
    whole = withInner(whole, 'conn_properties', { session_expiry_interval: SESSION_EXPIRY });
  }
  const notifications = node.fields.get('notifications')?.value;
  if (WITHOUT_SYS.includes(name) && notifications?.kind === 'block' && textOf(notifications, 'topic') === '')
    whole = withInner(whole, 'notifications', { local_only: 'true' });
  return whole;
}

/** In lower case; "" if the key is not set. */
function textOf({ fields }: BlockNode, name: string): string {
  const value = fields.get(name)?.value;
  return value?.kind === 'scalar' && value.value !== null ? value.text.toLowerCase() : '';
}

function presetOf(node: Node, presets: object): string | null {
  const name = node.kind === 'block' ? textOf(node, 'preset') : '';
  return Object.hasOwn(presets, name) ? name : null;
}

function filled(node: BlockNode, preset: Preset, known: object): BlockNode {
  const bridge = Object.fromEntries(Object.entries(preset.bridge).filter(([name]) => Object.hasOwn(known, name)));
  let whole = withDefaults(node, bridge);
  const spool = whole.fields.get('spool')?.value;
  if (preset.queue !== undefined && !(spool?.kind === 'scalar' && parseSize(spool.text) === 0))
    whole = withInner(whole, 'queue', preset.queue);
  return withRuleDefaults(withRuleDefaults(whole, 'forwards', preset.forwards), 'subscription', preset.subscription);
}

/** Applies defaults to each rule of the list `name`. A single rule may be written without brackets. */
function withRuleDefaults(node: BlockNode, name: string, defaults: Readonly<Record<string, string>>): BlockNode {
  const member = node.fields.get(name);
  if (member === undefined) return node;
  const rules = member.value;
  const value =
    rules.kind === 'list'
      ? { ...rules, items: rules.items.map((item) => withDefaults(item, defaults)) }
      : withDefaults(rules, defaults);
  return { ...node, fields: new Map(node.fields).set(name, { ...member, value }) };
}

/** Applies defaults to the block `name`, which is created if it is missing. */
function withInner(node: BlockNode, name: string, defaults: Readonly<Record<string, string>>): BlockNode {
  const inner = node.fields.get(name) ?? { at: node.at, value: { ...node, fields: new Map() }, implied: true };
  return { ...node, fields: new Map(node.fields).set(name, { ...inner, value: withDefaults(inner.value, defaults) }) };
}

function withDefaults<N extends Node>(node: N, defaults: Readonly<Record<string, string>>): N {
  if (node.kind !== 'block') return node;
  const fields = new Map<string, Member>(node.fields);
  for (const [name, text] of Object.entries(defaults))
    if (!fields.has(name)) fields.set(name, { at: node.at, value: textNode(text, node.at), implied: true });
  return { ...node, fields };
}
