// What editors know of the configuration: a JSON Schema (draft 7) and a TypeScript type, both from config/schema/. The
// build writes them, and the gateway never loads them. The type has the plain spelling of each value, such as `true`,
// and the schema all that `check` accepts (spellings.ts). Only entries of lists have required keys: any other may come
// from tidegate.d or the environment.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { REPUBS, RULES } from '../../src/features/rules/keys/schema.ts';
import type { BlockKeys, Key, KeyDoc } from '../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../src/gateway/config/schema/schema.ts';
import { DEFAULTS, Sink } from '../../src/gateway/config/sink.ts';
import { textNode } from '../../src/gateway/config/text/node.ts';
import { allSpellings, SWITCHED_OFF } from './spellings.ts';

export interface ConfigSchema {
  readonly description?: string;
  readonly default?: unknown;
  readonly type?: string | readonly string[];
  readonly enum?: readonly unknown[];
  readonly pattern?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly if?: ConfigSchema;
  readonly else?: ConfigSchema;
  readonly anyOf?: readonly ConfigSchema[];
  readonly items?: ConfigSchema;
  readonly properties?: Readonly<Record<string, ConfigSchema>>;
  readonly additionalProperties?: ConfigSchema | false;
  readonly required?: readonly string[];
}

interface SchemaPlace {
  readonly path: string;
  readonly isForType: boolean;
}

const TEXT: ConfigSchema = { type: 'string' };
const QUANTITY: ConfigSchema = { type: ['string', 'number'] };
/** By the type's name in the reference. Every other type is a choice of words and of these. */
const TYPES: Readonly<Record<string, ConfigSchema>> = {
  'true | false': { type: 'boolean' },
  'true | false | block name': { anyOf: [TEXT, { type: 'boolean' }] },
  'whole number': { type: 'integer' },
  number: { type: 'number' },
  text: TEXT,
  size: QUANTITY,
  duration: QUANTITY,
  'times of day or duration': { anyOf: [QUANTITY, { type: 'array', items: TEXT }] },
  'number/s, number/m or number/h': QUANTITY,
  'percent | *': { type: ['number', 'string'] },
  'map of texts': { type: 'object', additionalProperties: TEXT },
  'block or text': { anyOf: [TEXT, { type: 'object', additionalProperties: { type: ['string', 'number'] } }] },
  'template | null | false': { anyOf: [TEXT, { enum: [false, null] }] },
  'text | json | template | list of keys': { anyOf: [TEXT, { type: 'array', items: TEXT }] },
};

function problemsWith(key: Key<unknown>, text: string): string {
  const sink = new Sink();
  key.read(textNode(text, DEFAULTS), '', sink);
  return sink.problems.map(({ message }) => message).join();
}

function scalarSchema(key: Key<unknown>): ConfigSchema {
  const { type } = key.doc;
  if (Object.hasOwn(TYPES, type)) return TYPES[type];
  const choices = type.replaceAll('"', '').split(/ \| | or /);
  const words = choices.filter((word) => problemsWith(key, word) === '');
  const others = choices.filter((word) => !words.includes(word)).map((name) => TYPES[name]);
  if (!others.every(Boolean)) throw new Error(`scripts/docs/editors.ts lacks the type "${type}"`);
  return others.length === 0 ? { enum: words } : { anyOf: [{ enum: words }, ...others] };
}

function blockSchema(fields: BlockKeys, place: SchemaPlace, isInList: boolean): ConfigSchema {
  const entries = Object.entries(fields);
  const required = entries.flatMap(([name, { doc }]) => (isInList && doc.default === undefined ? name : []));
  const properties = Object.fromEntries(
    entries.map(([name, key]) => [name, schemaOf(key, { ...place, path: `${place.path}.${name}` })]),
  );
  const needs = 'enable' in fields && !place.isForType ? { if: SWITCHED_OFF, else: { required } } : { required };
  return { type: 'object', properties, additionalProperties: false, ...(required.length > 0 && needs) };
}

function shapeOf(key: Key<unknown>, place: SchemaPlace, isInList: boolean): ConfigSchema {
  const { inside, doc } = key;
  if (doc.ignored) return {};
  if (inside === null) return place.isForType ? scalarSchema(key) : allSpellings(key, scalarSchema(key), place.path);
  if (inside.kind === 'fields') return blockSchema(inside.fields, place, isInList);
  const item = schemaOf(inside.item, place, inside.kind === 'list');
  if (inside.kind === 'named') {
    const properties = inside.group ? item.properties : key === RULES ? { repub: schemaOf(REPUBS, place) } : undefined;
    return { type: 'object', properties, additionalProperties: item };
  }
  const list = { type: 'array', items: item, ...(doc.default === undefined && { minItems: 1 }) };
  // A list that takes a single value leaves the verdict on it to its item.
  return problemsWith(key, '') === problemsWith(inside.item, '') ? { anyOf: [list, item] } : list;
}

function descriptionOf({ text, unit, restart, ignored }: KeyDoc): string {
  if (ignored) return `A key of NanoMQ: ${text}.`;
  return [text, unit ? `Unit of a bare number: ${unit}.` : [], restart ? 'Requires a restart.' : []].flat().join(' ');
}

function schemaOf(key: Key<unknown>, place: SchemaPlace, isInList = false): ConfigSchema {
  const written = key.doc.default ?? undefined;
  const fallback = key.inside?.kind === 'list' && typeof written === 'string' ? JSON.parse(written) : written;
  return { description: descriptionOf(key.doc), default: fallback, ...shapeOf(key, place, isInList) };
}

export function configSchema(): ConfigSchema {
  const head = { $schema: 'http://json-schema.org/draft-07/schema#', title: 'Tidegate configuration' };
  return { ...head, ...schemaOf(ROOT, { path: '', isForType: false }) };
}

function typeOf(schema: ConfigSchema, indent: string): string {
  const { type = 'unknown', anyOf, items, properties, additionalProperties: named } = schema;
  if (anyOf) return anyOf.map((one) => typeOf(one, indent)).join(' | ');
  if (schema.enum) return schema.enum.map((value) => JSON.stringify(value)).join(' | ');
  if (items) return `ReadonlyArray<${typeOf(items, indent)}>`;
  if (type !== 'object') return [type].flat().join(' | ').replace('integer', 'number');
  if (!named) return membersOf(schema, indent);
  if (properties && properties === named.properties) return `OneOrNamed<${typeOf(named, indent)}>`;
  return `Named<${typeOf(named, indent)}>${properties ? ` | ${membersOf(schema, indent)}` : ''}`;
}

function membersOf({ properties = {}, required = [] }: ConfigSchema, indent: string): string {
  const inner = `${indent}  `;
  const members = Object.entries(properties).map(([name, member]) => {
    const fallback = member.default === undefined ? '' : ` @default ${JSON.stringify(member.default)}`;
    const comment = `${member.description}${fallback}`.replaceAll('*/', '*\\/');
    const type = typeOf(member, inner);
    const rest = required.includes(name) ? `: ${type}` : `?: ${type} | null | undefined`;
    return `${inner}/** ${comment} */\n${inner}${/^\w+$/.test(name) ? name : JSON.stringify(name)}${rest};\n`;
  });
  return `{\n${members.join('')}${indent}}`;
}

export function configDeclaration(): string {
  return `type Named<T> = { [name: string]: T };
type OneOrNamed<T> = T | Named<T>;

/** The keys of a configuration: \`createGateway({ tree: { ... } satisfies GatewayConfig })\`. null = the default. */
export type GatewayConfig = ${typeOf(schemaOf(ROOT, { path: '', isForType: true }), '')};

export {};
`;
}

/** `tidegate init` looks for the schema in `dist`, and package.json exports the type as tidegate/config. */
export function writeEditorFiles(dist: string): void {
  mkdirSync(dist, { recursive: true });
  writeFileSync(path.join(dist, 'tidegate.schema.json'), `${JSON.stringify(configSchema())}\n`);
  writeFileSync(path.join(dist, 'config.d.ts'), configDeclaration());
  // With verbatimModuleSyntax, `import { type GatewayConfig }` still loads the module.
  writeFileSync(path.join(dist, 'config.js'), 'export {};\n');
}
