// docs/reference/rest.md: every call of the REST API with its role, parameters and bodies. Called by docs.ts.
// Written from the OpenAPI document that a gateway serves, so page and API cannot differ.

import { anchorOf } from '../site/markdown.ts';
import { withGateway } from './sample-gateway.ts';
import { sharedTexts } from './shared.ts';
import { cell, table } from './table.ts';

/** The part of JSON Schema that admin/openapi/components.ts and gateway/edits/key-schema.ts use. */
interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly description?: string;
  readonly minimum?: number;
  readonly maximum?: number;
  readonly default?: unknown;
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
  readonly additionalProperties?: Schema | boolean;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
}
interface Body {
  readonly required?: boolean;
  readonly content: Readonly<Record<string, { readonly schema: Schema }>>;
}
interface Operation {
  readonly summary: string;
  readonly 'x-role'?: string;
  readonly parameters: readonly { name: string; in: string; description?: string; schema: Schema }[];
  readonly requestBody?: Body;
  readonly responses: Readonly<Record<string, Body>>;
}
interface OpenApi {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
  readonly 'x-codes': readonly { name: string; code: number; status: number; text: string }[];
}

const COMMON_ERRORS = ['401', '403', '429', '500', '503'];
const BODY_ERRORS = ['400', '408', '413'];

const link = (heading: string): string => `[${heading}](#${anchorOf(heading)})`;

/** A simple type or null as one schema, which reads better than the choice between two. */
function withNullAsType(schema: Schema): Schema {
  const { anyOf: [first, second, ...more] = [], ...rest } = schema;
  if (second?.type !== 'null' || more.length > 0 || typeof first.type !== 'string' || first.enum) return schema;
  return { ...first, ...rest, type: [first.type, 'null'] };
}

/** Name, type and description of each field of an object. */
function fieldsOf({ properties = {}, required = [] }: Schema): string[][] {
  return Object.entries(properties).map(([name, field]) => [
    `\`${name}${required.includes(name) ? '' : '?'}\``,
    typeOf(field),
    cell(withNullAsType(field).description ?? ''),
  ]);
}

/** A schema as one line of Markdown; named schemas are links. */
function typeOf(given: Schema): string {
  const schema = withNullAsType(given);
  if (schema.$ref !== undefined) return link(schema.$ref.slice(schema.$ref.lastIndexOf('/') + 1));
  const values = schema.const === undefined ? schema.enum : [schema.const];
  if (values !== undefined) return values.map((value) => `\`${JSON.stringify(value)}\``).join(' or ');
  const parts = schema.allOf ?? schema.anyOf ?? schema.oneOf;
  if (parts !== undefined) return `(${parts.map(typeOf).join(schema.allOf === undefined ? ' or ' : ' and ')})`;
  return [schema.type ?? 'any']
    .flat()
    .map((type) => oneType(type, schema))
    .join(' or ');
}

function oneType(type: string, schema: Schema): string {
  if (type === 'array') return `list of ${typeOf(schema.items ?? {})}`;
  if (type !== 'object') return type;
  if (schema.properties !== undefined)
    return `{ ${fieldsOf(schema)
      .map(([name, of]) => `${name}: ${of}`)
      .join(', ')} }`;
  return typeof schema.additionalProperties === 'object' ? `map of ${typeOf(schema.additionalProperties)}` : type;
}

/** The type of a parameter with its bounds and default. Descending orders are left to its description. */
function rangeOf(schema: Schema): string {
  const type = typeOf({ ...schema, enum: schema.enum?.filter((value) => !String(value).startsWith('-')) });
  const bounds = schema.minimum === undefined ? '' : `, ${schema.minimum} to ${schema.maximum}`;
  return `${type}${bounds}${schema.default ? `, default \`${schema.default}\`` : ''}`;
}

function bodyOf({ content }: Body): string {
  return Object.entries(content)
    .map(([type, { schema }]) => (type === 'application/json' ? typeOf(schema) : `\`${type}\``))
    .join(' or ');
}

/** Leaves out the envelope that the head of the page describes. */
function responseOf(status: string, body: Body): string {
  const { properties = {}, required = [] } = body.content['application/json']?.schema ?? {};
  const { code, data, ...others } = properties;
  if (code === undefined || data === undefined || Object.keys(body.content).length > 1)
    return `Response ${status}: ${bodyOf(body)}`;
  const notes = [...(status === '200' ? [] : [`status ${status}`]), ...(required.includes('data') ? [] : ['optional'])];
  const beside = fieldsOf({ properties: others, required }).map(([name, type]) => `, beside ${name}: ${type}`);
  return `Data${notes.length === 0 ? '' : ` (${notes.join(', ')})`}: ${typeOf(data)}${beside.join('')}`;
}

/** The name of each query parameter, with its range and description. */
function queryOf({ parameters }: Operation): [string, string][] {
  const query = parameters.filter((one) => one.in === 'query');
  return query.map((one) => [`\`${one.name}\``, `(${rangeOf(one.schema)}): ${cell(one.description ?? '')}`]);
}

function callSection(call: string, operation: Operation, shared: ReadonlyMap<string, string>): string {
  const { summary, requestBody: body, responses } = operation;
  const statuses = Object.keys(responses);
  const query = queryOf(operation);
  const common = query.filter(([name, text]) => shared.get(name) === text).map(([name]) => name);
  const implied = [
    ...(operation['x-role'] === undefined ? [] : COMMON_ERRORS),
    ...(body === undefined ? [] : BODY_ERRORS),
  ];
  const errors = statuses.filter((status) => Number(status) >= 400 && !implied.includes(status));
  return [
    `### ${call}\n${cell(summary)}\n`,
    `- Role: ${operation['x-role'] ?? 'none, no login required'}`,
    ...query.filter(([name]) => !common.includes(name)).map(([name, text]) => `- Query ${name} ${text}`),
    ...(common.length === 0 ? [] : [`- ${link('Shared parameters')}: ${common.join(', ')}`]),
    ...(body === undefined ? [] : [`- Body${body.required === true ? '' : ' (optional)'}: ${bodyOf(body)}`]),
    ...statuses.filter((status) => Number(status) < 400).map((status) => `- ${responseOf(status, responses[status])}`),
    ...(errors.length === 0 ? [] : [`- Errors: ${errors.join(', ')}`]),
  ].join('\n');
}

/** A call whose long list of details is that of the call before it refers to that one. */
function withoutRepeats(sections: readonly string[]): string[] {
  const parts = sections.map((section) => section.split('\n\n'));
  return parts.map(([head, details], i) => {
    const [role, ...rest] = details.split('\n');
    const isRepeat = details === parts[i - 1]?.[1] && rest.length > 3;
    return isRepeat ? `${head}\n\n${role}\n- The rest is as for the previous call.` : sections[i];
  });
}

/** The block of the configuration whose keys are the fields of this type, if there is one. */
function blockOf(type: string): string | undefined {
  if (type.startsWith('NngBridge_')) return `bridges.nng.${type.slice('NngBridge_'.length)}`;
  return { MqttBridge: 'bridges.mqtt', Rule: 'rules' }[type];
}

/** Neighbouring fields with the same type and description share a row. */
function merged(fields: readonly string[][]): string[][] {
  const rows: string[][] = [];
  for (const [name, type, text] of fields) {
    const last = rows.at(-1);
    if (last?.[1] === type && last[2] === text) last[0] += `, ${name}`;
    else rows.push([name, type, text]);
  }
  return rows;
}

function typeSection(name: string, schema: Schema): string {
  const block = blockOf(name);
  if (block !== undefined) {
    const own = fieldsOf(schema).filter(([field]) => /^`(?:name|type)\??`$/.test(field));
    const keys = `[\`${block}.<name>\`](config.md#${block.split('.')[0]})`;
    return `### ${name}\nThe keys of ${keys}, and ${own.map(([field, type]) => `${field}: ${type}`).join(', ')}.`;
  }
  const fields = merged(fieldsOf(schema));
  if (fields.length === 0) return `### ${name}\n${typeOf(schema)}`;
  const heads = fields.some(([, , text]) => text !== '') ? ['field', 'type', 'description'] : ['field', 'type'];
  return `### ${name}\n${table(
    heads,
    fields.map((row) => row.slice(0, heads.length)),
  )}`;
}

/** The whole page. Throws if the gateway does not serve its description. */
export async function restMarkdown(): Promise<string> {
  const conf = 'listeners.tcp.bind = "127.0.0.1:0"\nhttp_server { ip_addr = "127.0.0.1", port = 0 }';
  const api = await withGateway(conf, async (_, http) => {
    const response = await fetch(`http://${http}/openapi.json`);
    if (!response.ok) throw new Error(`/openapi.json: status ${response.status}`);
    return (await response.json()) as OpenApi;
  });
  const shared = sharedTexts(Object.values(api.paths).flatMap((methods) => Object.values(methods).flatMap(queryOf)));
  const calls = Object.keys(api.paths)
    .sort()
    .flatMap((path) =>
      Object.entries(api.paths[path]).map(([method, one]) =>
        callSection(`${method.toUpperCase()} ${path}`, one, shared),
      ),
    );
  return `${[
    '# REST reference',
    'Generated from `/openapi.json` by `make docs`. [REST API](../features/rest-api.md) explains login, paging and events.\n' +
      'A field whose name ends in `?` is optional. The role is the lowest that may make the call: viewer, operator or admin.\n' +
      'Where a call lists *Data*, it answers with status 200 and an object that has an integer `code` and that `data`.\n' +
      `Besides the errors that it lists, every call with a role may answer ${COMMON_ERRORS.join(', ')}, ` +
      `and one with a body ${BODY_ERRORS.join(', ')}.`,
    ['Shared parameters', 'Calls', 'Types', 'Error codes'].map(link).join(' · '),
    '## Shared parameters\nThese query parameters mean the same in all calls that link here.',
    [...shared].map(([name, text]) => `- ${name} ${text}`).join('\n'),
    '## Calls',
    ...withoutRepeats(calls),
    '## Types\nIn a bridge or a rule, a secret reads `"***"` and keeps its value when you send that back.',
    ...Object.entries(api.components.schemas).map(([name, schema]) => typeSection(name, schema)),
    `## Error codes\nThe fields \`code\` and \`error\` of an ${link('Error')}.`,
    table(
      ['code', 'HTTP status', 'error', 'meaning'],
      api['x-codes'].map(({ name, code, status, text }) => [String(code), String(status), `\`${name}\``, cell(text)]),
    ),
  ].join('\n\n')}\n`;
}
