// The broker-wide, security and log options of mosquitto.conf. Data for options.ts; see option.ts. Sources:
// mosquitto.conf(5) of 2.0.11, the option list of 2.1.
import { type Option, rows } from './option.ts';

const PER_LISTENER = "with `per_listener_settings`, the listener's key";
const global = rows('global');
const security = rows('security');
const plugin = rows('plugin');
const structure = rows('structure');

const MAX_PAYLOAD = 268_435_455;

export const GENERAL: readonly Option[] = [
  security.carried('acl_file', 'text', PER_LISTENER, { to: 'auth.acl_file' }),
  security.carried('allow_anonymous', 'flag', PER_LISTENER, { to: 'auth.allow_anonymous' }),
  security.carried('allow_zero_length_clientid', 'flag', '', { to: 'listeners.*.allow_empty_clientid' }),
  security.carried('auto_id_prefix', 'text', '', { to: 'listeners.*.auto_clientid_prefix' }),
  security.carried('password_file', 'text', PER_LISTENER, {
    to: 'auth.password_file',
  }),
  security.carried('psk_file', 'text', 'applies to listeners with psk_hint', { to: 'listeners.*.psk_file' }),
  structure.carried(
    'per_listener_settings',
    'flag',
    'decides whether security settings go to `auth` or to each listener',
  ),
  structure.carried('include_dir', 'text', 'every *.conf of the folder, in the order of mosquitto 2.0.11'),
  global.lost(
    'allow_duplicate_messages',
    'flag',
    'one message is delivered once to a client, however many of its filters match',
    {
      harmless: 'false',
    },
  ),
  global.cosmetic('autosave_interval', 'int', 'acknowledged data is already on disk (persistence.sync = ack)'),
  global.cosmetic('autosave_on_changes', 'flag', 'the same'),
  global.carried('check_retain_source', 'flag', '', { to: 'auth.check_retain_source' }),
  global.carried('clientid_prefixes', 'text', '', { to: 'mqtt.clientid_prefix' }),
  global.cosmetic('connection_messages', 'flag', 'connects and disconnects are logged at level info'),
  global.lost('enable_control_api', 'flag', 'topics below $CONTROL do nothing; use the REST API or `tidegate ctl`', {
    harmless: 'false',
    since: '2.1',
  }),
  global.changed(
    'global_max_clients',
    'int',
    'counts sessions; one more is refused with 0x97, before MQTT 5 with code 3',
    {
      to: 'mqtt.max_sessions',
      harmless: '-1',
      since: '2.1',
    },
  ),
  global.lost('global_max_connections', 'int', 'connections are limited for each listener only (max_connections)', {
    harmless: '-1',
    since: '2.1',
  }),
  global.lost('max_inflight_bytes', 'int', 'messages in flight are limited by number only', { harmless: '0' }),
  global.carried('max_inflight_messages', 'int', '', {
    to: 'mqtt.max_inflight_window, mqtt.max_awaiting_rel',
    min: 0,
    max: 65535,
  }),
  global.carried('max_keepalive', 'int', '', { to: 'mqtt.max_keepalive', min: 0, max: 65535 }),
  global.carried('max_packet_size', 'int', '', { to: 'mqtt.max_packet_size', min: 20, max: 2 ** 31 - 1 }),
  global.changed('max_queued_bytes', 'int', 'counts topics and overhead too', {
    to: 'mqtt.max_mqueue_bytes, bridges.mqtt.*.queue.max_size',
    harmless: '0',
  }),
  global.carried('max_queued_messages', 'int', '', { to: 'mqtt.max_mqueue_len, bridges.mqtt.*.max_send_queue_len' }),
  global.changed('memory_limit', 'int', 'limits the data queued for clients, not the whole process', {
    to: 'mqtt.memory_budget',
    harmless: '0',
  }),
  global.carried('message_size_limit', 'int', '', { to: 'mqtt.max_payload_size', min: 0, max: MAX_PAYLOAD }),
  global.changed('persistence', 'flag', 'the database is SQLite; `tidegate store import` imports mosquitto.db', {
    to: 'persistence',
    aliases: ['retained_persistence'],
  }),
  global.cosmetic('persistence_file', 'text', 'the database is called tidegate.db'),
  global.carried('persistence_location', 'text', 'no effect by itself', { to: 'persistence.path' }),
  global.carried('persistent_client_expiration', 'words', '', { to: 'mqtt.max_session_expiry' }),
  global.cosmetic('pid_file', 'text', 'the service manager tracks the process'),
  global.changed('queue_qos0_messages', 'flag', 'they count against the limits, and a restart loses them', {
    to: 'mqtt.queue_qos0, bridges.mqtt.*.retry_qos_0',
    harmless: 'false',
  }),
  global.carried('retain_available', 'flag', '', { to: 'mqtt.retain_available' }),
  global.lost('retain_expiry_interval', 'int', 'retained messages stay until they are replaced or expire', {
    since: '2.1',
  }),
  global.cosmetic('retry_interval', 'int', 'removed from mosquitto too'),
  global.cosmetic('set_tcp_nodelay', 'flag', 'always on'),
  global.carried('sys_interval', 'int', '', { to: 'mqtt.sys_interval', min: 0, max: 65535 }),
  global.lost(
    'upgrade_outgoing_qos',
    'flag',
    'a message is delivered with its own QoS where that is lower than the subscription',
    {
      harmless: 'false',
    },
  ),
  global.lost(
    'user',
    'text',
    'the gateway runs as the user that starts it: set User= in its systemd unit, do not start it as root',
  ),
  global.cosmetic('websockets_log_level', 'int', ''),
  global.cosmetic('websockets_headers_size', 'int', 'requests may have 16 KB of headers', {
    aliases: ['packet_buffer_size'],
  }),

  plugin.refused(
    'plugin',
    'text',
    'its checks would be skipped; ' +
      'the bundled password_file, acl_file, persist_sqlite and sparkplug_aware are carried; ' +
      'mosquitto_dynamic_security for all listeners is carried: its file becomes auth.dynamic_security',
    {
      aliases: ['auth_plugin', 'global_plugin'],
    },
  ),
  plugin.refused('plugin_load', 'words', 'as for plugin', { since: '2.1' }),
  plugin.refused('plugin_use', 'text', 'as for plugin', { since: '2.1' }),
  plugin.refused('plugin_opt_*', 'text', 'goes with its plugin', { aliases: ['auth_opt_*'] }),
  plugin.cosmetic('auth_plugin_deny_special_chars', 'flag', 'names with + or # never match rules that substitute them'),

  global.carried('log_dest', 'words', 'stdout, stderr, file and none; other destinations go to the console', {
    to: 'log.to, log.dir, log.file',
  }),
  global.cosmetic('log_facility', 'int', 'syslog is not supported: the service manager collects console output'),
  global.cosmetic('log_timestamp', 'flag', 'every line has a timestamp'),
  global.cosmetic('log_timestamp_format', 'text', ''),
  global.carried('log_type', 'words', 'the most verbose type sets the level', { to: 'log.level' }),
];
