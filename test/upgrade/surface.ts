// The public surface of a checkout, one line for each thing that a program may rely on: keys with their choices and
// defaults, commands and flags, routes and fields, metrics and labels, $SYS topics, log ids and the library's exports.
// record-release.ts adds the lines of a release to test/vectors/upgrade/surface.txt; surface.test.ts looks for them.
import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import mqtt from 'mqtt';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';

export const SURFACE_FILE = path.join(import.meta.dirname, '../vectors/upgrade/surface.txt');

function read(root: string, file: string): string {
  return existsSync(path.join(root, file)) ? readFileSync(path.join(root, file), 'utf8') : '';
}

/** The cells of each row that begins with a name. `make check` keeps these pages equal to the code. */
function rows(root: string, page: string): string[][] {
  const lines = read(root, `docs/reference/${page}`).match(/^\| `.*\|$/gm) ?? [];
  return lines.map((line) =>
    line
      .slice(1, -1)
      .split(/(?<!\\)\|/)
      .map((cell) => cell.trim().replaceAll('`', '')),
  );
}

function* keys(root: string): Iterable<string> {
  for (const [key, kind, fallback] of rows(root, 'config.md').filter(({ length }) => length === 4)) {
    yield `key ${key}`;
    if (kind.includes('\\|') && kind !== 'true \\| false')
      for (const choice of kind.split(' \\| ')) yield `choice ${key} ${choice}`;
    if (fallback !== '' && !fallback.startsWith('**')) yield `default ${key} ${fallback}`;
  }
}

function* commands(root: string): Iterable<string> {
  for (const [, command, help] of read(root, 'docs/reference/cli.md').matchAll(
    /^#+ (tidegate.*)\n```text\n([\s\S]*?)^```/gm,
  )) {
    yield `command ${command}`;
    // The page leaves out what commander gives every command.
    for (const flag of ['-h', '--help']) yield `flag ${command} ${flag}`;
    for (const [, flags] of help.matchAll(/^ {2}(-[^\s,]+(?:, --\S+)?)/gm))
      for (const flag of flags.split(', ')) yield `flag ${command} ${flag}`;
  }
}

function* names(root: string): Iterable<string> {
  for (const [name, type, ...rest] of rows(root, 'metrics.md')) {
    // Before 0.9.0, a column for the unit came first.
    const [labels] = rest.slice(-2);
    yield `metric ${name} ${type}`;
    for (const label of labels.match(/\w+/g) ?? []) yield `label ${name} ${label}`;
  }
  for (const [topic] of rows(root, 'sys.md')) yield `topic ${topic}`;
  for (const [id, exit] of rows(root, 'errors.md')) yield /^\d+$/.test(exit) ? `error ${id} ${exit}` : `log ${id}`;
}

/** Exported names, and the public members of the classes and interfaces that an entry declares. */
function* exported(root: string): Iterable<string> {
  const entries = {
    tidegate: ['src/index.ts', 'src/library/library.ts'],
    'tidegate/aedes': ['src/library/aedes/aedes.ts'],
  };
  for (const [entry, files] of Object.entries(entries)) {
    const text = files.map((file) => read(root, file)).join('\n');
    for (const [, list] of text.matchAll(/^export (?:type )?\{([^}]*)\}/gm))
      for (const [name] of list.matchAll(/\w+(?=\s*(?:,|$))/g)) yield `export ${entry} ${name}`;
    for (const [, name] of text.matchAll(/^export (?:async )?(?:function|class|interface|type|const) (\w+)/gm))
      yield `export ${entry} ${name}`;
    for (const [, name, body] of text.matchAll(/^export (?:class|interface) (\w+).*\{\n([\s\S]*?)^\}/gm))
      for (const [, member] of body.matchAll(/^ {2}(?:(?:readonly|async|get|static|override) )*(\w+)\??[(:<]/gm))
        if (member !== 'constructor') yield `member ${entry} ${name}.${member}`;
  }
}

/** The lines that can be read from files. */
export function declaredSurface(root: string): string[] {
  return [...keys(root), ...commands(root), ...names(root), ...exported(root)];
}

interface Schema {
  readonly $ref?: string;
  readonly properties?: Record<string, Schema>;
  readonly items?: Schema;
  readonly anyOf?: Schema[];
  readonly oneOf?: Schema[];
}
type Content = { readonly content?: Record<string, { readonly schema?: Schema }> };
interface Operation {
  readonly parameters?: { readonly name: string; readonly in: string }[];
  readonly requestBody?: Content;
  readonly responses?: Record<string, Content>;
}
interface Description {
  readonly paths: Record<string, Record<string, Operation>>;
  readonly components?: { readonly schemas?: Record<string, Schema> };
}

/** Deeper members belong to configuration blocks, which the keys cover. */
const DEEPEST = 3;

function* described(schema: Schema | undefined, api: Description, at = ''): Iterable<string> {
  const own = schema?.$ref === undefined ? schema : api.components?.schemas?.[path.basename(schema.$ref)];
  if (own === undefined || at.split('.').length > DEEPEST) return;
  for (const one of own.anyOf ?? own.oneOf ?? []) yield* described(one, api, at);
  yield* described(own.items, api, at);
  for (const [name, member] of Object.entries(own.properties ?? {})) {
    yield `${at}.${name}`;
    yield* described(member, api, `${at}.${name}`);
  }
}

function* members(value: unknown, at = ''): Iterable<string> {
  if (Array.isArray(value)) for (const item of value) yield* members(item, at);
  else if (typeof value === 'object' && value !== null)
    for (const [name, member] of Object.entries(value)) {
      yield `${at}.${name}`;
      yield* members(member, `${at}.${name}`);
    }
}

function* routes(api: Description): Iterable<string> {
  for (const [at, operations] of Object.entries(api.paths))
    for (const [method, { parameters = [], requestBody, responses = {} }] of Object.entries(operations)) {
      const route = `${method.toUpperCase()} ${at.replace(/\{\w+\}/g, '{}')}`;
      const fields = (of?: Content) => described(of?.content?.['application/json']?.schema, api);
      yield `route ${route}`;
      for (const one of parameters) if (one.in === 'query') yield `query ${route} ${one.name}`;
      for (const field of fields(requestBody)) yield `body ${route} ${field}`;
      for (const field of fields(responses[200] ?? responses[201]))
        if (field !== '.code') yield `field ${route} ${field}`;
    }
}

/** Calls whose answers have more members than their description lists. */
const CALLS = [
  ...['clients', 'subscriptions', 'retained', 'brokers', 'nodes', 'proxy/upstreams'].map((at) => ['GET', at]),
  ...['bridges', 'nng/bridges', 'mqtt/bridges'].map((at) => ['GET', at]),
  ['POST', 'reload'],
];

/** The lines that a running gateway shows: its description, and the answers and metrics of one with connected peers. */
export async function servedSurface(program: Program): Promise<string[]> {
  const [mqttPort, http, nng] = [await freePort(), await freePort(), await freePort()];
  const gateway = new KillGateway(
    program,
    `listeners.tcp { bind = "127.0.0.1:${mqttPort}" }
    auth.allow_anonymous = true
    persistence.path = "{dir}/t.db"
    http_server { ip_addr = "127.0.0.1", port = ${http}, username = boss, password = boss-pass-1 }
    bridges.nng.pub.o { enable = true, mode = listen, pub_url = "tcp://127.0.0.1:${nng}", forwards = [ { local_topic = "o/#" } ] }
    bridges.nng.sub.i { enable = true, mode = dial, sub_url = "tcp://127.0.0.1:${nng}", subscription = [ { remote_topic = i } ] }
    bridges.mqtt.m { server = "mqtt-tcp://127.0.0.1:${mqttPort}", clientid = m, forwards = [ { local_topic = "m/#" } ] }
    upstreams.u { servers = [ { addr = "127.0.0.1:${mqttPort}" } ] }
    proxy.p { bind = "127.0.0.1:0", default = u }`,
  );
  const headers = { authorization: `Basic ${btoa('boss:boss-pass-1')}` };
  const ask = async (at: string, method = 'GET'): Promise<string> =>
    (await fetch(`http://127.0.0.1:${http}/${at}`, { method, headers })).text();
  try {
    await gateway.start();
    const client = await mqtt.connectAsync({ host: '127.0.0.1', port: mqttPort, reconnectPeriod: 0 });
    await client.subscribeAsync('a');
    await client.publishAsync('a', '1', { qos: 1, retain: true });
    for (const kind of ['nng', 'mqtt'])
      while (
        JSON.parse(await ask(`api/v4/${kind}/bridges`)).data.some(
          ({ state }: { state: string }) => state !== 'connected',
        )
      )
        await sleep(20);
    const lines = [...routes(JSON.parse(await ask('openapi.json')))];
    for (const [, name, type] of (await ask('metrics')).matchAll(/^# TYPE (\S+) (\w+)/gm))
      lines.push(`metric ${name} ${type}`);
    for (const [method, at] of CALLS)
      for (const field of members(JSON.parse(await ask(`api/v4/${at}`, method))))
        lines.push(`answer ${method} /api/v4/${at} ${field}`);
    await client.endAsync();
    return lines;
  } finally {
    await gateway.remove();
  }
}
