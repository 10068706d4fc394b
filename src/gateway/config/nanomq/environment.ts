// Applies NanoMQ's environment variables (NANOMQ_*) to a tree. Applied before our own overrides. They count only with
// --nanomq-defaults, because a machine may still run NanoMQ beside this gateway. Sources: NanoMQ's documentation of its
// Docker image.
import type { Sink } from '../sink.ts';
import { listOf } from '../text/grow.ts';
import { type BlockNode, type Node, nodeAt, textNode, withNode } from '../text/node.ts';

export type Variables = Readonly<Record<string, string | undefined>>;

const PREFIX = 'NANOMQ_';
const LISTENER_URL = /^([a-z+-]+):\/\/(.+)$/;
const LISTENER_KINDS: ReadonlyMap<string, string> = new Map([
  ['nmq-tcp', 'tcp'],
  ['broker+tcp', 'tcp'],
  ['mqtt-tcp', 'tcp'],
  ['tcp', 'tcp'],
  ['tls+nmq-tcp', 'ssl'],
  ['nmq-ws', 'ws'],
  ['nmq-wss', 'wss'],
]);

export const LISTENER_URLS = 'nmq-tcp://, tls+nmq-tcp://, nmq-ws:// or nmq-wss:// with host:port';

/** The kind of listener and its `bind` for one of NanoMQ's listener URLs; null for any other text. */
export function listenerOf(url: string): { readonly kind: string; readonly bind: string } | null {
  const [, scheme = '', address = ''] = LISTENER_URL.exec(url) ?? [];
  const kind = LISTENER_KINDS.get(scheme);
  // NanoMQ takes a missing host for every address.
  return kind === undefined ? null : { kind, bind: address.startsWith(':') ? `0.0.0.0${address}` : address };
}

/** Variables that hold a listener URL. */
const URLS: ReadonlySet<string> = new Set(['BROKER_URL', 'TLS_URL', 'WEBSOCKET_URL', 'WEBSOCKET_TLS_URL']);

const KEYS: ReadonlyMap<string, string> = new Map([
  ['TCP_ENABLE', 'listeners.tcp.enable'],
  ['WEBSOCKET_ENABLE', 'listeners.ws.enable'],
  ['WEBSOCKET_TLS_ENABLE', 'listeners.wss.enable'],
  ['TLS_ENABLE', 'listeners.ssl.enable'],
  ['TLS_CA_CERT_PATH', 'listeners.ssl.cacertfile'],
  ['TLS_CERT_PATH', 'listeners.ssl.certfile'],
  ['TLS_KEY_PATH', 'listeners.ssl.keyfile'],
  ['TLS_KEY_PASSWORD', 'listeners.ssl.key_password'],
  ['TLS_VERIFY_PEER', 'listeners.ssl.verify_peer'],
  ['TLS_FAIL_IF_NO_PEER_CERT', 'listeners.ssl.fail_if_no_peer_cert'],
  ['MAX_PACKET_SIZE', 'mqtt.max_packet_size'],
  ['MSQ_LEN', 'mqtt.max_mqueue_len'],
  ['ALLOW_ANONYMOUS', 'auth.allow_anonymous'],
  ['HTTP_SERVER_ENABLE', 'http_server.enable'],
  ['HTTP_SERVER_PORT', 'http_server.port'],
  ['HTTP_SERVER_USERNAME', 'http_server.username'],
  ['HTTP_SERVER_PASSWORD', 'http_server.password'],
  ['HTTP_SERVER_AUTH_TYPE', 'http_server.auth_type'],
  ['HTTP_SERVER_JWT_PUBLIC_KEYFILE', 'http_server.jwt.public.keyfile'],
  ['LOG_LEVEL', 'log.level'],
  ['LOG_TO', 'log.to'],
  ['LOG_DIR', 'log.dir'],
  ['LOG_FILE', 'log.file'],
  ['LOG_ROTATION_SIZE', 'log.rotation.size'],
  ['LOG_ROTATION_COUNT', 'log.rotation.count'],
]);

/** Blocks that their mere presence would turn on here, whereas NanoMQ waits for the variable that enables them. */
const OFF_BY_DEFAULT: readonly (readonly [variables: string, block: string])[] = [
  ['TLS_', 'listeners.ssl'],
  ['HTTP_SERVER_', 'http_server'],
];

/** The configuration file that NANOMQ_CONF_PATH names, if any. */
export function nanomqFile(env: Variables): string | undefined {
  return env[`${PREFIX}CONF_PATH`] || undefined;
}

/** The tree with the variables applied, or unchanged and with a warning if `take` is false. */
export function applyNanomqEnvironment(given: BlockNode, env: Variables, take: boolean, sink: Sink): BlockNode {
  const names = Object.keys(env)
    .filter((name) => name.startsWith(PREFIX) && env[name])
    .map((name) => name.slice(PREFIX.length))
    .sort();
  const place = (name: string) => ({ file: `environment ${PREFIX}${name}`, line: 0, column: 0 });
  if (!take) {
    const known = names.find((name) => KEYS.has(name) || URLS.has(name) || name === 'CONF_PATH');
    if (known !== undefined) sink.warn(place(known), 'defaults', 'NANOMQ_* is read only with --nanomq-defaults');
    return given;
  }
  let tree = given;
  const set = (path: string, value: Node): void => {
    // Without a listeners block NanoMQ listens on TCP, whichever listeners are added.
    if (path.startsWith('listeners.') && !tree.fields.has('listeners'))
      tree = withNode(tree, ['listeners', 'tcp', 'bind'], textNode('0.0.0.0:1883', value.at));
    const written = nodeAt(given, path.split('.'));
    if (written?.kind === 'scalar' && value.kind === 'scalar' && written.text !== value.text)
      sink.warn(value.at, path, `replaces the value in ${written.at.file}, which NanoMQ would keep`);
    tree = withNode(tree, path.split('.'), value);
  };
  for (const [variables, block] of OFF_BY_DEFAULT) {
    const first = names.find((name) => name.startsWith(variables));
    if (first !== undefined && nodeAt(given, block.split('.')) === undefined)
      set(`${block}.enable`, textNode('no', place(first)));
  }
  for (const name of names) {
    const at = place(name);
    const value = env[PREFIX + name] ?? '';
    const key = KEYS.get(name);
    if (key === 'log.to') set(key, listOf(value.split(/\s*[|,]\s*/), at));
    else if (key !== undefined) set(key, textNode(value, at));
    else if (URLS.has(name)) {
      const listener = listenerOf(value);
      if (listener === null) sink.problem(at, 'listeners', `${LISTENER_URLS} expected`);
      else set(`listeners.${listener.kind}.bind`, textNode(listener.bind, at));
    } else if (name !== 'CONF_PATH') sink.warn(at, 'defaults', 'this variable has no effect');
  }
  return tree;
}
