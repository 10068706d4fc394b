// `-D command identifier value`: MQTT 5.0 properties in mosquitto_pub/mosquitto_sub syntax. Called by options.ts. MQTT
// 5.0 table 2-4 defines the properties allowed in each packet; invalid input throws CLI-USAGE.

import { CONNECT, DISCONNECT, PUBLISH, SUBSCRIBE, UNSUBSCRIBE } from '../../../core/mqtt/packet-type.ts';
import { LARGEST_VALUE, PROPERTIES, type PropertyType, spelled, WILL } from '../../../core/mqtt/property.ts';
import { usage } from '../usage.ts';

const PACKETS = {
  connect: CONNECT,
  publish: PUBLISH,
  subscribe: SUBSCRIBE,
  unsubscribe: UNSUBSCRIBE,
  disconnect: DISCONNECT,
  will: WILL,
};
export type PropertyCommand = keyof typeof PACKETS;
export const COMMANDS = Object.keys(PACKETS) as readonly PropertyCommand[];

export type PropertyValue = string | number | boolean | Buffer | Record<string, string[]>;
/** One packet's properties, named as in the mqtt package. */
export type PropertySet = Record<string, PropertyValue>;

interface Row {
  readonly name: string;
  readonly key: string;
  readonly kind: PropertyType;
  readonly in: readonly PropertyCommand[];
}

/** Where the option's name, the mqtt package or a client's role differs from the table. */
const EXCEPTIONS: Readonly<Record<string, Partial<Row>>> = {
  payloadFormatIndicator: { kind: 'flag' },
  serverReference: { in: [] },
  subscriptionIdentifiers: { name: 'subscription-identifier', key: 'subscriptionIdentifier', in: ['subscribe'] },
  userProperties: { name: 'user-property' },
};

const ROWS: readonly Row[] = PROPERTIES.map(({ key, type, packets }) => ({
  name: spelled(key, '-'),
  key,
  kind: type,
  in: COMMANDS.filter((command) => packets.includes(PACKETS[command])),
  ...EXCEPTIONS[key],
})).filter((row) => row.in.length > 0);

function isCommand(word: string): word is PropertyCommand {
  return (COMMANDS as readonly string[]).includes(word);
}

function parseValue(name: string, kind: Exclude<PropertyType, 'pair'>, text: string): PropertyValue {
  if (kind === 'string') return text;
  if (kind === 'binary') return Buffer.from(text);
  const value = Number(text);
  if (!/^\d+$/.test(text) || value > LARGEST_VALUE[kind])
    throw usage(`-D ${name} expects a number from 0 to ${LARGEST_VALUE[kind]}`);
  return kind === 'flag' ? value === 1 : value;
}

/** Parses the concatenated arguments of all -D options. Throws CLI-USAGE. */
export function parseProperties(words: readonly string[]): Map<PropertyCommand, PropertySet> {
  const sets = new Map<PropertyCommand, PropertySet>();
  let at = 0;
  const next = (what: string): string => {
    if (at >= words.length) throw usage(`-D lacks its ${what}: -D command identifier value`);
    return words[at++];
  };
  while (at < words.length) {
    const command = next('command');
    if (!isCommand(command)) throw usage(`-D ${command}: the command must be one of ${COMMANDS.join(', ')}`);
    const name = next('identifier');
    const row = ROWS.find((one) => one.name === name);
    if (row === undefined) throw usage(`-D ${command} ${name}: no such property`);
    if (!row.in.includes(command)) throw usage(`-D ${command} ${name}: only for ${row.in.join(', ')}`);
    const set: PropertySet = sets.get(command) ?? Object.create(null);
    sets.set(command, set);
    if (row.kind === 'pair') addPair(set, next('name'), next('value'));
    else set[row.key] = parseValue(name, row.kind, next('value'));
  }
  return sets;
}

/** User properties may repeat a name; their values keep their order. */
function addPair(set: PropertySet, name: string, value: string): void {
  const pairs = (set.userProperties ?? Object.create(null)) as Record<string, string[]>;
  pairs[name] = [...(pairs[name] ?? []), value];
  set.userProperties = pairs;
}
