// Converts the bridges of a mosquitto.conf to bridges.mqtt. TLS is preserved, and the same session is used on every
// start. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.
import type { Report } from '../report.ts';
import { child, listOf, put } from '../text/grow.ts';
import { type BlockNode, blockNode, FORBIDDEN_KEY, MAX_KEY } from '../text/node.ts';
import { INFLIGHT, QUEUED } from './broker.ts';
import type { BridgeDraft, ConversionDraft, Settings } from './draft.ts';
import { type Line, words } from './lines.ts';
import { placeCiphers, placeVersion, seconds } from './place.ts';
import { placeTopics } from './topics.ts';

/** mosquitto exempts its own bridges from the ACL file. */
const NEEDS_RIGHTS = 'incoming messages need rights: add "user mqtt_bridge" and "topic write #" to the acl_file';

/** Limits on which mosquitto closes the connection of its own bridge. */
const RECONNECTS = [
  ['retain_available', 'publishes an incoming retained message without RETAIN'],
  ['max_packet_size', 'drops a larger incoming message'],
];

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
    tellMissing(bridge, report);
    const auth = root.fields.get('auth')?.value;
    const source = draft.global.line('check_retain_source');
    if (source !== undefined && draft.global.flag(source.key) === true)
      report.change(source.at, source.key, `mosquitto may withhold what ${bridge.name} retains; here it is delivered`);
    if (!block.fields.has('subscription')) continue;
    if (auth?.kind === 'block' && auth.fields.has('acl_file')) report.change(bridge.at, 'connection', NEEDS_RIGHTS);
    for (const [key, text] of RECONNECTS) {
      const line = draft.global.line(key);
      if (line !== undefined && draft.global.flag(key) !== true)
        report.change(line.at, key, `${bridge.name} ${text}; mosquitto reconnects the bridge`);
    }
  }
}

/** Reports default behaviour of mosquitto's bridges that ours lack. */
function tellMissing({ settings, at }: BridgeDraft, report: Report): void {
  const several = words(settings.text('address') ?? '').length > 1;
  if (!several) return;
  const message =
    settings.flag('round_robin') === true
      ? 'after a lost connection the first address is tried first, not the next one'
      : 'it stays with an address that works, and does not go back to the first one (round_robin false)';
  report.change((settings.line('round_robin') ?? settings.line('address'))?.at ?? at, 'connection', message);
}

// ---- where to, and how

const TLS_KEYS = ['bridge_cafile', 'bridge_capath', 'bridge_certfile', 'bridge_keyfile', 'bridge_tls_use_os_certs'];

function placeServers({ settings, at, name }: BridgeDraft, block: BlockNode, report: Report): void {
  const line = settings.line('address');
  const psk = settings.has('bridge_psk') || settings.has('bridge_identity');
  const tls = psk || TLS_KEYS.some((key) => settings.has(key) && settings.flag(key) !== false);
  const scheme = tls ? 'tls+mqtt-tcp' : 'mqtt-tcp';
  const urls: string[] = [];
  for (const address of line === undefined ? [] : words(line.value)) {
    if (address.startsWith('#')) break;
    const found = /^(.*?)(?::(\d{1,5}))?$/.exec(address);
    const host = found?.[1] ?? address;
    urls.push(`${scheme}://${host.includes(':') ? `[${host}]` : host}:${found?.[2] ?? '1883'}`);
  }
  if (line === undefined || urls.length === 0) {
    report.invalid(at, 'connection', `${name} has no address`);
    return;
  }
  put(block, 'server', urls[0], line.at);
  if (urls.length > 1) {
    put(block, 'hybrid_bridging', true, line.at);
    put(block, 'hybrid_servers', listOf(urls.slice(1), line.at), line.at);
  }
  if (tls && !placePsk(settings, block, report)) placeTls(settings, block, report);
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
  else if (!/^(?:[0-9a-f]{2}){1,256}$/i.test(psk.value))
    report.invalid(psk.at, psk.key, 'an even number of hexadecimal digits expected');
  else {
    put(block, 'ssl.psk', psk.value, psk.at);
    put(block, 'ssl.psk_identity', identity.value, identity.at);
    placeVersion(settings.line('bridge_tls_version'), 'ssl.min_version', block, report);
  }
  return true;
}

function placeTls(settings: Settings, block: BlockNode, report: Report): void {
  const copy = (from: string, to: string): Line | undefined => {
    const line = settings.line(from);
    if (line !== undefined) put(block, `ssl.${to}`, line.value, line.at);
    return line;
  };
  if (copy('bridge_cafile', 'cacertfile') === undefined && copy('bridge_capath', 'cacertfile') === undefined) {
    const line = TLS_KEYS.flatMap((key) => settings.line(key) ?? [])[0];
    put(block, 'ssl.enable', true, line.at);
    if (line.key !== 'bridge_tls_use_os_certs' && !settings.has('bridge_tls_use_os_certs'))
      report.change(
        line.at,
        line.key,
        'TLS with the system CA certificates; with this alone mosquitto 2.0 speaks clear text',
      );
  }
  copy('bridge_certfile', 'certfile');
  copy('bridge_keyfile', 'keyfile');
  placeCiphers(settings, block, 'bridge_ciphers', 'ssl.ciphers');
  const alpn = settings.line('bridge_alpn');
  if (alpn !== undefined) put(block, 'ssl.alpn', listOf([alpn.value], alpn.at), alpn.at);
  const insecure = settings.line('bridge_insecure');
  if (insecure !== undefined && settings.flag('bridge_insecure') === true)
    put(block, 'ssl.verify_name', false, insecure.at);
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
  if (version !== undefined) {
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
  if (id === undefined)
    report.change(
      at,
      'connection',
      `has no remote_clientid: ${hostname}.${name} is used, based on the name of this machine`,
    );
  for (const [from, to] of [
    ['remote_username', 'username'],
    ['remote_password', 'password'],
  ]) {
    const line = settings.line(from);
    if (line !== undefined) put(block, to, line.value, line.at);
  }
  const bind = settings.line('bridge_bind_address');
  if (bind !== undefined) {
    put(block, 'tcp.bind_interface', bind.value, bind.at);
    report.change(bind.at, bind.key, "applies here; Debian's build of mosquitto 2.0 ignores it");
  }
  const marked = settings.line('try_private');
  if (marked !== undefined) put(block, 'no_local_v4', settings.flag('try_private') === true, marked.at);
}

/** The bridge state as a retained message, which mosquitto publishes by default. */
function placeNotices({ settings, at }: BridgeDraft, block: BlockNode): void {
  if (settings.flag('notifications') === false) return;
  put(block, 'notifications', blockNode(at), settings.line('notifications')?.at ?? at);
  const topic = settings.line('notification_topic');
  if (topic !== undefined) put(block, 'notifications.topic', topic.value, topic.at);
  const retain = settings.line('bridge_outgoing_retain');
  if (retain !== undefined && settings.flag('bridge_outgoing_retain') === false)
    put(block, 'notifications.remote_retain', false, retain.at);
  const local = settings.line('notifications_local_only');
  if (local !== undefined && settings.flag('notifications_local_only') === true)
    put(block, 'notifications.local_only', true, local.at);
}

/** start_type: our bridges always connect, and always reconnect. */
function placeStart(settings: Settings, report: Report): void {
  const line = settings.line('start_type');
  if (line === undefined) return;
  const [word] = words(line.value);
  if (word === 'lazy' || word === 'once')
    report.change(line.at, line.key, `${word} is automatic: the bridge stays connected, and connects again`);
  else if (word !== 'automatic') report.invalid(line.at, line.key, 'automatic, lazy or once expected');
}

const RESTART_SECONDS = 30;

function placeSession({ settings, at }: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  const clean = settings.line('cleansession');
  put(block, 'clean_start', settings.flag('cleansession') === true, clean?.at ?? at);
  const keepalive = settings.line('keepalive_interval');
  if (keepalive !== undefined)
    put(block, 'keepalive', `${Math.max(5, settings.number('keepalive_interval') ?? 60)}s`, keepalive.at);
  const packet = settings.line('bridge_max_packet_size');
  if (packet !== undefined)
    put(block, 'max_packet_size', Math.max(0, settings.number('bridge_max_packet_size') ?? 0), packet.at);
  const restart = settings.line('restart_timeout');
  const [base, cap] = restart === undefined ? [] : words(restart.value).map(Number);
  const longest = restart === undefined ? RESTART_SECONDS : Number.isFinite(cap) ? cap : base;
  const text = Number.isFinite(longest) ? seconds(Math.max(1, Math.floor(longest))) : null;
  if (text === null && restart !== undefined) report.invalid(restart.at, restart.key, 'seconds expected');
  else put(block, 'backoff_max', text ?? `${RESTART_SECONDS}s`, restart?.at ?? at);
  if (restart !== undefined)
    report.change(restart.at, restart.key, `is backoff_max: pauses begin short and grow to ${text ?? restart.value}`);
  // Only a window below the default is a deliberate limit; otherwise ours adapts to the remote.
  const inflight = global.number('max_inflight_messages') ?? 0;
  if (inflight > 0 && inflight < INFLIGHT) put(block, 'max_inflight', inflight, at);
  for (const [from, to] of [
    ['bridge_receive_maximum', 'conn_properties.receive_maximum'],
    ['bridge_session_expiry_interval', 'conn_properties.session_expiry_interval'],
  ]) {
    const line = settings.line(from);
    if (line !== undefined) put(block, to, settings.number(from) ?? 0, line.at);
  }
}

/** In mosquitto a bridge is also a local client, so the limits of sessions apply to its queue. */
function placeQueue({ settings, at, name }: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  put(block, 'max_send_queue_len', Math.max(0, global.number('max_queued_messages') ?? QUEUED), at);
  const bytes = global.number('max_queued_bytes') ?? 0;
  if (bytes > 0) put(block, 'queue.max_size', bytes, at);
  if (global.flag('queue_qos0_messages') === true) put(block, 'retry_qos_0', true, at);
  if (settings.flag('local_cleansession') ?? settings.flag('cleansession')) put(block, 'queue_offline', false, at);
  const limit = global.line('max_queued_messages');
  if (limit === undefined || (global.number(limit.key) ?? 0) <= 0 || !block.fields.has('forwards')) return;
  const message =
    `when the queue of ${name} is full, publishers wait until the remote broker has been away for 5 s; ` +
    'queue.overflow = drop_newest drops at once, as mosquitto does';
  report.change(limit.at, limit.key, message);
}
