// The smallest requests that the OpenAPI document allows lack nothing that the gateway insists on.
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../../../harness/folders.ts';
import { testGateway } from '../../../harness/gateway.ts';

interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  /** It applies here, because each `if` asks for an optional member. */
  readonly else?: Schema;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
}
interface Description {
  readonly paths: Record<string, Record<string, { requestBody?: { content: Record<string, { schema: Schema }> } }>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** What these calls need depends on more than the members of their body. */
const EXEMPT = [
  // NanoMQ's form, in which the body has a member that is named like the bridge.
  /^\/api\/v4\/bridges(\/\{name\})?$/,
  // Only a new user needs a password.
  /^\/api\/v4\/users\//,
  // The rule and the sample depend on the type of bridge.
  /^\/api\/v4\/nng\/test$/,
];

/** Values for the members whose form a schema cannot tell. */
function textFor(name: string): string {
  if (name === 'server') return 'mqtt-tcp://127.0.0.1:1';
  return name.endsWith('_url') ? `inproc://${name}` : 'x';
}

function both(a: Schema, b: Schema): Schema {
  const required = [...(a.required ?? []), ...(b.required ?? [])];
  return { ...a, ...b, required, properties: { ...a.properties, ...b.properties } };
}

/** The alternatives of a schema, each without references and combinations. */
function alternatives({ $ref, else: otherwise, anyOf, oneOf, ...own }: Schema, api: Description): Schema[] {
  const named = $ref === undefined ? [] : [api.components.schemas[$ref.split('/')[3]]];
  const choices = [
    ...[...named, ...(otherwise === undefined ? [] : [otherwise])].map((one) => [one]),
    anyOf,
    oneOf,
  ].filter((one) => one !== undefined);
  return choices
    .map((choice) => choice.flatMap((one) => alternatives(one, api)))
    .reduce((all, next) => all.flatMap((a) => next.map((b) => both(a, b))), [own]);
}

function smallest(schema: Schema, api: Description, name = ''): unknown[] {
  return alternatives(schema, api).flatMap((one) => {
    const [type] = [one.type].flat();
    if (one.const !== undefined || one.enum !== undefined) return one.enum ?? [one.const];
    if (type === 'array') return [name === '' ? [] : [textFor(name)]];
    if (type === 'boolean') return [false];
    if (type === 'integer' || type === 'number') return [one.minimum ?? 1];
    if (type === 'null') return [];
    if (type !== 'object') return [textFor(name)];
    let bodies: object[] = [{}];
    for (const key of new Set(one.required)) {
      const values = smallest(one.properties?.[key] ?? {}, api, key);
      bodies = bodies.flatMap((body) => values.map((value) => ({ ...body, [key]: value })));
    }
    return bodies;
  });
}

test('a body with only the required members is not refused for a missing one', async () => {
  const data = tempFolder();
  const { messages, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0"
    persistence.path = "${data}/store.db"
    auth.dynamic_security { enable = true, file = "${data}/accounts.json" }
    http_server { ip_addr = "127.0.0.1", port = 0, auth_type = no_auth }`);
  onTestFinished(stop);
  const base = `http://${messages.find(({ id }) => id === 'GW-READY')?.fields?.http}`;
  const api = (await (await fetch(`${base}/openapi.json`)).json()) as Description;
  const lacking: string[] = [];
  const created: string[] = [];
  for (const [path, operations] of Object.entries(api.paths)) {
    if (EXEMPT.some((pattern) => pattern.test(path))) continue;
    for (const [method, { requestBody }] of Object.entries(operations)) {
      const schema = requestBody?.content['application/json']?.schema;
      for (const body of schema === undefined ? [] : smallest(schema, api).map((one) => JSON.stringify(one))) {
        const request = { method: method.toUpperCase(), headers: { 'content-type': 'application/json' }, body };
        const answer = await fetch(base + path.replaceAll(/\{\w+\}/g, 'x'), request);
        const text = await answer.text();
        if (answer.status === 201) created.push(path);
        if (answer.status === 400 && /missing|required/.test(text)) lacking.push(`${method} ${path} ${body}: ${text}`);
      }
    }
  }
  expect(lacking).toEqual([]);
  expect(created.filter((path) => path.endsWith('/bridges'))).toHaveLength(8);
});
