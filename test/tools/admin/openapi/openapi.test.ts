// Checks the OpenAPI document against a gateway: responses match their schemas, invalid documents are refused, and a
// generated client compiles and works.

import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Ajv2020, type ValidateFunction } from 'ajv/dist/2020.js';
import { transformSync } from 'esbuild';
import mqtt, { type MqttClient } from 'mqtt';
import { generateApi } from 'swagger-typescript-api';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { tempFolder } from '../../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../../harness/gateway.ts';
import { PLANT } from '../../../harness/sparkplug.ts';

type Schema = Record<string, unknown>;
interface Operation {
  readonly requestBody?: { content: Record<string, { schema: Schema }> };
  readonly responses: Record<string, { content: Record<string, { schema: Schema }> }>;
}
interface Description {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components: { schemas: Record<string, Schema> };
}

const ROOT = path.join(import.meta.dirname, '../../../..');
const folder = tempFolder();
let gateway: TestGateway;
let client: MqttClient;
let base: string;
let description: Description;
let ajv: Ajv2020;

beforeAll(async () => {
  gateway = await testGateway(`listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "${folder}/store.db" }
auth { allow_anonymous = true, password { a = b }, dynamic_security { enable = true, file = "${folder}/ds.json" } }
http_server { ip_addr = "127.0.0.1", port = 0, auth_type = no_auth }
bridges.nng {
  pub.out { enable = true, pub_url = "tcp://127.0.0.1:0", forwards = [ { local_topic = "sensor/#" } ] }
  pair.both { enable = true, pair_url = "inproc://both", forwards = [ { local_topic = "b" } ] }
}
bridges.mqtt.far { server = "mqtt-tcp://127.0.0.1:1", forwards = [ { local_topic = "up/#" } ] }
sparkplug { enable = true, host_id = h }
rules.r { from = "r/#", to = "s" }
quotas.q { per = client, publishes = 1000 }
upstreams.pool { servers = [ { addr = "127.0.0.1:9" } ] }
proxy.front { bind = "127.0.0.1:0", default = "pool" }
`);
  base = `http://${String(gateway.messages.find(({ id }) => id === 'GW-READY')?.fields?.http)}`;
  description = (await (await fetch(`${base}/openapi.json`)).json()) as Description;
  ajv = new Ajv2020({ strict: false, allErrors: true });
  ajv.addSchema({ $id: 'doc', ...description });
  await ask('PUT', '/api/v4/mqtt/default_access', { publishClientSend: true, subscribe: true });
  client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { clientId: 'c1', protocolVersion: 5 });
  for (const [topic, payload] of PLANT) await client.publishAsync(topic, payload);
  await client.subscribeAsync('x/#');
  await client.publishAsync('x/1', 'hello', { retain: true, qos: 1 });
});
afterAll(async () => {
  await client.endAsync(true);
  await gateway.stop();
});

async function ask(method: string, target: string, body?: unknown) {
  const answer = await fetch(base + target, {
    method,
    ...(body === undefined ? {} : { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }),
  });
  return { status: answer.status, json: (await answer.json()) as Record<string, unknown> };
}

function compile(schema: Schema): ValidateFunction {
  return ajv.compile(JSON.parse(JSON.stringify(schema).replaceAll('"#/components', '"doc#/components')));
}

/** The schema violations of a response; an undocumented status is one too. */
function faultsOf(method: string, at: string, status: number, json: unknown): string[] {
  const operation = description.paths[at][method.toLowerCase()];
  const described = operation.responses[String(status)];
  if (described === undefined) return [`${method} ${at}: ${status} is not described`];
  const validate = compile(described.content['application/json'].schema);
  if (validate(json)) return [];
  return (validate.errors ?? []).map(({ instancePath, message }) => `${method} ${at}: ${instancePath} ${message}`);
}

describe('the OpenAPI document', () => {
  it('has a shape for every call', () => {
    expect(JSON.stringify(description.paths)).not.toContain('"application/json":{"schema":{}}');
  });

  it('names every component that it refers to', () => {
    const found = JSON.stringify(description).matchAll(/"#\/components\/schemas\/([^"]+)"/g);
    const names = [...new Set([...found].map(([, name]) => name))];
    expect(names.filter((name) => description.components.schemas[name] === undefined)).toEqual([]);
  });
});

/** A real value for each path parameter. */
function filled(at: string): string {
  const names: readonly [RegExp, string][] = [
    [/\/rules\//, 'r'],
    [/\/mqtt\/(?:users|groups|roles)\//, 'one'],
    [/\/(?:mqtt|v4)\/bridges\//, 'far'],
    [/\/nng\/bridges\//, 'out'],
    [/\/clients\/\{id\}|\/subscriptions\//, 'c1'],
    [/\/(?:retained|values)\//, 'x%2F1'],
    [/\/configuration\//, 'basic'],
  ];
  return at.replace(/\{\w+\}/, names.find(([pattern]) => pattern.test(at))?.[1] ?? 'nobody');
}

/** Members that are not in snake_case, except fields of log lines and the names of mosquitto's rights. */
function misnamed(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, member]) => {
    if (key === 'fields' || key.startsWith('publishClient')) return [];
    return /[a-z][A-Z]/.test(key) ? [key] : misnamed(member);
  });
}

describe('answers', () => {
  it('have the shapes that are described, and names in one style', async () => {
    const wrong: string[] = [];
    const tell = async (method: string, at: string, target: string, body?: unknown): Promise<void> => {
      const { status, json } = await ask(method, target, body);
      wrong.push(...faultsOf(method, at, status, json));
      if (!/openapi|dynamic_security/.test(at)) wrong.push(...misnamed(json).map((key) => `${at}: ${key}`));
    };
    const v4 = '/api/v4';
    const named = async (method: string, at: string, name: string, body?: unknown): Promise<void> =>
      tell(method, `${v4}${at}`, v4 + at.replace(/\{\w+\}/, name), body);
    await tell('GET', `${v4}/sparkplug/nodes/{group}/{node}/metrics`, `${v4}/sparkplug/nodes/plant/line1/metrics`);
    await named('POST', '/sparkplug/decode', '', { payload_base64: PLANT[0][1].toString('base64') });
    await named('PUT', '/mqtt/roles/{name}', 'one', {
      acls: [{ acltype: 'publishClientSend', topic: 'a', allow: true }],
    });
    await named('PUT', '/mqtt/groups/{name}', 'one', { roles: ['one'] });
    await named('PUT', '/mqtt/users/{name}', 'one', { password: 'p', groups: ['one'], roles: ['one'] });
    for (const [at, all] of Object.entries(description.paths)) {
      const types = Object.keys(all.get?.responses['200'].content ?? {});
      if (!types.includes('application/json')) continue;
      const more = at.endsWith('explain') ? '?clientid=c1&topic=t' : '';
      await tell('GET', at, filled(at) + more);
    }
    const document = { type: 'pub', name: 'n2', pub_url: 'inproc://x' };
    await tell('POST', `${v4}/nng/bridges`, `${v4}/nng/bridges`, document);
    await tell('POST', `${v4}/nng/bridges`, `${v4}/nng/bridges`, document);
    await named('PUT', '/nng/bridges/{name}', 'n2?keep=true', { ...document, pub_url: 'inproc://y' });
    await named('PUT', '/nng/bridges/{name}', 'n2', { ...document, forwards: [{ qos: 7 }] });
    await named('POST', '/nng/bridges/{name}/disable', 'n2');
    await named('DELETE', '/nng/bridges/{name}', 'n2');
    await named('DELETE', '/nng/bridges/{name}', 'n2');
    await named('POST', '/nng/test', '', { type: 'pub', rule: { local_topic: 'a' }, topic: 'a', payload: 'x' });
    await named('POST', '/test_connection', '', { type: 'mqtt', name: 'far' });
    await named('POST', '/test_connection', '', { type: 'nothing' });
    await named('PUT', '/rules/{name}', 'r2', { from: 'a', to: 'b' });
    for (const more of [
      { topic: 'a', payload: 'x' },
      { topic: 'a', payload_base64: '/w==' },
      { topic: 'z' },
      { live: { seconds: 0.01 } },
    ])
      await named('POST', '/rules/test', '', { rule: 'r2', ...more });
    await named('POST', '/bridges/sub/{name}', 'far', { data: { subscription: [{ remote_topic: 'down' }] } });
    await named('POST', '/bridges/unsub/{name}', 'far', { data: { unsubscription: [{ topic: 'down' }] } });
    await named('POST', '/reload', '', { data: { property_size: 32 } });
    await named('DELETE', '/rules/{name}', 'r2');
    await named('POST', '/mqtt/publish', '', { topic: 'a', payload: 'x', clientid: 'k' });
    await named('POST', '/mqtt/publish_batch', '', [{ topic: 'a', payload: 'x', clientid: 'k' }]);
    await named('POST', '/config', '', { values: { 'log.level': 'info' }, check: true });
    await named('POST', '/config', '', { values: { 'log.level': 'loud' } });
    await named('POST', '/reload', '');
    await named('POST', '/proxy/upstreams/{name}/drain', 'pool', { server: '127.0.0.1:9', drain: true });
    await named('POST', '/mqtt/dynamic_security/commands', '', { commands: [{ command: 'listClients' }] });
    await named('PUT', '/mqtt/users/{name}', 'one', { textname: 'One' });
    await named('DELETE', '/mqtt/users/{name}', 'one');
    await named('DELETE', '/retained/{topic}', 'x%2F1');
    await named('DELETE', '/clients/{id}', 'nobody');
    await named('DELETE', '/clients/{id}', 'c1');
    expect(wrong).toEqual([]);
  });
});

describe('documents of bridges', () => {
  const schemaOf = (name: string): ValidateFunction => compile({ $ref: `#/components/schemas/${name}` });

  it('that the gateway shows are valid, without their status fields', async () => {
    for (const [name, at] of [
      ['MqttBridge', '/api/v4/mqtt/bridges/far'],
      ['NngBridge_pub', '/api/v4/nng/bridges/out'],
      ['NngBridge_pair', '/api/v4/nng/bridges/both'],
      ['Rule', '/api/v4/rules/r'],
    ]) {
      const validate = schemaOf(name);
      const { json } = await ask('GET', at);
      expect([validate(json.data), validate.errors]).toEqual([true, null]);
    }
  });

  const good = { type: 'pub', name: 'n', pub_url: ['inproc://n'], forwards: [{ local_topic: 'a', qos: 1 }] };
  it.each([
    [{}, true],
    [{ pub_url: 'inproc://n' }, true],
    [{ mode: 'sideways' }, false],
    [{ reconnect_max: '5s' }, true],
    [{ reconnect_max: true }, false],
    [{ forwards: [{ local_topic: 'a', qos: 'high' }] }, false],
    [{ forwards: [{ local_topic: 'a', enable: 3 }] }, false],
    [{ tls: 5 }, false],
  ])('with %j are judged by the schema as by the gateway: %j', async (more, expected) => {
    const document = { ...good, ...more };
    expect(schemaOf('NngBridge_pub')(document)).toBe(expected);
    const { status } = await ask('POST', '/api/v4/nng/bridges', document);
    expect(status).toBe(expected ? 201 : 400);
    if (expected) await ask('DELETE', '/api/v4/nng/bridges/n');
  });
});

/** Compiled with the generated client and run; it prints its result. */
const USE = `import { Api } from './Api.ts';

export async function use(baseUrl: string): Promise<string[]> {
  const { api } = new Api({ baseUrl });
  const added = await api.postApiV4NngBridges({
    type: 'pub', name: 'made', pub_url: ['inproc://made'], forwards: [{ local_topic: 'a/#', qos: 1 }],
  });
  const { data } = await api.getApiV4NngBridges();
  const states: string[] = data.data.map((bridge) => \`\${bridge.name} \${bridge.state}\`);
  const steps = (await api.postApiV4TestConnection({ type: 'mqtt', name: 'far' })).data.data;
  // @ts-expect-error a step has no such outcome
  const never = steps.some((step) => step.outcome === 'perhaps');
  // @ts-expect-error a bridge has no such type
  const wrong = () => api.postApiV4NngBridges({ type: 'sideways' });
  const refused = await api.getApiV4MqttUsersName('nobody').catch((answer) => answer.error.code as number);
  return [String(added.status), ...states, steps[0].outcome, String(refused), String(never), typeof wrong];
}
`;

describe('a generated client', () => {
  it('compiles and works', async () => {
    const input = path.join(folder, 'openapi.json');
    writeFileSync(input, JSON.stringify(description));
    await generateApi({ input, output: folder, httpClientType: 'fetch', silent: true });
    writeFileSync(path.join(folder, 'use.ts'), USE);
    writeFileSync(path.join(folder, 'package.json'), '{"type":"module"}');
    const flags = ['--noEmit', '--strict', '--target', 'es2022', '--module', 'nodenext', '--lib', 'es2022,dom'];
    const tsc = path.join(ROOT, 'node_modules/.bin/tsc');
    const made = spawnSync(tsc, [...flags, '--allowImportingTsExtensions', 'use.ts'], {
      cwd: folder,
      encoding: 'utf8',
    });
    expect(made.stdout).toBe('');
    for (const name of ['Api', 'use']) {
      const { code } = transformSync(readFileSync(path.join(folder, `${name}.ts`), 'utf8'), { loader: 'ts' });
      writeFileSync(path.join(folder, `${name}.mjs`), code.replaceAll('./Api.ts', './Api.mjs'));
    }
    const { use } = await import(/* @vite-ignore */ pathToFileURL(path.join(folder, 'use.mjs')).href);
    const said: string[] = await use(base);
    expect(said[0]).toBe('201');
    expect(said).toContain('made listening');
    expect(said.slice(-4)).toEqual(['failed', '207', 'false', 'function']);
  });
});
