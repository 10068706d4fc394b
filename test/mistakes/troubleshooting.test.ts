// Commits each mistake of troubleshooting.md with the settings of the Debian package, and reads the place that its row
// names. A row without a test fails the last test.
import { spawnSync } from 'node:child_process';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer as createWebServer } from 'node:http';
import { createServer } from 'node:net';
import type { IClientOptions } from 'mqtt';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import { textOrEmpty } from '../../src/core/base/system/optional-files.ts';
import { runCli } from '../../src/tools/cli/cli.ts';
import { checkClock } from '../../src/tools/cli/doctor/machine.ts';
import { Authority, hasOpenssl, type KeyPair } from '../harness/certificates.ts';
import { fakeIo } from '../harness/io.ts';
import { gatewayProgram } from '../harness/kill-gateway.ts';
import { onLoopback } from '../harness/loopback.ts';
import { freePort } from '../harness/port.ts';
import { HELLO } from '../harness/raw-sp.ts';
import { sendText } from '../harness/sp-sockets.ts';
import { METER, PackagedBox, startedBox, USERS } from './box.ts';

const NOBODY = 65_534;
/** Copies that start a loop: too few to look like one, and enough to keep it fast on a busy machine. */
const CIRCLING = 30;
const isRoot = process.getuid?.() === 0;
const tested: string[] = [];

/** The title of a test. @param words from the first cell of its row, or from the heading of its section */
function row(words: string, mistake: string): string {
  tested.push(words);
  return `${words}: ${mistake}`;
}

async function asNobody<T>(work: () => Promise<T>): Promise<T> {
  process.setegid?.(NOBODY);
  process.seteuid?.(NOBODY);
  try {
    return await work();
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}

const uplink = (port: number, keys = '', name = 'up'): string =>
  `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 4, ${keys} }\n`;

describe('it does not start', () => {
  async function tidegate({ file, env }: PackagedBox, command = 'start', before = ''): Promise<string> {
    const { main } = await gatewayProgram();
    const words = ['-c', `${before} exec "$@"`, 'sh', process.execPath, main, command, '-c', file];
    const { status, stdout, stderr } = spawnSync('/bin/sh', words, { env, encoding: 'utf8', timeout: 60_000 });
    return `${status} ${stdout}${stderr}`;
  }

  test(row('exit code 78', 'a misspelt key'), async () => {
    const box = new PackagedBox('bridges.nng.sub.in.subscription = [{ remote_topc = a }]');
    expect(await tidegate(box)).toMatch(/^78 .*tidegate.conf:\d+:\d+.*remote_topic/s);
  });
  test(row('already in use', 'another program has the port'), async () => {
    const port = await onLoopback(createServer());
    await expect(startedBox(`listeners.tcp.bind = "127.0.0.1:${port}"`)).rejects.toThrow(
      /cannot listen.*address already in use/,
    );
  });
  const isPrivileged = Number(textOrEmpty('/proc/sys/net/ipv4/ip_unprivileged_port_start')) > 883;
  test.skipIf(!isRoot || !isPrivileged)(
    row('below 1024', 'no capability (needs uid 0, privileged ports)'),
    async () => {
      const box = new PackagedBox('listeners.tcp.bind = "127.0.0.1:883"');
      chmodSync(box.folder, 0o777);
      expect(await asNobody(() => box.doctor())).toMatch(/no permission.*CAP_NET_BIND_SERVICE/s);
    },
  );
  test(row('the store cannot be opened', 'a second gateway uses it'), async () => {
    const second = new PackagedBox(`persistence.path = "${(await startedBox()).folder}/tidegate.db"`);
    expect(await tidegate(second)).toMatch(/the store cannot be opened.*tidegate.db/);
  });
  test(row('STO-DAMAGED', 'the store is damaged'), async () => {
    const box = new PackagedBox();
    writeFileSync(`${box.folder}/tidegate.db`, `SQLite format 3\0${'x'.repeat(8176)}`);
    await (await box.start()).shows('log', /STO-DAMAGED/);
  });
  test.skipIf(process.platform !== 'linux')(row('file descriptors', 'a low limit (needs Linux)'), async () => {
    expect(await tidegate(new PackagedBox(), 'doctor', 'ulimit -n 300;')).toMatch(/LimitNOFILE/);
  });
  test.each([
    ['a password file', 'auth.password_file = "/etc/tidegate/absent"'],
    ['an ACL file', 'auth.acl_file = "/etc/tidegate/absent"'],
    ['a certificate', 'listeners.ssl { bind = "127.0.0.1:0", keyfile = absent, certfile = absent }'],
  ])(row('no such file', 'a wrong path of %s'), async (_, edit) => {
    await expect(startedBox(edit)).rejects.toThrow(/absent.*no such file/);
  });
});

describe('a client cannot connect', () => {
  test.each<[string, IClientOptions, RegExp]>([
    ['a wrong password', { ...METER, password: 'wrong-secret' }, /username=meter.*the password is wrong/],
    ['an unknown user', { ...METER, username: 'metre' }, /username=metre.*do not include this name/],
    ['no password', { username: 'meter' }, /without a password/],
    ['no user', {}, /allow_anonymous/],
  ])(row('not authorized', '%s'), async (_, login, words) => {
    const box = await startedBox(USERS);
    expect([await box.refusal(login), await box.refusal({ ...login, protocolVersion: 5 })]).toEqual([5, 0x87]);
    await box.shows('log', new RegExp(`CON-REFUSED.*${words.source}`));
    expect(await box.ctl('log')).not.toContain('secret');
  });
  test(row('not authorized', 'a wrong password with the aedes engine'), async () => {
    const box = await startedBox(`${USERS} broker.engine = aedes, persistence.enable = false`);
    await box.refusal({ ...METER, password: 'wrong' });
    await box.shows('log', /CON-REFUSED.*bad-password/);
  });
  test(row('identifier rejected', 'the session of another user'), async () => {
    const box = await startedBox(USERS);
    await box.device({ ...METER, clientId: 'a', clean: false });
    expect(await box.refusal({ ...METER, username: 'other', clientId: 'a', clean: false })).toBe(2);
    await box.shows('log', /CON-REFUSED.*auth.session_owner/);
  });
  test(row('identifier rejected', 'a persistent session without an id'), async () => {
    const box = await startedBox();
    expect(await box.raw(box.port, '100c 00044d515454 04 00 003c 0000').take(4)).toBe('20020002');
    await box.shows('log', /CON-REFUSED.*empty client id/);
  });
  test(row('server unavailable', 'too many sessions'), async () => {
    const box = await startedBox('mqtt.max_sessions = 1');
    await box.device({ clientId: 'a', clean: false });
    expect(await box.refusal({ clientId: 'b', clean: false })).toBe(3);
    await box.shows('log', /CON-REFUSED.*mqtt.max_sessions/);
  });
  test(row('connection refused', 'the listener is on loopback'), async () => {
    const box = await startedBox(`listeners.tcp.bind = "127.0.0.1:${await freePort()}"`);
    expect(await box.doctor()).toMatch(/listeners\.tcp: .*only this machine can connect/);
  });
  test(row('closed at once', 'the listener is full'), async () => {
    const box = await startedBox('listeners.tcp.max_connections = 1');
    await box.device();
    await box.refusal();
    await box.shows('log', /LSN-FULL.*max_connections/);
  });
  test(row('closed at once', 'CONNECT comes too late'), async () => {
    const box = await startedBox('listeners.tcp.connect_timeout = 1s');
    box.raw(box.port);
    await box.shows('log', /CON-REFUSED.*connect_timeout/);
  });
  const WS = 'listeners.ws.bind = "127.0.0.1:0/mqtt"';
  test.each<[string, string, IClientOptions, RegExp]>([
    ['TLS on a plain port', '', { protocol: 'mqtts' }, /TLS on a plain port/],
    ['WebSocket on a plain port', '', { protocol: 'ws' }, /HTTP on an MQTT port/],
    ['plain MQTT on a WebSocket port', WS, {}, /expects WebSocket/],
    ['a wrong WebSocket path', WS, { protocol: 'ws', path: '/ws' }, /must be \/mqtt/],
  ])(row('closed at once', '%s'), async (_, edit, options, words) => {
    const box = await startedBox(edit);
    await box.refusal(options);
    await box.shows('log', words);
  });
});

describe.skipIf(!hasOpenssl())('certificates (needs openssl)', () => {
  let made: { authority: Authority; server: KeyPair } | undefined;
  afterAll(() => made?.authority.remove());
  function pki(): NonNullable<typeof made> {
    const authority = made?.authority ?? new Authority();
    made ??= { authority, server: authority.issue({ name: 'box', alt: ['IP:127.0.0.1'] }) };
    return made;
  }
  function tlsBox(keys = ''): Promise<PackagedBox> {
    const { authority, server } = pki();
    return startedBox(`listeners.ssl { bind = "127.0.0.1:0", cacertfile = "${authority.ca}", verify_peer = false
      keyfile = "${server.key}", certfile = "${server.cert}", ${keys} }`);
  }
  const MUTUAL = 'verify_peer = true, fail_if_no_peer_cert = true';
  const showing = (own?: KeyPair): IClientOptions => ({
    protocol: 'mqtts',
    ca: readFileSync(pki().authority.ca),
    ...(own && { key: readFileSync(own.key), cert: readFileSync(own.cert) }),
  });

  test.each<[string, () => IClientOptions, RegExp]>([
    ['no TLS on a TLS port', () => ({}), /without TLS/],
    ['no client certificate', () => showing(), /requires a client certificate/],
    ['a certificate of another authority', () => showing(pki().authority.alone('meter')), /tls-unknown-ca/],
    ['an expired certificate', () => showing(pki().authority.issue({ name: 'old', expired: true })), /tls-expired/],
  ])(row('a TLS error', '%s'), async (_, options, words) => {
    const box = await tlsBox(MUTUAL);
    await box.refusal(options());
    await box.shows('log', new RegExp(`CON-REFUSED.*${words.source}`));
  });
  test(row('a TLS error', 'the device does not trust the gateway'), async () => {
    const box = await tlsBox();
    await box.refusal({ protocol: 'mqtts' });
    await box.shows('log', /CON-REFUSED.*not trust the listener's certificate/);
  });
  test(row('no such file', 'a key that belongs to another certificate'), async () => {
    await expect(tlsBox(`keyfile = "${pki().authority.alone('other').key}"`)).rejects.toThrow(
      /mismatch|not match|belong/,
    );
  });
  test(row('bad user name', 'a certificate without a name'), async () => {
    const box = await tlsBox(`${MUTUAL}, use_identity_as_username = true`);
    expect(await box.refusal(showing(pki().authority.issue({ name: null })))).toBe(4);
    await box.shows('log', /CON-REFUSED.*user name from the client's certificate/);
  });
  test(row('tls_verify_failed', 'an uplink does not know the authority'), async () => {
    const box = await startedBox(uplink((await tlsBox()).port).replace('mqtt-tcp', 'tls+mqtt-tcp'));
    await box.shows('bridges', /error.*tls_verify_failed: .*certificate/);
  });
});

describe('a message does not arrive', () => {
  async function boxWithAcl(): Promise<PackagedBox> {
    const box = new PackagedBox(`${USERS} auth.acl_file = "/etc/tidegate/acl"`);
    writeFileSync(`${box.folder}/acl`, 'user meter\ntopic sensor/#\n');
    return box.start();
  }

  test(row('does not arrive', 'the ACL denies a publish'), async () => {
    const box = await boxWithAcl();
    await (await box.device({ ...METER, clientId: 'm1' })).publishAsync('sensors/1', '21');
    await box.shows('log', /AUTH-DENIED.*sensors\/1/);
    await box.shows('drops', /denied/);
    await box.shows('explain m1 publish sensors/1', /^denied/);
  });
  test(row('does not arrive', 'the ACL denies a subscription'), async () => {
    const box = await boxWithAcl();
    (await box.device(METER)).subscribe('result/#');
    await box.shows('log', /AUTH-DENIED.*subscribe.*result\/#/);
  });
  test(row('`denied`', 'the ACL forgets the bridge'), async () => {
    const box = await boxWithAcl();
    sendText((await box.join('pub0', 'in')).socket, 'result/a:1');
    await box.shows('bridges', /denied.*may not publish "result\/a"/);
  });
});

describe('a bridge does not forward', () => {
  async function nng(line: string): Promise<string> {
    const io = fakeIo();
    await runCli(['nng', ...line.split(' ')], io);
    return io.stdout.text() + io.stderr.text();
  }

  test(row('0 peers', 'a wrong path'), async () => {
    const box = await startedBox();
    const { socket } = box.dial('sub0', 'output');
    await expect.poll(() => socket.endpoints()[0].lastError).toMatch(/output.ipc: no such file/);
    await box.shows('bridges', /listening +ipc:\S+\/out.ipc/);
  });
  test.skipIf(!isRoot)(row('0 peers', 'no right to the socket (needs uid 0)'), async () => {
    const box = await startedBox();
    await asNobody(async () => {
      const { socket } = box.dial('sub0', 'out');
      await expect.poll(() => socket.endpoints()[0].lastError).toMatch(/permission denied.*ipc_group/);
    });
  });
  test(row('0 peers', 'the process dials the MQTT port'), async () => {
    const box = await startedBox();
    box.raw(box.port, HELLO.sub);
    await box.shows('log', /SP \(nng\) peer on an MQTT port/);
  });
  test(row('0 peers', 'an MQTT client dials the bridge'), async () => {
    const box = await startedBox();
    box.raw(`${box.folder}/out.ipc`, '100c 00044d515454 04 02 003c 0000');
    await box.shows('bridges', /does not speak SP/);
  });
  test(row('never dials again', 'the job waits until the process is restarted'), async () => {
    const box = await startedBox(`bridges.nng.req.jobs { enable = true, req_url = "ipc:///run/tidegate/jobs.ipc"
      work = [{ local_topic = job, frame = payload }] }`);
    const stuck = box.raw(`${box.folder}/jobs.ipc`, HELLO.rep);
    await box.shows('bridges', /jobs +nng req +connected/);
    await (await box.device()).publishAsync('job', 'reading-1', { qos: 1 });
    await stuck.until(() => stuck.bytes.includes('reading-1'));
    stuck.destroy();
    await box.shows('bridges', /jobs +nng req +listening/);
    const restarted = box.raw(`${box.folder}/jobs.ipc`, HELLO.rep);
    await restarted.until(() => restarted.bytes.includes('reading-1'));
  });
  test(row('get nothing', 'a wrong prefix in the subscriber'), async () => {
    const box = await startedBox();
    const printed = nng(`sub --dial ipc://${box.folder}/out.ipc --count 1`);
    await box.shows('bridges', /out +nng pub +connected/);
    await (await box.device()).publishAsync('sensor/1', '21');
    expect(await printed).toContain('sensors:21');
  });
  test.each([
    ['delimiter', 'result/a;21'],
    ['prefix', 'Result/a:21'],
  ])(row('`unmatched`', 'a wrong %s'), async (_, frame) => {
    const box = await startedBox();
    sendText((await box.join('pub0', 'in')).socket, frame);
    await box.shows('bridges', new RegExp(`UNMATCHED.*1, the last begins "${frame}"`, 's'));
    await box.shows('log', /NNG-UNMATCHED.*the prefix "result" and the delimiter ":"/);
  });
  test(row('socket type', 'a process dials with the wrong one, until it is corrected'), async () => {
    const box = await startedBox();
    await box.raw(`${box.folder}/out.ipc`, HELLO.pull).closed();
    for (const place of ['bridges', 'status', 'log']) await box.shows(place, /is pull0, but pub0 works only with sub0/);
    await box.join('sub0', 'out');
    expect(await box.ctl('bridges')).not.toContain('pull0');
  });
  test(row('socket type', 'the bridge dials the wrong one'), async () => {
    const other = await startedBox();
    const box = await startedBox(`bridges.nng.sub.in { mode = dial, sub_url = "ipc://${other.folder}/in.ipc" }`);
    await box.shows('bridges', /is sub0, but sub0 works only with pub0/);
  });
  test(row('socket type', 'two processes dial a pair'), async () => {
    const box = await startedBox(
      'bridges.nng.pair.p { enable = true, protocol = pair0, pair_url = "ipc:///run/tidegate/p.ipc" }',
    );
    await box.join('pair0', 'p');
    box.dial('pair0', 'p');
    await box.shows('bridges', /a pair has only one/);
  });
  test(row('large frames', 'one of two subscribers has the usual limit'), async () => {
    const box = await startedBox('mqtt.max_packet_size = 4MB');
    await box.join('sub0', 'out');
    await box.join('sub0', 'out', { recvMaxSize: 1 << 20 });
    await (await box.device()).publishAsync('sensor/camera', Buffer.alloc(1_500_000));
    for (const place of ['bridges', 'log']) await box.shows(place, /1500008 bytes.*NNG_OPT_RECVMAXSZ/);
  });
  test(row('large frames', "a process exceeds the bridge's limit"), async () => {
    const box = await startedBox('bridges.nng.sub.in.recv_max_size = 1KB');
    sendText((await box.join('pub0', 'in')).socket, `result:${'x'.repeat(2000)}`);
    await box.shows('bridges', /recv_max_size, which is 1024 bytes/);
  });
  test(row('CONNACK code', 'a wrong password at the remote'), async () => {
    const box = await startedBox(uplink((await startedBox(USERS)).port, 'username = meter, password = wrong'));
    await box.shows('bridges', /error.*not.authori/i);
  });
  test(row('gets no CONNACK', "the port is a web server's"), async () => {
    const port = await freePort();
    const web = createWebServer().listen(port, '127.0.0.1');
    onTestFinished(() => void web.close());
    await (await startedBox(uplink(port))).shows('bridges', /a web server answers/);
  });
  test(row('`retrying`', 'a wrong port of the remote'), async () => {
    await (await startedBox(uplink(await freePort()))).shows('bridges', /retrying.*connection refused/);
  });
  test(row('GW-STALLED', 'the worker has not been started'), async () => {
    let aheadMs = 0;
    const ticks: (() => void)[] = [];
    const clock: Clock = {
      ...systemClock,
      mono: () => systemClock.mono() + aheadMs,
      every: (ms, tick) => {
        if (ms >= 1000 && ms <= 5000) ticks.push(tick);
        return systemClock.every(ms, tick);
      },
    };
    const box = await startedBox(
      `bridges.nng.push.jobs { enable = true, push_url = "ipc:///run/tidegate/jobs.ipc"
      forwards = [{ local_topic = job, qos = 1 }], queue.max_count = 100 }`,
      clock,
    );
    await (await box.device()).publishAsync('job', '1', { qos: 1 });
    for (; aheadMs < 45_000; aheadMs += 1000) for (const tick of [...ticks]) tick();
    await box.shows('log', /GW-STALLED.*jobs/);
  });
  test.each([
    ['directly', '{ remote_topic = sensors, nng_delimiter = ":", local_topic = "sensor/x" }]'],
    ['through a rule', '{ remote_topic = sensors, nng_delimiter = ":" }]\nrules.r { from = sensors, to = "sensor/x" }'],
  ])(row('Messages repeat', 'a process sends back what it gets, %s'), async (_, edit) => {
    const box = await startedBox(`bridges.nng.sub.in.subscription = [${edit}`);
    const [reader, writer] = [await box.join('sub0', 'out'), await box.join('pub0', 'in')];
    reader.socket.onMessage(() => void sendText(writer.socket, 'sensors:21'));
    for (let i = 0; i < CIRCLING; i++) sendText(writer.socket, 'sensors:21');
    await box.shows('log', /NNG-LOOP/);
    await box.shows('status', /warning.*sensor\/x keeps coming from the bridge in/);
  });
  test(row('Messages repeat', 'two MQTT bridges and a rule form a loop'), async () => {
    const { port } = await startedBox('persistence.enable = false');
    const box = await startedBox(
      `${uplink(port, 'forwards = [{ local_topic = out, qos = 1 }]')}
      ${uplink(port, 'subscription = [{ remote_topic = out, local_topic = back, qos = 1 }]', 'down')}
      rules.again { from = back, to = out }`,
    );
    await box.shows('bridges', /(mqtt +connected.*){2}/s);
    const device = await box.device();
    await Promise.all(Array.from({ length: CIRCLING }, () => device.publishAsync('out', '21', { qos: 1 })));
    await box.shows('log', /MQB-LOOP/);
    // If a busy machine spoils the bridge's test for a loop, the next one follows a minute later.
    await expect
      .poll(() => box.ctl('status'), { timeout: 150_000, interval: 250 })
      .toMatch(/degraded +bridges.mqtt.up: messages on out circle in a loop/);
  });
});

describe('limits and load', () => {
  const metric = async (box: PackagedBox, name: string): Promise<number> =>
    Number(new RegExp(`^${name} (\\S+)`, 'm').exec(await (await box.http('/metrics')).text())?.[1]);

  test(row('0x97', 'a queue is full'), async () => {
    const box = await startedBox(uplink(await freePort(), 'forwards = [{ local_topic = t }], queue.max_count = 1'));
    const device = await box.device();
    for (const payload of '123') device.publish('t', payload, { qos: 1 }, () => {});
    await box.shows('status', /it is full: see .*max_count/);
    await box.shows('log', /QUE-FULL.*max_count/);
  });
  test(row('0x97', 'a limit is reached'), async () => {
    const box = await startedBox('mqtt.max_retained_messages = 1');
    const device = await box.device({ protocolVersion: 5 });
    await device.publishAsync('a', '1', { qos: 1, retain: true });
    await expect(device.publishAsync('b', '2', { qos: 1, retain: true })).rejects.toMatchObject({ code: 0x97 });
    await box.shows('log', /SES-LIMIT.*retained/);
  });
  test(row('0x93', 'a burst at QoS 2'), async () => {
    const box = await startedBox('mqtt.max_awaiting_rel = 2');
    const peer = box.raw(box.port, '100e 00044d515454 05 02 003c 00 000161');
    for (const id of [1, 2, 3]) peer.write(`3406 000174 000${id} 00`);
    await box.shows('log', /CLI-PROTOCOL.*reasonCode=147.*more than 2 publishes without/);
  });
  test(row('eventloop_lag', 'the processor is busy'), async () => {
    const box = await startedBox();
    const block = setInterval(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100), 20);
    onTestFinished(() => clearInterval(block));
    await expect.poll(() => metric(box, 'nodejs_eventloop_lag_p99_seconds')).toBeGreaterThan(0.05);
  });
  test(row('tidegate_store_', 'acknowledgements wait for the disk'), async () => {
    const box = await startedBox();
    const before = await metric(box, 'tidegate_store_batches_total');
    await (await box.device()).publishAsync('t', '1', { qos: 1, retain: true });
    expect(await metric(box, 'tidegate_store_batches_total')).toBeGreaterThan(before);
  });
  test(row('`queued`', 'a client does not read'), async () => {
    const box = await startedBox();
    const reader = await box.device({ protocolVersion: 5, properties: { receiveMaximum: 1 } });
    await reader.subscribeAsync('t', { qos: 1 });
    reader.handleMessage = () => {};
    const device = await box.device();
    for (let i = 0; i < 4; i++) device.publish('t', '1', { qos: 1 });
    await box.shows('clients --json', /"queued": ?3/);
  });
  test(row('overflow = block', 'a process does not read'), async () => {
    const box = await startedBox('bridges.nng.pub.out { overflow = block, send_buffer = 64KB }');
    (await box.join('sub0', 'out')).socket.pause();
    const device = await box.device();
    for (let i = 0; i < 100; i++) device.publish('sensor/1', Buffer.alloc(30_000), { qos: 1 });
    await box.shows('bridges', /OLDEST/);
  });
  test(row('Memory usage', 'retained messages pile up'), async () => {
    const box = await startedBox();
    await (await box.device()).publishAsync('t', Buffer.alloc(100_000), { qos: 1, retain: true });
    expect(await metric(box, 'tidegate_memory_counted_bytes\\{kind="retained"\\}')).toBeGreaterThan(100_000);
  });
});

test(row('has no effect', 'the key requires a restart'), async () => {
  const box = await startedBox();
  box.edit('persistence.path = "/var/lib/tidegate/other.db"');
  expect(await box.ctl('reload')).toMatch(/need a restart +persistence/);
});

test(row('has no effect', 'a kept change overrides the key'), async () => {
  const box = await startedBox();
  await box.ctl('set mqtt.max_mqueue_len=50 --keep');
  box.edit('mqtt.max_mqueue_len = 70');
  expect(await box.ctl('reload')).toContain('ctl unset mqtt.max_mqueue_len');
});

test(row('The clock jumped', 'it was never set'), async () => {
  expect(await checkClock(async () => null, 0)).toMatchObject([
    { state: 'fail', advice: expect.stringContaining('certificates') },
  ]);
});

test('every row, and every section without rows, has a test', () => {
  const page = readFileSync(new URL('../../docs/operation/troubleshooting.md', import.meta.url), 'utf8');
  const symptoms = page
    .split('\n## ')
    .slice(1)
    .flatMap((section) => section.match(/^\| .*? \|/gm)?.slice(1) ?? section.split('\n', 1));
  expect(symptoms.filter((symptom) => !tested.some((words) => symptom.includes(words)))).toEqual([]);
  expect(tested.filter((words) => !symptoms.some((symptom) => symptom.includes(words)))).toEqual([]);
});
