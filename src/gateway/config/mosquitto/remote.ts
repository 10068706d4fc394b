// Converts the bridges of a mosquitto.conf to bridges.mqtt. TLS is preserved, and the same session is used on every
// start. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.

import { isIP } from 'node:net';
import { urlHost } from '../../../core/base/net/url.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Report } from '../report.ts';
import { child, listOf, put } from '../text/grow.ts';
import { type BlockNode, blockNode, FORBIDDEN_KEY, MAX_KEY } from '../text/node.ts';
import { INFLIGHT, QUEUED } from './broker.ts';
import type { BridgeDraft, ConversionDraft, Settings } from './draft.ts';
import { carry, tell, words } from './lines.ts';
import { placeCiphers, placeVersion } from './place.ts';
import { placeTopics, speaksFive, startsClean } from './topics.ts';

/** mosquitto exempts its own bridges from the ACL file. */
const NEEDS_RIGHTS =
  'incoming messages need rights: add "user mqtt_bridge" and "topic write #" to the acl_file, and their $ topics';

export function placeBridges(draft: ConversionDraft, root: BlockNode, hostname: string, report: Report): void {
  for (const bridge of draft.bridges) {
    if (bridge.name === FORBIDDEN_KEY || bridge.name.length > MAX_KEY) {
      report.invalid(bridge.at, 'connection', 'this name cannot be used');
      continue;
    }
    const block = child(child(child(root, 'bridges', bridge.at), 'mqtt', bridge.at), bridge.name, bridge.at);
    placeServers(bridge, block, report);
    placeClient(bridge, block, hostname, report);
    placeSession(bridge, block, draft.global, report);
    placeTopics(bridge, block, draft.global, report);
    placeQueue(bridge, block, draft.global, report);
    placeNotices(bridge, block);
    placeStart(bridge.settings, report);
    const auth = root.fields.get('auth')?.value;
    const { global } = draft;
    tell(global.when('check_retain_source', true), report, `mosquitto may withhold what ${bridge.name} retains`);
    if (block.fields.has('notifications') && !bridge.settings.has('notification_topic'))
      tell(global.when('retain_available', false), report, `the state of ${bridge.name} below $SYS is still retained`);
    if (!block.fields.has('subscription')) continue;
    if (auth?.kind === 'block' && auth.fields.has('acl_file')) report.change(bridge.at, 'connection', NEEDS_RIGHTS);
    const instead = `of ${bridge.name}; mosquitto reconnects the bridge`;
    tell(global.when('retain_available', false), report, `RETAIN is cleared in incoming messages ${instead}`);
    tell(global.line('max_packet_size'), report, `drops larger incoming messages ${instead}`);
  }
}

// ---- where to, and how

const TLS_KEYS = ['bridge_cafile', 'bridge_capath', 'bridge_certfile', 'bridge_keyfile', 'bridge_tls_use_os_certs'];

function placeServers({ settings, at, name }: BridgeDraft, block: BlockNode, report: Report): void {
  const line = settings.line('address');
  const psk = settings.has('bridge_psk') || settings.has('bridge_identity');
  const tls = psk || TLS_KEYS.some((key) => settings.has(key) && settings.flag(key) !== false);
  const scheme = tls ? 'tls+mqtt-tcp' : 'mqtt-tcp';
  const urls: string[] = [];
  for (const address of addressesIn(line?.value ?? '')) {
    const found = /^(.*?)(?::(\d{1,5}))?$/.exec(address);
    const host = found?.[1] ?? address;
    if (tls && !psk && isIP(host) !== 0 && settings.flag('bridge_insecure') !== true)
      tell(line, report, `the certificate must have ${host} in subjectAltName; mosquitto also takes its common name`);
    urls.push(`${scheme}://${urlHost(host)}:${found?.[2] ?? '1883'}`);
  }
  if (line === undefined || urls.length === 0) {
    report.invalid(at, 'connection', `${name} has no address`);
    return;
  }
  put(block, 'server', urls[0], line.at);
  if (urls.length > 1) {
    put(block, 'hybrid_bridging', true, line.at);
    put(block, 'hybrid_servers', listOf(urls.slice(1), line.at), line.at);
    tell(line, report, 'does not go back to the first one while another works, but tries it first after a loss');
  }
  if (tls && !placePsk(settings, block, report)) placeTls(settings, block, report);
}

/** mosquitto splits at blanks and reads a port up to its last digit, so users get away with commas in between. */
function addressesIn(value: string): string[] {
  const all = words(value);
  const comment = all.findIndex((word) => word.startsWith('#'));
  return all.slice(0, comment < 0 ? undefined : comment).flatMap((word) => word.match(/[^,;]+/g) ?? []);
}

/** TLS with a pre-shared key; mosquitto requires both key and identity, and no certificates. */
function placePsk(settings: Settings, block: BlockNode, report: Report): boolean {
  const psk = settings.line('bridge_psk');
  const identity = settings.line('bridge_identity');
  const line = psk ?? identity;
  if (line === undefined) return false;
  const other = TLS_KEYS.find((key) => settings.has(key) && settings.flag(key) !== false);
  if (psk === undefined || identity === undefined)
    report.invalid(line.at, line.key, 'bridge_psk and bridge_identity must be set together');
  else if (other !== undefined) report.invalid(line.at, line.key, `cannot be combined with ${other}`);
  else if (!/^(?:[0-9a-f]{2}){1,256}$/i.test(psk.value)) report.invalid(psk.at, psk.key, PHRASES.hexKey);
  else {
    put(block, 'ssl.psk', psk.value, psk.at);
    put(block, 'ssl.psk_identity', identity.value, identity.at);
    placeVersion(settings.line('bridge_tls_version'), 'ssl.min_version', block, report);
  }
  return true;
}

function placeTls(settings: Settings, block: BlockNode, report: Report): void {
  const authorities = settings.line('bridge_cafile') ?? settings.line('bridge_capath');
  carry(authorities, block, 'ssl.cacertfile');
  if (authorities === undefined) {
    const line = TLS_KEYS.flatMap((key) => settings.line(key) ?? [])[0];
    carry(line, block, 'ssl.enable', true);
    if (!settings.has('bridge_tls_use_os_certs'))
      tell(line, report, 'TLS with the system CA certificates; with this alone mosquitto 2.0 speaks clear text');
  } else if (settings.has('bridge_cafile'))
    tell(settings.line('bridge_capath'), report, 'not carried over: only the authorities of bridge_cafile are trusted');
  carry(settings.line('bridge_certfile'), block, 'ssl.certfile');
  carry(settings.line('bridge_keyfile'), block, 'ssl.keyfile');
  placeCiphers(settings, block, 'bridge_ciphers', 'ssl.ciphers');
  const alpn = settings.line('bridge_alpn');
  if (alpn !== undefined) put(block, 'ssl.alpn', listOf([alpn.value], alpn.at), alpn.at);
  carry(settings.when('bridge_insecure', true), block, 'ssl.verify_name', false);
  placeVersion(settings.line('bridge_tls_version'), 'ssl.min_version', block, report);
}

// ---- who it is there

const VERSIONS: ReadonlyMap<string, number> = new Map([
  ['mqttv31', 3],
  ['mqttv311', 4],
  ['mqttv50', 5],
]);

function placeClient({ settings, at, name }: BridgeDraft, block: BlockNode, hostname: string, report: Report): void {
  const version = settings.line('bridge_protocol_version');
  // mosquitto's default, which ours is not.
  if (version === undefined) put(block, 'proto_ver', 4, at);
  else {
    const number = VERSIONS.get(words(version.value)[0]);
    if (number === undefined) report.invalid(version.at, version.key, 'mqttv31, mqttv311 or mqttv50 expected');
    else put(block, 'proto_ver', number, version.at);
    if (number === 5) {
      // mosquitto adds no User Property to the messages that it forwards.
      put(block, 'loop_guard', false, version.at);
      report.change(version.at, version.key, 'does not fall back to 3.1.1 if the remote broker lacks MQTT 5');
    }
  }
  const id = settings.line('remote_clientid');
  put(block, 'clientid', id?.value ?? `${hostname}.${name}`, id?.at ?? at);
  const guessed = `has no remote_clientid: ${hostname}.${name} is used, based on the name of this machine`;
  if (id === undefined) report.change(at, 'connection', guessed);
  carry(settings.line('remote_username'), block, 'username');
  carry(settings.line('remote_password'), block, 'password');
  carry(settings.line('bridge_bind_address'), block, 'tcp.bind_interface');
  tell(settings.line('bridge_bind_address'), report, "applies here; Debian's build of mosquitto 2.0 ignores it");
  // MQTT 5 has No Local instead.
  if (!speaksFive(settings))
    carry(settings.line('try_private'), block, 'no_local_v4', settings.flag('try_private') === true);
}

/** The bridge state as a retained message, which mosquitto publishes by default. */
function placeNotices({ settings, at }: BridgeDraft, block: BlockNode): void {
  if (settings.flag('notifications') === false) return;
  put(block, 'notifications', blockNode(at), settings.line('notifications')?.at ?? at);
  carry(settings.line('notification_topic'), block, 'notifications.topic');
  const localOnly = settings.when('notifications_local_only', true);
  if (localOnly !== undefined) carry(localOnly, block, 'notifications.local_only', true);
  else carry(settings.when('bridge_outgoing_retain', false), block, 'notifications.remote_retain', false);
}

/** start_type: our bridges always connect, and always reconnect. */
function placeStart(settings: Settings, report: Report): void {
  const line = settings.line('start_type');
  if (line === undefined) return;
  const [word] = words(line.value);
  if (word === 'lazy' || word === 'once')
    tell(line, report, `${word} is automatic: the bridge stays connected, and connects again`);
  else if (word !== 'automatic') report.invalid(line.at, line.key, 'automatic, lazy or once expected');
}

const RESTART_SECONDS = 30;
const NO_SESSION =
  'as in mosquitto, the remote keeps no session while the bridge is away; ' +
  'to change that, set clean_start = false and conn_properties.session_expiry_interval';

function placeSession({ settings, at }: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  const clean = settings.line('cleansession');
  put(block, 'clean_start', startsClean(settings), clean?.at ?? at);
  if (clean === undefined && startsClean(settings)) tell(settings.line('bridge_protocol_version'), report, NO_SESSION);
  const number = (key: string, least = 0): number => Math.max(least, settings.number(key) ?? 0);
  carry(settings.line('keepalive_interval'), block, 'keepalive', `${number('keepalive_interval', 5)}s`);
  carry(settings.line('bridge_max_packet_size'), block, 'max_packet_size', number('bridge_max_packet_size'));
  const restart = settings.line('restart_timeout');
  const [base, cap] = words(restart?.value ?? `${RESTART_SECONDS}`).map(Number);
  const longest = Math.max(1, Math.floor(Number.isFinite(cap) ? cap : base));
  if (Number.isSafeInteger(longest)) put(block, 'backoff_max', `${longest}s`, restart?.at ?? at);
  else report.invalid(restart?.at ?? at, 'restart_timeout', 'seconds expected');
  tell(restart, report, `is backoff_max: pauses begin short and grow to ${longest}s`);
  // Only a window below the default is a deliberate limit; otherwise ours adapts to the remote.
  const inflight = global.number('max_inflight_messages') ?? 0;
  const narrow = inflight > 0 && inflight < INFLIGHT ? global.line('max_inflight_messages') : undefined;
  carry(narrow, block, 'max_inflight', inflight);
  tell(narrow, report, 'limits what a bridge sends; mosquitto also discards incoming QoS 2 messages beyond it');
  // mosquitto asks for no expiry interval, while a bridge of ours with a client id would keep its session.
  if (speaksFive(settings) && !startsClean(settings)) put(block, 'conn_properties.session_expiry_interval', 0, at);
  for (const key of ['receive_maximum', 'session_expiry_interval'])
    carry(settings.line(`bridge_${key}`), block, `conn_properties.${key}`, number(`bridge_${key}`));
}

/** In mosquitto a bridge is also a local client, so the limits of sessions apply to its queue. */
function placeQueue({ settings, at, name }: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  put(block, 'max_send_queue_len', Math.max(0, global.number('max_queued_messages') ?? QUEUED), at);
  const bytes = global.number('max_queued_bytes') ?? 0;
  if (bytes > 0) put(block, 'queue.max_size', bytes, at);
  if (settings.flag('local_cleansession') ?? settings.flag('cleansession')) put(block, 'queue_offline', false, at);
  else carry(global.when('queue_qos0_messages', true), block, 'retry_qos_0', true);
  if (!block.fields.has('forwards') || (global.number('max_queued_messages') ?? 0) <= 0) return;
  const waits = `when the queue of ${name} is full, publishers wait until the remote broker has been away for 5 s`;
  tell(global.line('max_queued_messages'), report, `${waits}; queue.overflow = drop_newest drops, as mosquitto does`);
}
