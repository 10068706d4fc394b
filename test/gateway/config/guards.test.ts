// Neither a lock nor `rollout --exact` lets somebody in: src/gateway/config/{guards,locks,revocations}.ts.
import { writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { leavesOf as keptLeaves, readKept, valueAt } from '../../../src/gateway/config/keep.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { rulingsOn } from '../../../src/gateway/config/locks.ts';
import { mayReadmit } from '../../../src/gateway/config/revocations.ts';
import { ROOT } from '../../../src/gateway/config/schema/schema.ts';
import { tempFolder } from '../../harness/folders.ts';
import { leavesOf, withValue } from '../../search/keys/changes.ts';

function load(conf: string, kept: string) {
  const cwd = tempFolder();
  writeFileSync(`${cwd}/a.conf`, conf);
  return loadConfig({ file: `${cwd}/a.conf`, cwd, kept }).tree;
}

const SSL = 'listeners.ssl { keyfile = k, certfile = c }';
const DEMAND = 'cacertfile = ca, verify_peer = true, fail_if_no_peer_cert = true';
const NNG = 'bridges.nng.pub.p { enable = true, pub_url = "tcp://127.0.0.1:1", forwards = [{ local_topic = a }] }';
const HTTP = 'http_server { username = a, password = b }';

test.each([
  [SSL, `listeners.ssl { ${DEMAND} }`, 'listeners.ssl'],
  [SSL, `listeners.ssl { ${DEMAND} }`, 'listeners.ssl.*'],
  [SSL, 'listeners.ssl { psk_file = p, keyfile = null, certfile = null }', 'listeners'],
  [SSL, 'listeners.ssl.enable = false', 'listeners'],
  [`${SSL}, listeners.tcp {}`, 'listeners.tcp = null', 'listeners'],
  ['', 'listeners.tcp.allow_anonymous = false', 'listeners'],
  [NNG, 'bridges.nng.pub.p.enable = false', 'bridges'],
  [NNG, 'bridges.nng.pub.p = null', 'bridges.nng'],
  [HTTP, `http_server.tls { keyfile = k, certfile = c, ${DEMAND} }`, 'http_server'],
  ['http_server {}', 'http_server.users.timeout { password = p, role = admin }', 'http_server'],
  ['', 'auth.password.timeout = p', 'auth'],
  ['', 'auth { no_match = deny, acl.rules = [{ permit = allow, username = a }] }', 'auth.*'],
  ['', 'mqtt.clientid_prefix = a', 'mqtt'],
  ['', 'plugins = [a.mjs]', 'plugins'],
])('over "%s", the kept "%s" outlasts --exact and a lock of %s', (conf, kept, lock) => {
  const [before, after] = [load(conf, kept), load(conf, '')];
  const locked = load(`${conf}\nremote_changes.locked = ["${lock}"]`, kept);
  expect({ ...locked, remote_changes: null }).toEqual({ ...before, remote_changes: null });
  expect(keptLeaves(readKept('', kept)).some(({ path }) => mayReadmit(path, before, after))).toBe(true);
});

test.each([
  [SSL, 'listeners.ssl { max_connections = 7, connect_timeout = 7s, certfile = d }', 'listeners'],
  [SSL, 'listeners.ws { mount_point = "a/" }', 'listeners'],
  [NNG, 'bridges.nng.pub.p { spool = 7MB, queue.max_count = 7 }', 'bridges'],
  ['', NNG, 'bridges'],
  ['', HTTP, 'http_server'],
  ['auth.password.a = p', 'auth.password.b = p', 'auth'],
  ['auth.password.a = p', 'auth { allow_anonymous = true, session_owner = client_id }', 'auth'],
])('over "%s", the kept "%s" ends with --exact or a lock of %s', (conf, kept, lock) => {
  const [before, after] = [load(conf, kept), load(conf, '')];
  expect(load(`${conf}\nremote_changes.locked = [${lock}]`, kept)[lock]).toEqual(after[lock]);
  expect(keptLeaves(readKept('', kept)).filter(({ path }) => mayReadmit(path, before, after))).toEqual([]);
});

const PROXY = 'proxy.p { bind = "127.0.0.1:1", default = local }, auth.password.a = p';
const REP = 'bridges.nng.rep.r { enable = true, rep_url = "ipc:///a", topics = a }';

test.each([
  [`${SSL}, auth.password.a = p`, 'listeners.ssl.bind', '"127.0.0.1:1"', '"*:1"'],
  [HTTP, 'http_server.ip_addr', '"::1"', '"10.0.0.1"'],
  [HTTP, 'metrics.auth', 'BASIC', 'none'],
  ['listeners.unix.path = /a', 'listeners.unix.mode', '600', '"0660"'],
  ['', 'listeners.ws.origins', 'a.example', '["*"]'],
  ['listeners.tcp.proxy_protocol = on', 'listeners.tcp.proxy_protocol_from', '"10.0.0.1"', '[]'],
  ['listeners.tcp.proxy_protocol = on', 'listeners.tcp.proxy_protocol_certificate', 'required', 'off'],
  ['', 'auth.session_owner', 'USER', 'Client_Id'],
  ['', 'auth.limits.per_user', '5', '0'],
  ['', 'auth.limits.exempt', '[]', '["::1"]'],
  [PROXY, 'proxy.p.allow', '["clientid == a"]', '["clientid == b", "clientid == a"]'],
  [PROXY, 'proxy.p.deny', '["clientid == a"]', '[]'],
  ['', 'auth.check_retain_source', 'on', 'off'],
  ['', 'auth.dynamic_security.control_topic', 'off', 'on'],
  ['listeners.tcp.bind = "[::]:1"', 'listeners.tcp.ipv6_only', 'on', 'off'],
  ['', 'listeners.tcp.bind', '"0.0.0.0:1"', '"[::]:1"'],
  [PROXY, 'proxy.p.non_mqtt', 'close', 'pass'],
  [PROXY, 'proxy.p.enable', 'no', 'yes'],
  [REP, 'bridges.nng.rep.r.rep_url', '"ipc:///a"', '"tcp://0.0.0.0:1"'],
  [REP, 'bridges.nng.rep.r.rep_url', '"inproc://a"', '"ipc:///a"'],
  [REP, 'bridges.nng.rep.r.rep_url', '"tcp://10.0.0.1:1"', '["tcp://10.0.0.1:2", "tcp://10.0.0.2:1"]'],
  [REP, 'bridges.nng.rep.r.ipc_mode', '"0600"', '"0666"'],
  [REP, 'bridges.nng.rep.r.topics', 'a', '[a, b]'],
  [REP, 'bridges.nng.rep.r.publish', 'off', 'on'],
])('over "%s", a locked %s is %s rather than %s, whichever was kept', (conf, key, narrow, wide) => {
  const withValues = (own: string, kept: string) =>
    load(`${conf}\n${key} = ${own}\nremote_changes.locked = ${key}`, kept && `${key} = ${kept}`);
  for (const tree of [withValues(narrow, wide), withValues(wide, narrow)]) expect(tree).toEqual(withValues(narrow, ''));
});

test('a lock does not open a listener whose file sets the wider value', () => {
  const conf = `${SSL}, listeners.ssl.fail_if_no_peer_cert = false, remote_changes.locked = [listeners]`;
  expect(valueAt(load(conf, `listeners.ssl { ${DEMAND} }`), ['listeners', 'ssl', 'fail_if_no_peer_cert'])).toBe(true);
});

test('of all keys of blocks that listen or admit, and of future ones, only these are undone unasked', () => {
  const [byExact, byLock] = [new Set<string>(), new Set<string>()];
  for (const block of ['listeners', 'auth', 'bridges.nng', 'proxy', 'http_server', 'metrics', 'site.operators'])
    for (const leaf of leavesOf(ROOT, {}, block.split('.'))) {
      const known = leaf.path.join('.').split('.0')[0].split('.');
      const parent = known.slice(0, -1);
      for (const path of [known, [...parent, 'future']]) {
        const [before, after] = ['a', 'b'].map((value) => withValue({}, path, value));
        const files = readKept('', JSON.stringify(withValue({}, parent, {})));
        const kept = readKept('', JSON.stringify(before));
        const name = path
          .join('.')
          .replace(/^.*\.x\./, '')
          .replace(/^(queue|limit_conn|access_log|topic_routing|next_upstream)\..*/, '$1');
        if (!mayReadmit(path, before, after)) byExact.add(name);
        else if (rulingsOn(keptLeaves(kept), [[path[0]]], { files, kept })[0].fate !== 'stays') byLock.add(name);
      }
    }
  expect(
    [...byLock]
      .sort()
      .join(' ')
      .replace(/(.{80,}?) /g, '$1\n'),
  ).toMatchInlineSnapshot(`
    "auth.jwt.enable auth.jwt.issuer_discovery auth.jwt.jwks_url auth.jwt.keyfile auth.jwt.secret
    auth.ldap.enable auth.password auth.password_file auth.scram_file http_server.ip_addr
    http_server.password http_server.username password password_file public_key"
  `);
  expect(
    [...byExact]
      .sort()
      .join(' ')
      .replace(/(.{80,}?) /g, '$1\n'),
  ).toMatchInlineSnapshot(`
    "access_log affinity auth.http_auth.connect_timeout auth.http_auth.pool_size auth.http_auth.timeout
    auth.jwt.jwks_timeout auth.ldap.pool_size auth.ldap.timeout auto_clientid_prefix
    certfile certificates connect_timeout delay_acks driver failed_reply forwards half_close
    http_server.last_values http_server.limit_conn http_server.max_body http_server.tls.certfile
    http_server.tls.key_password http_server.tls.keyfile http_server.tls.max_record_size
    http_server.tls.ocsp_file idle_timeout key_password keyfile later_reply limit_conn
    max_attempts max_connections max_qos max_record_size min_peers next_upstream ocsp_file
    order overflow preread_max_bytes preread_timeout psk_hint queue reconnect_max recv_max_size
    reject replay_rate requests resend_after send_buffer spool subscription tls.cert
    tls.certfile tls.certificates tls.key tls.key_password tls.keyfile tls.max_record_size
    tls.ocsp_file topic_routing trusted_network udp_timeout websocket.max_message_size
    window work work_timeout"
  `);
});
