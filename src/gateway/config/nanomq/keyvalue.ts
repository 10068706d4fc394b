// Reads NanoMQ's pre-0.14 format: one key=value per line, # for comments. A value runs to the end of its line. Produces
// a tree in the current format, which nanomq.ts then adapts. Sources: NanoMQ's documentation of 0.13.
import { parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { isLoopback } from '../../../core/base/net/networks.ts';
import { asItLooks, betweenQuotes, oddCharacter, plainLines } from '../../../core/base/text/user-text.ts';
import { readSql } from '../../../features/rules/keys/rule-sql.ts';
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { append, child, listOf, type NodeValue, put } from '../text/grow.ts';
import { type BlockNode, blockAt, blockNode, FORBIDDEN_KEY, type Node, textNode } from '../text/node.ts';
import { anyKey, COMMENT, SETTING, TUNING_KEYS } from './detect.ts';
import { listenerOf } from './environment.ts';

const SWITCH = /(?:[._]enable|allow_anonymous|bridge_mode|clean_start|verify_peer|fail_if_no_peer_cert)$/;

/** Of a key, and of the JSON in a value. Together they stay below the depth that a HOCON file may have. */
const MOST_LEVELS = 24;

interface Line {
  readonly at: Position;
  readonly value: string;
}
type Lines = Map<string, Line>;
type Place = (line: Line, root: BlockNode, key: string, report: Report) => void;

/** The tree, in the form of HOCON files. */
export function readKeyValue(text: string, file: string, report: Report): BlockNode {
  const lines: Lines = new Map();
  for (const [i, written] of plainLines(text).split('\n').entries()) {
    const row = asItLooks(written);
    if (COMMENT.test(row)) continue;
    const found = SETTING.exec(row);
    const at = { file, line: i + 1, column: found === null ? 1 : row.indexOf(found[1]) + 1 };
    if (found === null) {
      report.change(at, 'line', 'not carried over: key=value expected');
      continue;
    }
    const key = found[1];
    // Passwords are kept to the letter.
    const value = key.endsWith('password') ? (SETTING.exec(written) ?? found)[2] : found[2];
    const odd = oddCharacter(written);
    if (odd !== null && oddCharacter(value) === null) report.change(at, key, `has ${odd}; read as it looks`);
    else if (betweenQuotes(value) !== null && !key.endsWith('.sql'))
      report.change(at, key, 'the quotes are part of the value, as in NanoMQ');
    else if (/ #\s/.test(value) && !key.endsWith('.sql'))
      report.change(at, key, 'the text after # is part of the value, as in NanoMQ');
    if (value === '') continue;
    // NanoMQ ignores the case of a switch.
    const isSwitch = SWITCH.test(key);
    if (isSwitch && !/^(?:true|on|yes|false|off|no)$/i.test(value)) report.invalid(at, key, 'true or false expected');
    lines.set(key, { at, value: isSwitch ? String(isTrue(value)) : value });
  }
  renameAws(lines);
  const root = blockNode({ file, line: 1, column: 1 });
  const off = switchedOff(lines);
  for (const [key, line] of lines) {
    if (off.some((prefix) => key.startsWith(prefix))) continue;
    placeLine(key, line, root, report);
  }
  placeBridgeRules(lines, root);
  placeUsers(lines, root, report);
  placeRepub(lines, root, report);
  switchBridges(lines, root, report);
  return root;
}

/** Key prefixes of the sections that are not enabled. */
function switchedOff(lines: Lines): string[] {
  const parts = ['tls.', 'websocket.', 'http_server.', 'sqlite.', 'auth.http.', 'web.hook.', 'bridge.sqlite.'];
  const off = parts.filter((part) => !isTrue(lines.get(`${part}enable`)?.value));
  if (off.includes('tls.')) off.push('websocket.tls_url');
  return off;
}

function isTrue(value: string | undefined): boolean {
  return /^(?:true|on|yes)$/i.test(value ?? '');
}

/** Parses numbers and booleans; anything else stays a string. */
function typed(value: string): NodeValue {
  if (/^(?:true|false)$/.test(value)) return value === 'true';
  return /^(?:0|[1-9]\d{0,14})$/.test(value) ? Number(value) : value;
}

const to =
  (path: string, read: (value: string) => NodeValue = typed): Place =>
  ({ at, value }, root) =>
    put(root, path, read(value), at);
/** Keeps the rest of the key, under another prefix. */
const under =
  (old: string, prefix: string): Place =>
  ({ at, value }, root, key) =>
    put(root, key.replace(old, prefix), typed(value), at);
const needless: Place = ({ at }, _root, key, report) => report.cosmetic(at, key);
const lost =
  (what: string): Place =>
  ({ at }, _root, key, report) =>
    report.change(at, key, `not carried over: ${what}`);
const done: Place = () => {};
const address = (value: string): string => value.replace(/^[a-z+-]+:\/\//, '');
const kilobytes = (value: string): NodeValue => (/^\d+$/.test(value) ? `${value}KB` : value);
const multiplier = (value: string): NodeValue => (Number(value) > 100 ? Number(value) / 1000 : Number(value));

const REPUB_FIELD = /rule\.repub\.\d+\.(?:address|topic|proto_ver|clientid|keepalive|clean_start|username|password)/;
const REPUB_SQL = /rule\.repub\.event\.publish\.\d+\.sql/;

const PLACES: readonly (readonly [RegExp, Place])[] = [
  [/^url$/, placeUrl],
  [anyKey(TUNING_KEYS, /enable_ipc_internal/), needless],
  [/^(?:enable_acl_cache|acl_cache_.*|hook_ipc_url|cmd_ipc_url)$/, needless],
  [/^max_packet_size$/, to('mqtt.max_packet_size', kilobytes)],
  [/^msq_len$/, to('mqtt.max_mqueue_len')],
  [/^keepalive_backoff$/, to('mqtt.keepalive_multiplier', multiplier)],
  [/^allow_anonymous$/, to('auth.allow_anonymous')],
  [/^acl_enable$/, ({ at, value }, root) => put(root, 'auth.acl.enable', isTrue(value), at)],
  [/^acl_nomatch$/, to('auth.no_match')],
  [/^acl_deny_action$/, to('auth.deny_action')],
  [/^acl\.rule\.\d+$/, placeRule],
  [/^(?:tls|websocket|http_server|sqlite|auth\.http|web\.hook|bridge\.sqlite)\.enable$/, done],
  [/^tls\.url$/, to('listeners.ssl.bind', address)],
  [
    /^tls\.(?:key_password|keyfile|certfile|cacertfile|verify_peer|fail_if_no_peer_cert)$/,
    under('tls.', 'listeners.ssl.'),
  ],
  [/^websocket\.url$/, to('listeners.ws.bind', address)],
  [/^websocket\.tls_url$/, to('listeners.wss.bind', address)],
  [/^http_server\.parallel$/, to('http_server.limit_conn')],
  [/^http_server\.jwt\.private\.keyfile$/, needless],
  [/^(?:http_server|sqlite)\./, ({ at, value }, root, key) => put(root, key, typed(value), at)],
  [/^log\.to$/, ({ at, value }, root) => put(root, 'log.to', listOf(value.split(/[ \t]*,[ \t]*/), at), at)],
  [/^log\./, ({ at, value }, root, key) => put(root, key, typed(value), at)],
  [/^auth\.\d+\.(?:login|password)$|^auth_enable$/, done],
  [/^auth\.http\.\w+_req\.params$/, placeParams],
  [
    /^auth\.http\.\w+_req\.headers\./,
    ({ at, value }, root, key) => pair(root, key.replace('auth.http.', 'auth.http_auth.'), 'headers', value, at),
  ],
  [/^auth\.http\./, under('auth.http.', 'auth.http_auth.')],
  [
    /^web\.hook\.headers\./,
    ({ at, value }, root, key) => pair(root, key.replace('web.hook.', 'webhook.'), 'headers', value, at),
  ],
  [/^web\.hook\.body\.encoding_of_payload_field$/, to('webhook.body.encoding')],
  [/^web\.hook\.rule\./, placeHook],
  [/^web\.hook\.(?:url|pool_size)$/, under('web.hook.', 'webhook.')],
  [/^bridge\.mqtt\./, placeBridge],
  [/^bridge\.sqlite\./, under('bridge.sqlite.', 'bridges.mqtt.cache.')],
  [anyKey(REPUB_FIELD, REPUB_SQL, /rule_option(?:\.repub)?/), done],
  [/^rule/, lost('in this old form, rules that write to a database are not read; write them with tables and to_table')],
];

function placeLine(key: string, line: Line, root: BlockNode, report: Report): void {
  const place = PLACES.find(([pattern]) => pattern.test(key))?.[1];
  if (place === undefined) report.change(line.at, key, 'not carried over: unknown NanoMQ key');
  else if (key.includes(FORBIDDEN_KEY)) report.invalid(line.at, key, 'this name cannot be used');
  else if (key.split('.').length > MOST_LEVELS) report.invalid(line.at, key, `more than ${MOST_LEVELS} levels`);
  else place(line, root, key, report);
}

/** Name and password are on separate lines that share a number. */
function placeUsers(lines: Lines, root: BlockNode, report: Report): void {
  const enable = lines.get('auth_enable');
  if (enable !== undefined && !isTrue(enable.value)) {
    report.change(enable.at, 'auth_enable', 'is off, so no users are carried over; allow_anonymous alone decides');
    return;
  }
  for (const [key, { at, value }] of lines) {
    if (/^auth\.\d+\.password$/.test(key) && !lines.has(key.replace('password', 'login')))
      report.change(at, key, 'not carried over: it has no login');
    const number = /^auth\.(\d+)\.login$/.exec(key)?.[1];
    if (number === undefined) continue;
    const password = lines.get(`auth.${number}.password`);
    if (password === undefined) report.invalid(at, key, `auth.${number}.password is missing`);
    else if (value === FORBIDDEN_KEY) report.invalid(at, key, 'this name cannot be used');
    else
      child(child(root, 'auth', at), 'password', at).fields.set(value, {
        at,
        value: textNode(password.value, password.at),
      });
  }
}

/** The lines of a rule share a number. Of its connection only the address matters: rules publish in this gateway. */
function placeRepub(lines: Lines, root: BlockNode, report: Report): void {
  const numbers = new Map<string, Position>();
  for (const [key, { at }] of lines) {
    const number = /^rule\.repub\.(?:event\.publish\.)?(\d+)\./.exec(key)?.[1];
    if (number !== undefined && !numbers.has(number)) numbers.set(number, at);
  }
  const off = ['rule_option', 'rule_option.repub'].find((key) =>
    /^(?:off|disable|false|no)$/i.test(lines.get(key)?.value ?? ''),
  );
  const rules: Node[] = [];
  for (const [number, at] of numbers) {
    const name = `rule.repub.${number}`;
    const rule = off === undefined ? repubRule(lines, number, at) : `${off} turns it off`;
    if (typeof rule === 'string') report.change(at, name, `not carried over: ${rule}`);
    else rules.push(rule);
  }
  if (rules.length > 0) put(root, 'rules.repub.rules', listOf(rules, rules[0].at), rules[0].at);
}

/** One rule of rules.repub, or the reason why it cannot run here. */
function repubRule(lines: Lines, number: string, at: Position): BlockNode | string {
  const address = lines.get(`rule.repub.${number}.address`);
  const topic = lines.get(`rule.repub.${number}.topic`);
  const statement = lines.get(`rule.repub.event.publish.${number}.sql`);
  if (topic === undefined || statement === undefined) return 'it needs a topic and an SQL statement';
  const server = address === undefined ? null : parseBrokerUrl(address.value);
  if (typeof server === 'string') return server;
  if (server !== null && !(isLoopback(server.host) && listensOn(lines, server.port)))
    return 'another broker needs a bridge (bridges.mqtt) for the topic';
  const sql = (betweenQuotes(statement.value) ?? statement.value).trim();
  const parsed = readSql(sql);
  if (typeof parsed === 'string') return parsed;
  const rule = blockNode(at);
  if (address !== undefined) put(rule, 'server', address.value, address.at);
  put(rule, 'topic', topic.value, topic.at);
  put(rule, 'sql', sql, statement.at);
  return rule;
}

function listensOn(lines: Lines, port: number): boolean {
  const others = ['tls.url', 'websocket.url', 'websocket.tls_url'].map((key) => lines.get(key)?.value ?? '');
  return [lines.get('url')?.value ?? ':1883', ...others].some((url) => `${url}/`.includes(`:${port}/`));
}

/** A bridge runs with bridge_mode = true only. */
function switchBridges(lines: Lines, root: BlockNode, report: Report): void {
  for (const [name, { at, value }] of blockAt(root, 'bridges', 'mqtt')?.fields ?? []) {
    const mode = lines.get(`bridge.mqtt.${name}.bridge_mode`);
    if (isTrue(mode?.value) || value.kind !== 'block' || (name === 'cache' && !value.fields.has('server'))) continue;
    put(value, 'enable', false, mode?.at ?? at);
    report.change(
      mode?.at ?? at,
      `bridge.mqtt.${name}`,
      'does not run without bridge_mode=true: written with enable = false',
    );
  }
}

function placeUrl({ at, value }: Line, root: BlockNode, key: string, report: Report): void {
  const listener = listenerOf(value);
  if (listener?.kind === 'tcp') put(root, 'listeners.tcp.bind', listener.bind, at);
  else report.invalid(at, key, 'nmq-tcp://host:port expected');
}

/** `headers.a.b = c`: the name is everything after `headers.`. */
function pair(root: BlockNode, path: string, block: string, value: string, at: Position): void {
  const cut = path.indexOf(`.${block}.`) + block.length + 1;
  let inner = root;
  for (const name of path.slice(0, cut).split('.')) inner = child(inner, name, at);
  inner.fields.set(path.slice(cut + 1), { at, value: textNode(value, at) });
}

/** `clientid=%c,username=%u` */
function placeParams({ at, value }: Line, root: BlockNode, key: string): void {
  for (const part of value.split(',')) {
    const cut = part.indexOf('=');
    if (cut > 0)
      put(
        root,
        `${key.replace('auth.http.', 'auth.http_auth.')}.${part.slice(0, cut).trim()}`,
        part.slice(cut + 1).trim(),
        at,
      );
  }
}

// ---- JSON in values

/** Null for invalid JSON. */
function jsonNode(text: string, at: Position): Node | null {
  try {
    return fromJson(JSON.parse(text) as unknown, at);
  } catch {
    return null;
  }
}

function fromJson(value: unknown, at: Position, depth = 0): Node {
  if (depth > MOST_LEVELS) throw new RangeError('too deep');
  if (Array.isArray(value)) return { kind: 'list', items: value.map((item) => fromJson(item, at, depth + 1)), at };
  if (typeof value === 'object' && value !== null) {
    const block = blockNode(at);
    for (const [key, inner] of Object.entries(value))
      block.fields.set(key, { at, value: fromJson(inner, at, depth + 1) });
    return block;
  }
  const plain = typeof value === 'number' || typeof value === 'boolean' || value === null ? value : String(value);
  return { kind: 'scalar', value: plain, text: String(plain), quoted: typeof value === 'string', at };
}

function placeRule({ at, value }: Line, root: BlockNode, key: string, report: Report): void {
  const rule = jsonNode(value, at);
  if (rule?.kind === 'block') append(child(child(root, 'auth', at), 'acl', at), 'rules', rule, at);
  else report.invalid(at, key, 'a rule in JSON expected');
}

function placeHook({ at, value }: Line, root: BlockNode, key: string, report: Report): void {
  const hook = jsonNode(value, at);
  const action = hook?.kind === 'block' ? hook.fields.get('action')?.value : undefined;
  if (hook?.kind !== 'block' || action === undefined) {
    report.invalid(at, key, 'a rule in JSON with an action expected');
    return;
  }
  const event = blockNode(at);
  event.fields.set('event', { at, value: action });
  const topic = hook.fields.get('topic');
  if (topic !== undefined) event.fields.set('topic', topic);
  append(child(root, 'webhook', at), 'events', event, at);
}

// ---- bridges

const BRIDGE_NEEDLESS = /^(?:quic_.*|parallel)$/;
const BRIDGE_RULE = /^bridge\.mqtt\.([^.]{1,200})\.(forwards|subscription)\.(\d+)\.(\w+)$/;
const BRIDGE_SECONDS = /^(?:keepalive|backoff_max)$/;

/** The lines of aws.bridge.mqtt.NAME become those of an ordinary bridge with the preset aws-iot. */
function renameAws(lines: Lines): void {
  const given = new Map(lines);
  for (const [key, line] of given) {
    const [, name, item] = /^aws\.bridge\.mqtt\.([^.]{1,190})\.(.+)$/.exec(key) ?? [];
    if (name === undefined) continue;
    lines.delete(key);
    const bridge = `bridge.mqtt.${given.has(`bridge.mqtt.${name}.address`) ? 'aws-' : ''}${name}`;
    if (item === 'host') {
      const port = given.get(`aws.bridge.mqtt.${name}.port`)?.value ?? '8883';
      lines.set(`${bridge}.address`, { at: line.at, value: `tls+mqtt-tcp://${line.value}:${port}` });
      lines.set(`${bridge}.preset`, { at: line.at, value: 'aws-iot' });
    } else if (item !== 'port') lines.set(`${bridge}.${item}`, line);
  }
}

function placeBridge(line: Line, root: BlockNode, key: string, report: Report): void {
  const found = /^bridge\.mqtt\.([^.]{1,200})\.(.+)$/.exec(key);
  if (found === null) {
    report.change(line.at, key, 'not carried over: name the bridge, as in bridge.mqtt.NAME.address');
    return;
  }
  const [, name, item] = found;
  const { at, value } = line;
  const bridge = child(child(child(root, 'bridges', at), 'mqtt', at), name, at);
  if (item === 'bridge_mode' || BRIDGE_RULE.test(key)) return;
  if (BRIDGE_NEEDLESS.test(item)) report.cosmetic(at, key);
  else if (item === 'address') put(bridge, 'server', value, at);
  else if (item === 'forwards') for (const filter of value.split(',')) append(bridge, item, filter.trim(), at);
  else if (BRIDGE_SECONDS.test(item) && /^\d+$/.test(value)) put(bridge, item, `${value}s`, at);
  else if (item.endsWith('.user_property')) {
    const node = jsonNode(value, at);
    if (node?.kind === 'block') put(bridge, bridgePath(item), node, at);
    else report.invalid(at, key, 'names and values in JSON expected');
  } else put(bridge, bridgePath(item), typed(value), at);
}

function bridgePath(item: string): string {
  return item
    .replace(/^tls\./, 'ssl.')
    .replace(/^connect\.properties\./, 'conn_properties.')
    .replace(/^subscription\.properties\./, 'sub_properties.');
}

function textAsNode(value: string, at: Position): Node {
  const number = typed(value);
  return typeof number === 'object'
    ? number
    : { kind: 'scalar', value: number, text: value, quoted: typeof number === 'string', at };
}

/** Lines with the same number form one rule. Rules are sorted by number; gaps are allowed. */
function placeBridgeRules(lines: Lines, root: BlockNode): void {
  const fields = [...lines].flatMap(([key, line]) => {
    const found = key.includes(FORBIDDEN_KEY) ? null : BRIDGE_RULE.exec(key);
    return found === null ? [] : [{ ...line, name: found[1], list: found[2], number: Number(found[3]), key: found[4] }];
  });
  const rules = new Map<string, BlockNode>();
  for (const { at, value, name, list, number, key } of fields.sort((a, b) => a.number - b.number)) {
    const id = `${name}.${list}.${number}`;
    const rule = rules.get(id) ?? blockNode(at);
    if (!rules.has(id)) append(child(child(child(root, 'bridges', at), 'mqtt', at), name, at), list, rule, at);
    rules.set(id, rule);
    rule.fields.set(key, { at, value: textAsNode(value, at) });
  }
}
