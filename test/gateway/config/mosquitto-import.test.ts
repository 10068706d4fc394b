// Imports of mosquitto.conf: converted lines, warnings and refusals. Expected values are those of mosquitto 2.0.11 on
// the wire (test/e2e/move-in.test.ts compares with the broker itself where it is installed).
import { describe, expect, test } from 'vitest';
import type { Config } from '../../../src/gateway/config/config.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { OPTIONS } from '../../../src/gateway/config/mosquitto/options.ts';
import { includedNames } from '../../../src/gateway/config/mosquitto/read.ts';
import { ConfigError } from '../../../src/gateway/config/problem.ts';
import { converted } from '../../harness/converting.ts';
import { tempFolder } from '../../harness/folders.ts';
import { Random } from '../../harness/random.ts';
import { rounds } from '../../harness/rounds.ts';
import { caught } from '../../harness/thrown.ts';

const of = (text: string, files = {}): Config => converted(text, 'm.conf', files).load().config;
const told = (text: string, files = {}): string =>
  converted(text, 'm.conf', files)
    .told.map((line) => line.replace(/^m\.conf:/, ''))
    .join('\n');
const listeners = (text: string, files = {}): string[] =>
  of(text, files).listeners.map((l) => `${l.kind} ${l.host}:${l.port}${l.allowAnonymous ? ' open' : ''}`);
const wrong = (text: string, files = {}): string => {
  const error = caught(() => converted(text, 'm.conf', files));
  return error instanceof ConfigError ? error.message : `not refused: ${String(error)}`;
};
/** Exit code without and with --accept-weaker. */
const codes = (text: string, files = {}): number[] =>
  [false, true].map((acceptWeaker) => converted(text, 'm.conf', files, { acceptWeaker }).code);

const TLS = 'certfile /c.pem\nkeyfile /k.pem\n';

describe('lines of a mosquitto.conf', () => {
  const BASE = 'listener 1883 127.0.0.1\n';

  test('a line with a tab keeps its effect and is reported', () => {
    for (const row of ['\tacl_file /a', 'acl_file\t/a', ' \t acl_file \t /a \t'])
      expect(of(`${BASE}${row}`).auth.aclFile).toBe('/a');
    expect(told(`${BASE}\tacl_file /a`)).toContain('2:1: line: has a tab');
  });

  test('a byte order mark, carriage returns and indented comments change nothing', () => {
    const text = `\ufeff${BASE}  # why\n\t# more\nmax_qos 1\n`.replaceAll('\n', '\r\n');
    expect(of(text).listeners[0].maxQos).toBe(1);
    expect(told(text)).toMatch(/2:3: line: is the first of 2 indented/);
  });

  test('trailing words are ignored after a number or flag, but not after a string', () => {
    expect(of(`${BASE}max_queued_messages 7 # few\nretain_available false # no`).mqtt).toMatchObject({
      maxMqueueLen: 7,
      retainAvailable: false,
    });
    expect(of(`${BASE}max_queued_messages 0x10`).mqtt.maxMqueueLen).toBe(16);
    expect(told(`${BASE}max_queued_messages 7#`)).toContain('read as 7; mosquitto 2.1 does not start');
    expect(of(`${BASE}password_file /etc/a b`).auth.passwordFile).toBe('/etc/a b');
  });

  test('values mosquitto does not start with are refused by line', () => {
    for (const [row, what] of [
      ['persistence yes', 'true or false expected'],
      ['max_inflight_messages 99999', '0 to 65535 expected'],
      ['max_packet_size 5', '20 to'],
      ['max_queued_messages x', 'a number expected'],
      ['persistent_client_expiration 2x', 'h, d, w, m or y'],
      ['acl_file', 'has no value'],
      ['bridge_cafile x', 'no connection precedes it'],
      ['plugin_opt_x y', 'no plugin precedes it'],
      ['log_type loud', 'not a log type'],
      ['include_dir /nowhere', 'no such file'],
      [`${TLS}tls_version foo`, 'tlsv1.3, tlsv1.2'],
    ])
      expect(wrong(`${BASE}${row}`)).toMatch(new RegExp(`m\\.conf:[234]:1: \\w+: .*${what}`));
  });

  test('an unknown option is reported; one that may affect security is refused', () => {
    expect(told(`${BASE}autosave_intervall 7`)).toContain('did you mean autosave_interval?');
    expect(codes(`${BASE}pasword_file /p`)).toEqual([3, 0]);
    expect(converted(`${BASE}pasword_file /p`).err).toContain('mosquitto.conf:2:1: pasword_file:');
  });

  test('options that do not affect clients are reported in one line', () => {
    expect(told(`${BASE}pid_file /x\nset_tcp_nodelay true\nautosave_interval 7\nlog_timestamp true`)).toBe(
      '2:1: needless here: left out, no client sees a difference: pid_file, set_tcp_nodelay, autosave_interval, log_timestamp',
    );
  });
});

describe('included folders', () => {
  test('are read in the order of mosquitto, which ignores case', () => {
    expect(includedNames(['Zeta.conf', 'alpha.conf', '10.conf', 'a.txt', '.conf', 'B.conf', 'b.conf'])).toEqual([
      '10.conf',
      'alpha.conf',
      'B.conf',
      'b.conf',
      'Zeta.conf',
    ]);
  });

  test('the last file wins, and its errors name it', () => {
    const files = {
      'c/10.conf': 'max_queued_messages 1',
      'c/alpha.conf': 'max_queued_messages 2',
      'c/Zeta.conf': 'max_queued_messages 3',
    };
    expect(of('listener 1883\ninclude_dir c', files).mqtt.maxMqueueLen).toBe(3);
    expect(wrong('include_dir c', { 'c/x.conf': '\n persistence yes' })).toContain('c/x.conf:2:2: persistence:');
    expect(wrong('include_dir c', { 'c/x.conf': 'include_dir c' })).toContain('in the main file only');
  });

  test('start without a current listener: their listener options apply to the default listener', () => {
    const text = 'listener 1884 127.0.0.1\ninclude_dir c\nmax_connections 7';
    const { listeners: found } = of(text, { 'c/a.conf': 'max_qos 1' });
    expect(found.map((l) => [l.port, l.maxQos, l.maxConnections])).toEqual([
      [1884, 2, 7],
      [1883, 1, 0],
    ]);
  });
});

describe('listeners', () => {
  test('without an address are open on IPv4 and IPv6', () => {
    expect(listeners('listener 1884')).toEqual(['tcp *:1884']);
    expect(listeners('listener 1884 ::')).toEqual(['tcp :::1884']);
    expect(of('listener 1884 ::').listeners[0].ipv6Only).toBe(true);
    expect(of('listener 1884\nsocket_domain ipv6').listeners[0]).toMatchObject({ host: '::', ipv6Only: true });
    expect(listeners('listener 1884\nsocket_domain ipv4')).toEqual(['tcp 0.0.0.0:1884']);
    expect(listeners('listener 1884 127.0.0.1 # here')).toEqual(['tcp 127.0.0.1:1884']);
  });

  test('two on one port with different addresses both work', () => {
    expect(listeners('listener 1884 127.0.0.1\nlistener 1884 ::1\nlistener 1884 127.0.0.2')).toEqual([
      'tcp 127.0.0.1:1884',
      'tcp ::1:1884',
      'tcp 127.0.0.2:1884',
    ]);
  });

  test('default to one local listener that accepts anyone', () => {
    expect(listeners('max_queued_messages 7')).toEqual(['tcp localhost:1883 open']);
    expect(listeners('allow_anonymous false')).toEqual(['tcp localhost:1883']);
    expect(told('allow_anonymous false')).toContain('1:1: allow_anonymous: mosquitto 2.0 accepts any client');
  });

  test('options before the first one open the default listener on all addresses', () => {
    expect(listeners('max_connections 5')).toEqual(['tcp *:1883 open']);
    expect(listeners('max_qos 1\nlistener 1884')).toEqual(['tcp *:1884', 'tcp *:1883']);
    expect(listeners('port 1885\nbind_address 127.0.0.1')).toEqual(['tcp 127.0.0.1:1885']);
    expect(listeners('protocol websockets\nlistener 1884')).toEqual(['tcp *:1884', 'ws *:1883']);
    for (const row of ['max_qos 2', 'max_connections -1', 'require_certificate false', 'tls_version tlsv1.2'])
      expect(listeners(`${row}\nlistener 1884`)).toEqual(['tcp *:1884']);
  });

  test('WebSocket ones take any path, and pages of the origins that are named', () => {
    const [ws] = of(
      'listener 1884\nprotocol websockets\nwebsockets_origin Panel.example\nwebsockets_origin https://a.b',
    ).listeners;
    expect(ws).toMatchObject({ kind: 'ws', paths: null, origins: ['panel.example', 'https://a.b'] });
    expect(of('listener 1884\nprotocol websockets').listeners[0]).toMatchObject({ origins: ['*'] });
    expect(wrong('listener 1884\nprotocol websockets\nwebsockets_origin *')).toContain('a host or an origin expected');
  });

  test('a mount point is carried over', () => {
    expect(of('listener 1884\nmount_point a/').listeners[0]).toMatchObject({ mountPoint: 'a/' });
    expect(told('listener 1884\nmount_point %c/')).toContain('are substituted here');
  });

  test('TLS ones are TLS, with their authorities, revocations, versions and ciphers', () => {
    const [ssl] = of(
      `listener 8883\n${TLS}capath /ca\nrequire_certificate true\ncrlfile /r\ntls_version tlsv1.3\nciphers A:B\nciphers_tls1.3 C`,
    ).listeners;
    expect(ssl).toMatchObject({
      kind: 'ssl',
      tls: {
        certfile: '/c.pem',
        keyfile: '/k.pem',
        cacertfile: '/ca',
        crlfile: '/r',
        verifyPeer: true,
        failIfNoPeerCert: true,
        minVersion: 'TLSv1.3',
        ciphers: 'C:A:B',
      },
    });
    expect(told(`listener 8883\n${TLS}tls_version tlsv1.1`)).toContain('tlsv1.1 is not supported');
    expect(of(`listener 8883\n${TLS}protocol websockets`).listeners[0].kind).toBe('wss');
  });

  test('taking names from certificates without requesting any starts, but refuses everyone', () => {
    const text = `listener 8883\n${TLS}use_identity_as_username true\nuse_subject_as_username true`;
    expect(of(text).listeners[0]).toMatchObject({ identity: 'cn', tls: { verifyPeer: false } });
    expect(told(text)).toContain('no client is asked for a certificate, so no client can connect');
  });

  test('an unsatisfiable certificate requirement closes the listener', () => {
    expect(listeners(`listener 1884\nlistener 8883\n${TLS}require_certificate true`)).toEqual(['tcp *:1884']);
  });

  test('an incomplete certificate setup is refused: mosquitto would use clear text', () => {
    expect(codes('listener 8883\ncertfile /c.pem')).toEqual([3, 0]);
  });

  test('a conversion that weakens security is refused unless requested', () => {
    for (const row of ['bind_interface eth0', 'tls_engine x', 'proxy_protocol_v2_require_tls true'])
      expect(codes(`listener 1884\nallow_anonymous true\n${row}`)).toEqual([3, 0]);
    expect(codes('listener 1884\ntls_keyform pem')).toEqual([0, 0]);
  });

  test('a certificate in the PROXY header is required and used as the identity', () => {
    const head = 'allow_anonymous true\nlistener 1884 127.0.0.1\nenable_proxy_protocol 2\n';
    expect(codes(`${head}require_certificate true`)).toEqual([0, 0]);
    expect(of(`${head}require_certificate true`).listeners).toMatchObject([{ proxyCertificate: true, identity: null }]);
    const named = of(`${head}require_certificate true\nuse_identity_as_username true`).listeners;
    expect(named).toMatchObject([{ proxyCertificate: true, identity: 'cn' }]);
    expect(of(`${head}use_identity_as_username true`).listeners).toMatchObject([{ proxyCertificate: true }]);
    // Version 1 carries no certificate, so these options have no effect without TLS.
    expect(of(`${head.replace('protocol 2', 'protocol 1')}require_certificate true`).listeners).toMatchObject([
      { proxyCertificate: false },
    ]);
  });

  test('keys of listeners are carried; without any the listener is closed', () => {
    const text =
      'psk_file /k\nlistener 1884\nlistener 8883\npsk_hint x\nuse_identity_as_username true\ntls_version tlsv1.3';
    const [, ssl] = of(text).listeners;
    expect(ssl).toMatchObject({
      kind: 'ssl',
      identity: 'cn',
      tls: { minVersion: 'TLSv1.3', psk: { file: '/k', hint: 'x' } },
    });
    const own =
      'per_listener_settings true\nlistener 8883\npsk_hint x\npsk_file /a\nlistener 8884\npsk_file /b\npsk_hint y';
    expect(of(own).listeners.map(({ tls }) => tls?.psk?.file)).toEqual(['/a', '/b']);
    expect(listeners('listener 1884\nlistener 8883\npsk_hint x')).toEqual(['tcp *:1884']);
    expect(() => codes(`psk_file /k\nlistener 8883\npsk_hint x\n${TLS}`)).toThrow('certfile: cannot be combined');
    expect(() => codes('psk_file /k\nlistener 8883\npsk_hint x\nprotocol websockets')).toThrow('psk_hint');
  });

  test("client id rules match mosquitto's", () => {
    const text =
      'listener 1884\nallow_zero_length_clientid false\nauto_id_prefix x-\nuse_username_as_clientid true\nclientid_prefixes dev-';
    const { listeners: found, mqtt } = of(text);
    expect(found[0]).toMatchObject({ allowEmptyClientId: false, useUsernameAsClientId: true });
    expect(of('listener 1884\nauto_id_prefix x-').listeners[0].autoClientIdPrefix).toBe('x-');
    expect(mqtt.clientIdPrefix).toBe('dev-');
  });
});

describe('security', () => {
  test('an explicit listener refuses everyone by default', () => {
    expect(listeners('listener 1884')).toEqual(['tcp *:1884']);
    expect(listeners('listener 1884\nallow_anonymous true')).toEqual(['tcp *:1884 open']);
    expect(listeners('listener 1884\nlistener_allow_anonymous true\nlistener 1885')).toEqual([
      'tcp *:1884 open',
      'tcp *:1885',
    ]);
  });

  test('with per_listener_settings, options before the first listener apply only to the default one', () => {
    const text = 'per_listener_settings true\nallow_anonymous true\nacl_file /a\nlistener 1884 127.0.0.1\nacl_file /b';
    const { auth, listeners: found } = of(text);
    expect(auth).toMatchObject({ allowAnonymous: false, aclFile: null });
    expect(found.map((l) => [l.port, l.allowAnonymous, l.aclFile])).toEqual([[1884, false, '/b']]);
    expect(listeners('per_listener_settings true\npassword_file /p\nlistener 1884\nallow_anonymous true')).toEqual([
      'tcp *:1884 open',
      'tcp *:1883 open',
    ]);
    expect(wrong('acl_file /a\nper_listener_settings true')).toContain('m.conf:2:1: per_listener_settings:');
  });

  test('an unsupported plugin is refused; if forced, the listeners it guarded are closed', () => {
    const text = 'listener 1884\nallow_anonymous true\nplugin /x.so\nplugin_opt_a b';
    expect(codes(text)).toEqual([3, 0]);
    const forced = converted(text, 'm.conf', {}, { acceptWeaker: true });
    expect(forced.load().config.listeners[0].allowAnonymous).toBe(false);
    expect(
      codes('per_listener_settings true\nlistener 1884\nplugin_load a /x.so\nlistener 1885\nplugin_use a'),
    ).toEqual([3, 0]);
  });
});

describe('the broker', () => {
  test('without limits of its own has those of mosquitto', () => {
    expect(of('listener 1883').mqtt).toMatchObject({
      maxPacketSize: 0,
      maxSessionExpiryMs: 0,
      maxInflightWindow: 20,
      maxAwaitingRel: 20,
      maxMqueueLen: 1000,
      maxMqueueBytes: 0,
    });
  });

  test('has the configured limits', () => {
    const text = `listener 1883
max_packet_size 1000000
message_size_limit 500
persistent_client_expiration 2m
max_inflight_messages 5
max_queued_bytes 9000
max_keepalive 60
memory_limit 4000000
queue_qos0_messages true
sys_interval 0`;
    expect(of(text).mqtt).toMatchObject({
      maxPacketSize: 1000000,
      maxPayloadSize: 500,
      maxSessionExpiryMs: 60 * 86_400_000,
      maxInflightWindow: 5,
      maxAwaitingRel: 5,
      maxMqueueBytes: 9000,
      maxKeepaliveSeconds: 60,
      memoryBudget: 4000000,
      queueQos0: true,
      sysIntervalMs: 0,
    });
    expect(told(text).split('\n')).toEqual([
      '9:1: queue_qos0_messages: QoS 0 messages count against the limits of a queue, and a restart loses them',
      '6:1: max_queued_bytes: counts topics and overhead as well as payloads, so fewer messages fit',
      '8:1: memory_limit: is mqtt.memory_budget: it limits the data queued for clients, not the memory of the process',
    ]);
  });

  test("persists in mosquitto's location, and reports the data it does not read", () => {
    expect(of('listener 1883\npersistence true').persistence).toMatchObject({ enable: true, path: 'tidegate.db' });
    expect(of('listener 1883\npersistence true\npersistence_location /var/lib/mosquitto/').persistence.path).toBe(
      '/var/lib/mosquitto/tidegate.db',
    );
    expect(of('listener 1883\npersistence_location /var/lib/mosquitto/').persistence.enable).toBe(false);
    expect(told('listener 1883\npersistence true\npersistence_location /v/\npersistence_file x.db')).toContain(
      'retained messages of /v/x.db are not read',
    );
  });

  test("uses mosquitto's log targets and levels", () => {
    expect(of('listener 1883').log).toMatchObject({ level: 'info', to: ['console'] });
    expect(of('log_dest file /var/log/m osq.log\nlog_dest stdout\nlog_type error\nlog_type warning').log).toMatchObject(
      {
        level: 'warn',
        to: ['file', 'console'],
        dir: '/var/log',
        file: 'm osq.log',
      },
    );
    expect(of('log_dest none').log.level).toBe('fatal');
    expect(told('log_dest syslog\nlog_dest topic')).toContain('1:1: log_dest: syslog is not supported');
  });
});

test('every option that is not carried over unchanged is reported or refused', () => {
  const silent = OPTIONS.filter(({ key, scope, verdict, min = 33, max = 33 }) => {
    if (scope === 'plugin' || verdict === 'carried' || verdict === 'cosmetic') return false;
    const before =
      scope === 'bridge' ? 'connection a\naddress b\nremote_clientid x\nbridge_cafile /c\ntopic # out\n' : '';
    const number = String(Math.min(max, Math.max(min, 33)));
    return !['true', 'false', number, 'lazy', 'tlsv1.1', '/some/thing'].some((value) => {
      try {
        const { code, told: lines } = converted(`listener 1883\n${before}${key} ${value}`, 'm.conf');
        return code === 3 || lines.some((line) => line.includes(`${key}:`));
      } catch {
        return false;
      }
    });
  });
  expect(silent.map(({ key }) => key)).toEqual([]);
});

test('max_topic_alias of several listeners is one value, the highest', () => {
  const text = 'listener 1883\nmax_topic_alias 3\nlistener 1884\nmax_topic_alias 7\n';
  expect(of(text).mqtt.maxTopicAlias).toBe(7);
  expect(told(text)).toMatch(/2:1: max_topic_alias: is mqtt.max_topic_alias = 7.*\n.*4:1: /);
  expect(of(`${text}listener 1885`).mqtt.maxTopicAlias).toBe(10);
});

describe('bridges', () => {
  const BRIDGE = 'listener 1883\nconnection up\naddress b.example:8883\n';
  const bridge = (text: string) => of(`${BRIDGE}${text}`).bridges.mqtt[0];

  test('with any TLS option use TLS', () => {
    for (const row of [
      'bridge_cafile /ca',
      'bridge_capath /ca',
      'bridge_certfile /c\nbridge_keyfile /k',
      'bridge_use_system_ca true',
      'bridge_tls_use_os_certs true',
    ])
      expect(bridge(`topic # out\n${row}`)).toMatchObject({
        server: 'tls+mqtt-tcp://b.example:8883',
        tls: { verify: true, verifyName: true },
      });
    expect(
      bridge('topic # out\nbridge_cafile /ca\nbridge_insecure true\nbridge_alpn mqtt\nbridge_tls_version tlsv1.3'),
    ).toMatchObject({
      alpn: ['mqtt'],
      tls: { ca: '/ca', verify: true, verifyName: false, minVersion: 'TLSv1.3' },
    });
  });

  test('with a pre-shared key use only that key for TLS', () => {
    expect(bridge('topic # out\nbridge_identity a\nbridge_psk 00ff')).toMatchObject({
      server: expect.stringMatching(/^tls\+mqtt-tcp:/),
      tls: { psk: '00ff', pskIdentity: 'a' },
    });
    for (const wrong of ['bridge_identity a', 'bridge_psk 00ff', 'bridge_psk 0f0\nbridge_identity a'])
      expect(() => codes(`${BRIDGE}topic # out\n${wrong}`)).toThrow('bridge_');
    expect(() => codes(`${BRIDGE}topic # out\nbridge_psk 00ff\nbridge_identity a\nbridge_cafile /ca`)).toThrow(
      'cannot be combined',
    );
  });

  test('keep one session under one client id', () => {
    const first = bridge('topic # out');
    expect(first).toMatchObject({ cleanStart: false, protoVer: 4, noLocalV4: true });
    expect(first.clientId).toMatch(/\.up$/);
    expect(bridge('topic # out\nremote_clientid me\ncleansession true')).toMatchObject({
      clientId: 'me',
      cleanStart: true,
    });
  });

  test('publish their state and send stored messages, as in mosquitto', () => {
    const plain = bridge('topic # out');
    expect(plain.notifications).toEqual({ topic: null, localOnly: false, remoteRetain: true });
    expect(plain.forwards[0].stored).toBe(true);
    expect(bridge('topic # out\nnotifications false').notifications).toBeNull();
    expect(bridge('topic # out\nnotification_topic a/b\nbridge_outgoing_retain false').notifications).toEqual({
      topic: 'a/b',
      localOnly: false,
      remoteRetain: false,
    });
    expect(bridge('topic # out\nnotifications_local_only true').notifications?.localOnly).toBe(true);
    expect(bridge('topic # out\nbridge_max_packet_size 500').maxPacketSize).toBe(500);
    expect(told(`${BRIDGE.replace('b.example:8883', 'a b:1 c')}topic # out`)).toContain(
      'does not go back to the first one',
    );
  });

  test.each(['a:1883, b:1884', 'a:1883,b:1884', 'a , b:1884,', 'a; b:1884 # c, d'])('take the addresses %s', (line) => {
    expect(of(`connection up\naddress ${line}\ntopic # out`).bridges.mqtt[0]).toMatchObject({
      server: 'mqtt-tcp://a:1883',
      hybridServers: ['mqtt-tcp://b:1884'],
    });
  });

  test('fetch retained messages at each connect, whether the session is kept or not', () => {
    const five = 'bridge_protocol_version mqttv50';
    const fetching = (lines: string) => {
      const { cleanStart, subscription } = bridge(`topic # in 1\n${lines}`);
      return { cleanStart, stored: subscription[0].stored };
    };
    for (const kept of ['', `${five}\nbridge_session_expiry_interval 60`, `${five}\ncleansession false`])
      expect(fetching(kept)).toEqual({ cleanStart: false, stored: true });
    for (const clean of ['cleansession true', five])
      expect(fetching(clean)).toEqual({ cleanStart: true, stored: null });
    expect(told(`${BRIDGE}topic # in 1\n${five}`)).toContain('the remote keeps no session');
  });

  test('get no warning from check about a key that convert has chosen', () => {
    const general = ['persistence true', 'queue_qos0_messages true', 'retain_available false', 'auto_id_prefix x'];
    const listener = ['use_username_as_clientid true', 'allow_zero_length_clientid false', 'max_inflight_messages 5'];
    const own = [
      ...['cleansession true', 'local_cleansession true', 'bridge_protocol_version mqttv50', 'try_private false'],
      ...['notifications_local_only true', 'notification_topic a/state', 'bridge_outgoing_retain false'],
      ...['bridge_cafile /ca', 'remote_username u', 'topic a/# in 0', 'topic b/# out 2', 'topic c both 1 l/ r/'],
    ];
    const random = new Random(1);
    const some = (lines: string[]): string[] => lines.filter(() => random.below(3) === 0);
    for (let i = 0; i < rounds(60, 1000); i++) {
      const head = [...some(general), 'listener 1883 127.0.0.1', 'allow_anonymous true', ...some(listener)];
      const text = [...head, 'connection up', 'address a:1, b:2', 'topic x in 1', ...some(own)].join('\n');
      // Only the user knows whether a topic carries commands or setpoints, which matters before MQTT 5.
      const count = /mqttv50|retain_available/.test(text) ? 0 : (text.match(/^topic \S+ (?:in|both)/gm)?.length ?? 0);
      const advised = Array.from({ length: count }, (_, n) => `bridges.mqtt.up.subscription[${n}].retain`);
      const warned = converted(text).load().warnings;
      expect(
        warned.map(({ key }) => key),
        text,
      ).toEqual(advised);
    }
  });

  test('run from the start, whatever start_type says', () => {
    expect(told(`${BRIDGE}topic # out\nstart_type automatic`)).not.toContain('start_type');
    for (const word of ['lazy', 'once'])
      expect(told(`${BRIDGE}topic # out\nstart_type ${word}`)).toContain(`5:1: start_type: ${word} is automatic`);
    expect(wrong(`${BRIDGE}topic # out\nstart_type manual`)).toContain('automatic, lazy or once expected');
  });

  test('take the QoS of a topic as a ceiling, and prefixes behind wildcards', () => {
    const { forwards, subscription } = bridge(
      'topic a/# out 1 loc/ rem/\ntopic b/+/c in 2 loc/ rem/\ntopic "" both 0 here there\ntopic s BOTH\ntopic x/y out 1 # note\ntopic "a b" in 0 l/ ""',
    );
    expect(forwards.map((f) => [f.localTopic, f.remoteTopic, f.qos, f.maxQos])).toEqual([
      ['loc/a/#', 'rem/a/#', null, 1],
      ['here', 'there', null, 0],
      ['s', '', null, 0],
      ['x/y', '', null, 1],
    ]);
    expect(subscription.map((s) => [s.remoteTopic, s.localTopic, s.qos])).toEqual([
      ['rem/b/+/c', 'loc/b/+/c', 2],
      ['there', 'here', 0],
      ['s', '', 0],
      ['a b', 'l/a b', 0],
    ]);
    expect(bridge('topic # out\nbridge_outgoing_retain false').forwards[0].retain).toBe(false);
  });

  test('that mosquitto does not start with are refused by line', () => {
    for (const [row, what] of [
      ['topic # out 3', 'QoS 0, 1 or 2'],
      ['topic # sideways', 'not a direction'],
      ['topic "" out 0 a ""', 'both prefixes'],
      ['topic a out 0 l/+/ r/', 'must not contain wildcards'],
      ['topic # out 0 l r', 'only character of their level'],
      ['address c.example\ntopic #', 'only once'],
    ])
      expect(wrong(`${BRIDGE}${row}`)).toContain(what);
    expect(wrong('connection up\ntopic # out')).toContain('up has no address');
    expect(wrong('connection up\naddress a')).toContain('up has no topic');
    for (const name of ['__proto__', 'n'.repeat(2000)])
      expect(wrong(`connection ${name}\naddress a\ntopic # out`)).toContain('this name cannot be used');
  });
});

describe('the output', () => {
  test('begins with the differences, and can be read back', () => {
    const { out, load } = converted('listener 1883 127.0.0.1\nallow_anonymous true\nmax_inflight_bytes 9');
    expect(out).toMatch(/^# Converted from a mosquitto\.conf/);
    expect(out).toContain('# - mosquitto.conf:3:1: max_inflight_bytes: not carried over');
    expect(load().warnings).toEqual([]);
  });

  test('is refused where check would refuse it', () => {
    expect(wrong('listener 1884 127.0.0.1\nlistener 1884')).toContain('already uses this address');
  });

  test('is TOML where the name says so', () => {
    const { cwd, code } = converted('listener 1883', 'm.conf', {}, { output: 'x.toml' });
    expect(code).toBe(0);
    expect(loadConfig({ file: 'x.toml', env: {}, cwd }).config.listeners).toHaveLength(1);
  });
});

describe('check and start', () => {
  const refusal = (text: string): string => {
    const cwd = tempFolder({ 'm.conf': text });
    try {
      loadConfig({ file: 'm.conf', env: {}, cwd });
    } catch (error) {
      if (error instanceof ConfigError) return error.message;
      throw error;
    }
    return 'not refused';
  };

  test('recognise a mosquitto.conf and explain how to convert it', () => {
    for (const text of [
      'listener 1883\n',
      '# c\n\nunknown_option 7\nallow_anonymous true\n',
      '  # c\r\nlistener 1883\r\n',
      '\ufefflistener 1883\n',
      '\tlistener 1883\n',
      'connection a\naddress b\ntopic # both 2 a/ b/\n',
    ])
      expect(refusal(text)).toContain('m.conf:1:1: syntax: this is a mosquitto.conf; `tidegate convert m.conf');
  });

  test('do not mistake HOCON for one', () => {
    for (const text of [
      'mqtt {\n  max_qos = 1\n}',
      'mqtt.max_qos = 1',
      'mqtt\n{\nmax_qos : 1 }',
      '# listener 1883\nmqtt { }',
      '',
    ])
      expect(refusal(text)).toBe('not refused');
  });
});

test('an unsupported global plugin closes listeners with settings of their own to anonymous clients', () => {
  const text = 'per_listener_settings true\nglobal_plugin /x.so\nlistener 1883\nallow_anonymous true\n';
  const { config } = converted(text, 'm.conf', {}, { acceptWeaker: true }).load();
  expect(config.listeners.map((listener) => listener.allowAnonymous)).toEqual([false]);
});

describe('the plugins that come with mosquitto 2.1', () => {
  const plugin = (key: string, name: string, file = `/${name}`): string =>
    `${key} /usr/lib/mosquitto_${name}.so\nplugin_opt_${name} ${file}\n`;

  test.each(['plugin', 'global_plugin'])('passwords and ACLs of %s guard every listener', (key) => {
    const text = `${plugin(key, 'password_file')}${plugin(key, 'acl_file')}listener 1883 127.0.0.1\n`;
    expect(of(text).auth).toMatchObject({ passwordFile: '/password_file', aclFile: '/acl_file' });
    expect(listeners(text)).toEqual(['tcp 127.0.0.1:1883']);
  });

  test('plugin_use guards only its listener', () => {
    const loads = plugin('plugin_load users', 'password_file') + plugin('plugin_load rights', 'acl_file');
    expect(of(`${loads}listener 1\nplugin_use users\nplugin_use rights\nlistener 2\n`).listeners).toMatchObject([
      { passwordFile: '/password_file', aclFile: '/acl_file' },
      { passwordFile: null, aclFile: null },
    ]);
  });

  test.each([
    `acl_file /other\n${plugin('plugin', 'acl_file')}listener 1`,
    `${plugin('global_plugin', 'acl_file')}${plugin('plugin_load own', 'acl_file', '/b')}listener 1\nplugin_use own`,
    `per_listener_settings true\n${plugin('global_plugin', 'acl_file')}listener 1\nacl_file /other`,
    'listener 1\nplugin /usr/lib/mosquitto_acl_file.so',
    'listener 1\nplugin /usr/lib/mosquitto_topic_jail.so',
  ])('what could admit more here is refused: %j', (text) => {
    expect(codes(text)).toEqual(codes('listener 1\nplugin /auth.so'));
  });

  test.each(['plugin_opt_db_file /data/m.sqlite3', 'persistence_location /data/'])('the store follows %s', (line) => {
    const text = `listener 1\nglobal_plugin /usr/lib/mosquitto_persist_sqlite.so\n${line}`;
    expect(of(text).persistence).toMatchObject({ path: '/data/tidegate.db' });
    expect(told(text)).not.toContain('not carried over');
  });

  test('Sparkplug births are still kept', () => {
    expect(of('listener 1\nplugin /usr/lib/mosquitto_sparkplug_aware.so').sparkplug).toMatchObject({
      certificates: true,
    });
  });

  test('time stamps are no check of logins', () => {
    const text = 'listener 1 127.0.0.1\nallow_anonymous true\nplugin /usr/lib/mosquitto_message_timestamp.so';
    expect(listeners(text)).toEqual(['tcp 127.0.0.1:1 open']);
    expect(told(text)).toContain('not carried over: messages get no User Property');
  });
});

test('max_topic_alias before the first listener gets one verdict', () => {
  expect(told('max_topic_alias 20\nlistener 1').match(/: max_topic_alias: /g)).toHaveLength(1);
});
