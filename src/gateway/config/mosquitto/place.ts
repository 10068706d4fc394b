// Converts the listeners of a mosquitto.conf, with their addresses and TLS settings. Authentication is in security.ts.
// Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.
import { isIP } from 'node:net';
import { PSK_CIPHERS, SERVER_CIPHERS } from '../../../core/base/net/ciphers.ts';
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { child, listOf, put } from '../text/grow.ts';
import { type BlockNode, blockNode } from '../text/node.ts';
import type { ConversionDraft, ListenerDraft, Settings } from './draft.ts';
import { carry, type Line, tell } from './lines.ts';

/** A listener being built. */
export interface PlacedListener {
  readonly draft: ListenerDraft;
  readonly block: BlockNode;
  readonly tls: boolean;
  /**
   * An undeclared listener, on localhost ('local') or every address ('default'); allows anonymous clients by default.
   */
  readonly implicit: 'local' | 'default' | null;
}

/** Settings that open port 1883 if they precede the first `listener`, each with the value that does not. */
const OPENING: ReadonlyMap<string, string | null> = new Map<string, string | null>([
  ['port', null],
  ['bind_address', null],
  ['bind_interface', null],
  ['cafile', null],
  ['capath', null],
  ['certfile', null],
  ['keyfile', null],
  ['ciphers', null],
  ['ciphers_tls1.3', null],
  ['crlfile', null],
  ['psk_hint', null],
  ['socket_domain', null],
  ['require_certificate', 'false'],
  ['use_identity_as_username', 'false'],
  ['use_subject_as_username', 'false'],
  ['use_username_as_clientid', 'false'],
  ['protocol', 'mqtt'],
  ['max_qos', '2'],
]);
const OPENING_SECURITY = ['password_file', 'psk_file', 'allow_zero_length_clientid'];

const NO_LISTENER =
  'there is none, so mosquitto listens on 127.0.0.1 and ::1; localhost includes ::1 only if /etc/hosts lists it. ' +
  'For clients that dial ::1, add a listener with bind = "[::1]:1883"';

/** Whether the settings before the first `listener` open the default listener. */
function opensFirst(draft: ConversionDraft): boolean {
  const { settings, security } = draft.first;
  for (const [key, harmless] of OPENING) {
    const value = settings.text(key);
    if (value !== null && value !== harmless && !(harmless === 'false' && value === '0')) return true;
  }
  const connections = settings.number('max_connections');
  if (connections !== null && connections >= 0) return true;
  return (
    draft.perListener && (OPENING_SECURITY.some((key) => security.settings.has(key)) || security.plugins.length > 0)
  );
}

/** Every listener mosquitto would open, in its order. */
export function placeListeners(draft: ConversionDraft, root: BlockNode, report: Report): PlacedListener[] {
  const { first, listeners } = draft;
  const own = opensFirst(draft);
  const all: PlacedListener[] = [];
  const names = new Set<string>();
  const add = (listener: ListenerDraft, implicit: PlacedListener['implicit']): void => {
    const placed = placeOne(listener, implicit, root, names, report);
    if (placed !== null) all.push(placed);
  };
  for (const listener of listeners) add(listener, null);
  if (own) add(firstListener(first), listeners.length === 0 && !isNamed(first) ? 'default' : null);
  else if (listeners.length === 0) {
    add(first, 'local');
    report.change(draft.at, 'listener', NO_LISTENER);
  }
  if (own && !isNamed(first)) tellFirst(first, listeners.length, report);
  if (!own && listeners.length > 0) tellUnused(first, report);
  return all;
}

function isNamed({ settings }: ListenerDraft): boolean {
  return settings.has('port') || settings.has('bind_address');
}

function firstListener(first: ListenerDraft): ListenerDraft {
  const { settings } = first;
  return { ...first, port: settings.number('port') ?? 1883, host: settings.text('bind_address') };
}

function tellFirst({ settings, security, at }: ListenerDraft, others: number, report: Report): void {
  const keys = [...settings.keys(), ...security.settings.keys()].filter((key) => key !== 'port');
  const line = settings.line(keys[0] ?? '') ?? security.settings.line(keys[0] ?? '');
  const more = others > 0 ? ', beside the listeners below it' : '';
  const message = `comes before any listener, so mosquitto opens port 1883 on every address${more}; so does Tidegate`;
  report.change(line?.at ?? at, line?.key ?? 'listener', message);
}

/** Reports the settings of a listener that mosquitto does not open. */
function tellUnused({ settings }: ListenerDraft, report: Report): void {
  // That one has a single value for all listeners here.
  for (const key of settings.keys())
    if (key !== 'max_topic_alias')
      tell(settings.line(key), report, 'not carried over: it belongs to the default listener, which is not open');
}

// ---- one listener

function placeOne(
  draft: ListenerDraft,
  implicit: PlacedListener['implicit'],
  root: BlockNode,
  names: Set<string>,
  report: Report,
): PlacedListener | null {
  const { settings, at, port, host } = draft;
  const isUnix = port === 0;
  const protocol = settings.text('protocol')?.split(/[ \t]/)[0] ?? 'mqtt';
  const protocolAt = settings.line('protocol')?.at ?? at;
  if (protocol === 'http_api') {
    report.change(protocolAt, 'protocol', 'not carried over: http_api; the REST API is http_server here');
    return null;
  }
  if (protocol !== 'mqtt' && protocol !== 'websockets') {
    report.invalid(protocolAt, 'protocol', 'mqtt or websockets expected');
    return null;
  }
  const block = blockNode(at);
  const isWs = protocol === 'websockets' && !isUnix;
  const tls = placeTls(draft, block, isUnix, report);
  const kind = isUnix ? 'unix' : isWs ? (tls ? 'wss' : 'ws') : tls ? 'ssl' : 'tcp';
  if (isUnix) put(block, 'path', host ?? '', at);
  else placeAddress(draft, implicit, block, report);
  if (isWs) placeWebSocket(draft, block, at, report);
  placeLimits(settings, block, report);
  placeProxy(settings, block, tls, report);
  const name = freeName(isUnix ? 'unix' : `port${port}`, names);
  child(child(root, 'listeners', at), kind, at).fields.set(name, { at, value: block });
  return { draft, block, tls, implicit };
}

function freeName(wanted: string, names: Set<string>): string {
  let name = wanted;
  for (let i = 2; names.has(name); i++) name = `${wanted}-${i}`;
  names.add(name);
  return name;
}

/** No address means both families; mosquitto's IPv6 sockets do not accept IPv4. */
function placeAddress(
  { settings, at, port, host }: ListenerDraft,
  implicit: PlacedListener['implicit'],
  block: BlockNode,
  report: Report,
): void {
  const domain = settings.text('socket_domain')?.split(/[ \t]/)[0] ?? null;
  const domainAt = settings.line('socket_domain')?.at ?? at;
  if (domain !== null && domain !== 'ipv4' && domain !== 'ipv6')
    report.invalid(domainAt, 'socket_domain', 'ipv4 or ipv6 expected');
  let address = host ?? '*';
  if (implicit === 'local') address = 'localhost';
  else if (host === null && domain === 'ipv4') address = '0.0.0.0';
  else if (host === null && domain === 'ipv6') address = '::';
  const isV6 = isIP(address) === 6;
  put(block, 'bind', `${isV6 ? `[${address}]` : address}:${port}`, at);
  if (address === '::') put(block, 'ipv6_only', true, domainAt);
}

/** Without websockets_origin, mosquitto accepts any origin. It has no wildcard for that. */
const ANY_ORIGIN = '*';

function placeWebSocket({ origins }: ListenerDraft, block: BlockNode, at: Position, report: Report): void {
  put(block, 'path', 'any', at);
  for (const line of origins)
    if (line.value === ANY_ORIGIN) report.invalid(line.at, line.key, 'a host or an origin expected');
  const named = origins.map((line) => line.value.toLowerCase());
  const place = origins[0]?.at ?? at;
  put(block, 'origins', listOf(named.length === 0 ? [ANY_ORIGIN] : named, place), place);
}

function placeLimits(settings: Settings, block: BlockNode, report: Report): void {
  for (const key of ['max_connections', 'max_qos'])
    carry(settings.line(key), block, key, Math.max(0, settings.number(key) ?? 0));
  const mount = settings.line('mount_point');
  carry(mount, block, 'mount_point');
  tell(mount, report, 'is removed from the topics that clients receive; mosquitto leaves it on before 2.0.12');
  if (/%[cu]/.test(mount?.value ?? '')) tell(mount, report, '%c and %u are substituted here but literal in mosquitto');
  carry(settings.when('use_username_as_clientid', true), block, 'use_username_as_clientid', true);
}

/**
 * mosquitto 2.1: on listeners without TLS, the version 2 PROXY header describes the client's certificate. As with TLS,
 * asking for the identity requires a certificate even without require_certificate.
 */
function placeProxy(settings: Settings, block: BlockNode, tls: boolean, report: Report): void {
  const line = settings.line('enable_proxy_protocol');
  if (line === undefined) return;
  put(block, 'proxy_protocol', true, line.at);
  if (settings.number('enable_proxy_protocol') !== 2 || tls) return;
  const required = settings.when('require_certificate', true);
  const identity = settings.when('use_identity_as_username', true);
  const asked = identity ?? required;
  if (asked === undefined) return;
  put(block, 'proxy_protocol_certificate', identity === undefined ? 'required' : 'username', asked.at);
  // Anybody who may send the header can claim any certificate.
  put(block, 'proxy_protocol_from', listOf(['127.0.0.0/8', '::1'], asked.at), asked.at);
  report.change(line.at, line.key, 'only a proxy on this machine is trusted; add yours to proxy_protocol_from');
  report.change(
    asked.at,
    asked.key,
    'mosquitto 2.1 takes the certificate from the PROXY header, as here; ' +
      '2.0 ignores the option on a listener without TLS and accepts every client',
  );
}

// ---- TLS

/** Options that have no effect unless the listener has a certificate. */
const TLS_ONLY = [
  'cafile',
  'capath',
  'ciphers',
  'ciphers_tls1.3',
  'crlfile',
  'require_certificate',
  'tls_version',
  'use_identity_as_username',
  'use_subject_as_username',
];

/** Returns whether the listener uses TLS. */
function placeTls({ settings }: ListenerDraft, block: BlockNode, isUnix: boolean, report: Report): boolean {
  const cert = settings.line('certfile');
  const key = settings.line('keyfile');
  const psk = settings.line('psk_hint');
  if (psk !== undefined && /^websockets/.test(settings.text('protocol') ?? ''))
    report.invalid(psk.at, psk.key, 'mosquitto opens no WebSocket listener with keys');
  if (psk !== undefined && !isUnix) {
    placePsk(settings, block, psk, report);
    return true;
  }
  if (cert === undefined || key === undefined || isUnix) {
    const half = cert ?? key;
    if (half !== undefined) {
      const message = 'certfile and keyfile must be set together: with one of them mosquitto 2.0 speaks clear text';
      report.refuse(half.at, half.key, `${message}, and 2.1 does not start`);
    }
    tellClear(settings, report);
    return false;
  }
  put(block, 'certfile', cert.value, cert.at);
  put(block, 'keyfile', key.value, key.at);
  const authorities = settings.line('cafile') ?? settings.line('capath');
  carry(authorities, block, 'cacertfile');
  const untrusted = 'not carried over: cafile is set; authorities found only in this folder are not trusted';
  if (settings.has('cafile')) tell(settings.line('capath'), report, untrusted);
  carry(settings.line('crlfile'), block, 'crlfile');
  placeIdentity(settings, block, authorities !== undefined, report);
  placeCiphers(settings, block);
  placeVersion(settings.line('tls_version'), 'min_version', block, report);
  return true;
}

/** TLS with pre-shared keys; security.ts adds the key file. */
function placePsk(settings: Settings, block: BlockNode, hint: Line, report: Report): void {
  put(block, 'psk_hint', hint.value, hint.at);
  for (const key of [
    'certfile',
    'keyfile',
    'cafile',
    'capath',
    'crlfile',
    'require_certificate',
    'use_subject_as_username',
  ]) {
    const line = settings.line(key);
    if (line === undefined || settings.flag(key) === false) continue;
    if (/^(cert|key)file$/.test(key)) report.invalid(line.at, line.key, 'cannot be combined with psk_hint');
    else report.change(line.at, line.key, 'not carried over: with psk_hint clients have keys, no certificates');
  }
  carry(settings.when('use_identity_as_username', true), block, 'use_identity_as_username', true);
  placeCiphers(settings, block);
  placeVersion(settings.line('tls_version'), 'min_version', block, report);
}

function tellClear(settings: Settings, report: Report): void {
  const byProxy = settings.number('enable_proxy_protocol') === 2;
  const message = 'not carried over: without certfile and keyfile it has no effect in mosquitto 2.0 either';
  for (const key of TLS_ONLY) {
    if (byProxy && (key === 'require_certificate' || key === 'use_identity_as_username')) continue;
    tell(/^(require|use)_/.test(key) ? settings.when(key, true) : settings.line(key), report, message);
  }
}

function placeIdentity(settings: Settings, block: BlockNode, hasAuthorities: boolean, report: Report): void {
  const required = settings.when('require_certificate', true);
  if (hasAuthorities) {
    put(block, 'verify_peer', required !== undefined, (required ?? block).at);
    carry(required, block, 'fail_if_no_peer_cert', true);
  } else {
    carry(required, block, 'enable', false);
    const untrusted = 'without cafile or capath no certificate is trusted and nobody can connect';
    tell(required, report, `${untrusted}: the listener is written with enable = false`);
  }
  // If both are set, the common name wins.
  const key = ['use_identity_as_username', 'use_subject_as_username'].find((name) => settings.flag(name) === true);
  if (key === undefined) return;
  carry(settings.line(key), block, key, true);
  const message = 'without require_certificate no client is asked for a certificate, so no client can connect';
  if (required === undefined) tell(settings.line(key), report, `${message}: as in mosquitto`);
}

/** Joins both kinds of cipher in one list. Without any suite for TLS 1.2, Node would turn that version off. */
export function placeCiphers(settings: Settings, block: BlockNode, key = 'ciphers', to = key): void {
  const lines = [`${key}_tls1.3`, key].flatMap((one) => settings.line(one) ?? []);
  if (lines.length === 0) return;
  const defaults = settings.has('psk_hint') || settings.has('bridge_psk') ? PSK_CIPHERS : SERVER_CIPHERS;
  const older = settings.has(key) ? [] : defaults.split(':').filter((suite) => !suite.startsWith('TLS_'));
  put(block, to, [...lines.map((line) => line.value), ...older].join(':'), lines[0].at);
}

/** The minimum TLS version of a listener or bridge. */
export function placeVersion(line: Line | undefined, path: string, block: BlockNode, report: Report): void {
  if (line === undefined) return;
  const version = line.value.toLowerCase();
  if (version === 'tlsv1.3') put(block, path, 'tlsv1.3', line.at);
  else if (version === 'tlsv1.1' || version === 'tlsv1')
    report.change(line.at, line.key, `${line.value} is not supported: peers need TLS 1.2`);
  else if (version !== 'tlsv1.2') report.invalid(line.at, line.key, 'tlsv1.3, tlsv1.2 or tlsv1.1 expected');
}
