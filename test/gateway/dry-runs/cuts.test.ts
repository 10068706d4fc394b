// What a dry run lists as cut, and what a site does with such a change from a desk.
import { readFileSync } from 'node:fs';
import { connectAsync } from 'mqtt';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Timer } from '../../../src/core/base/clock.ts';
import type { Caution } from '../../../src/tools/admin/admin.ts';
import type { CutJson } from '../../../src/tools/admin/api/keeping.ts';
import { reloadText } from '../../../src/tools/cli/ctl/reload.ts';
import { Fleet, PATIENT } from '../../features/sites/fleet.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import type { TestClient } from '../../harness/client.ts';
import { FakeClock } from '../../harness/clock.ts';
import { freePort } from '../../harness/port.ts';
import { frameHex, HELLO, RawSp } from '../../harness/raw-sp.ts';
import { Site } from '../site.ts';

const BASE = 'listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false, http_server.port = 0\n';
const IN = `bridges.nng.pull.in { enable = true, pull_url = "ipc://{dir}/in"
  subscription = [{ remote_topic = s, nng_delimiter = ":" }] }\n`;
const out = (filter: string): string =>
  `bridges.nng.pub.out { enable = true, pub_url = "ipc://{dir}/out", forwards = [{ local_topic = "${filter}" }] }\n`;
const up = (filter: string): string => `bridges.mqtt.up.forwards = [{ local_topic = "${filter}", qos = 1 }]\n`;
/** Nothing listens on port 1. */
const AWAY = `bridges.mqtt.up.server = "mqtt-tcp://127.0.0.1:1"\n${up('s/#')}`;
const DESK = { by: { name: 'anna', role: 'admin', via: 'uplink' } } as const;
const ROLLOUT = 'sites rollout --settle 0 --confirm-within 1m';

/** Runs only the hourly timers: a day of all the others would take seconds. */
class HourlyClock extends FakeClock {
  private readonly hourly: (() => void)[] = [];

  override every(periodMs: number, fn: () => void): Timer {
    if (periodMs === 3_600_000) this.hourly.push(fn);
    return super.every(periodMs, fn);
  }

  strike(): void {
    for (const fn of this.hourly) fn();
  }
}

async function started(conf: string, clock?: FakeClock): Promise<Site> {
  const site = new Site(clock);
  onTestFinished(() => site.remove());
  await site.start(conf);
  return site;
}

async function cutsOf(site: Site, conf: string, caution: Caution = {}): Promise<CutJson[]> {
  const result = await site.reload(conf, { ...caution, dryRun: true });
  if (!result.ok) throw new Error(JSON.stringify(result));
  return result.report?.cuts as CutJson[];
}

async function listed(site: Site, conf: string): Promise<string[]> {
  return (await cutsOf(site, conf)).map(({ text }) => text);
}

async function client(
  site: Site,
  clientId: string,
  username: string | null = null,
  host?: string,
): Promise<TestClient> {
  const wire = site.wire(undefined, host);
  expect(await wire.connect(clientId, username)).toMatch(/^0 /);
  return wire;
}

async function peer(site: Site, name: string, hello: string, ...frames: string[]): Promise<void> {
  const socket = new RawSp(`${site.folder}/${name}`);
  onTestFinished(() => socket.destroy());
  socket.write(hello + frames.map((frame) => frameHex(frame, true)).join(''));
  const received = () => site.gateway.bridges.list().find((one) => one.name === name)?.peers[0]?.messagesReceived;
  await expect.poll(received, PATIENT).toBe(frames.length);
}

describe('a dry run', () => {
  test('lists a typo in the forwards of an NNG bridge, also over REST and in ctl', async () => {
    const site = await started(BASE + IN + out('s/#'));
    await peer(site, 'out', HELLO.sub);
    await peer(site, 'in', HELLO.push, 's/k1:1');
    expect(await listed(site, BASE + IN + out('s/+'))).toEqual([]);
    site.write('site.conf', BASE + IN + out('ss/#'));
    const { data } = await site.call('POST', '/reload?dry_run=true');
    expect(reloadText(data)).toMatch(/^cut +s\/k1 from bridge "in" would no longer reach bridge "out"$/m);
  });

  test('lists the readings that the uplink would lose while a heartbeat still passes', async () => {
    const site = await started(BASE + IN + AWAY);
    await peer(site, 'in', HELLO.push, 's/k1:1', 's/k2:2');
    await (await client(site, 'heart')).publish('s/beat', '');
    expect(await listed(site, BASE + IN + AWAY + up('s/beat'))).toEqual([
      's/k1, s/k2 from bridge "in" would no longer reach bridge "up"',
    ]);
  });

  test('lists the items of a rule that would go elsewhere, and the results that alarms would replace', async () => {
    const rule = (keys: string): string => `${BASE}${out('v/#')}rules.r { from = "s/+", ${keys} }`;
    const site = await started(rule('each = payload, to = "v/{key}"'));
    await peer(site, 'out', HELLO.sub);
    const device = await client(site, 'plc');
    await device.publish('s/1', '{"a":1}');
    const lost = (topic: string) => [`${topic} from rule "r" would no longer reach bridge "out"`];
    expect(await listed(site, rule('each = payload, to = "v/{key}", qos = 1'))).toEqual([]);
    expect(await listed(site, rule('each = payload, to = "w/{key}"'))).toEqual(lost('v/a'));
    const plain = await started(rule('to = "v/{1}"'));
    await peer(plain, 'out', HELLO.sub);
    await (await client(plain, 'plc')).publish('s/1', '1');
    expect(await listed(plain, rule('to = "v/{1}", silent_for = 1m'))).toEqual(lost('v/1'));
  });

  test('lists the meters that a new bind shuts out, also one that connects for each message', async () => {
    const port = await freePort();
    const conf = (host: string): string => `${BASE}listeners.tcp.bind = "${host}:${port}", auth.password.u = pw-u`;
    const site = await started(conf('0.0.0.0'));
    await client(site, 'dashboard', 'u');
    await client(site, 'meter-1', 'u', '127.0.0.2');
    const sleeper = await client(site, 'meter-2', 'u', '127.0.0.2');
    await sleeper.publish('s/m', '1');
    await sleeper.end();
    expect(await listed(site, conf('127.0.0.1'))).toEqual([
      'client "meter-1", client "meter-2" could not connect again: nothing would listen at the address in use',
    ]);
    expect(await listed(site, conf('0.0.0.0').replace('pw-u', 'new'))).toEqual([
      expect.stringMatching(/^client "dashboard", .* the password would change$/),
    ]);
  });

  test("lists the commands that an ACL would keep from a valve's subscription", async () => {
    const conf = `${BASE}auth { password { valve = pw-valve, plc = pw-plc }, acl_file = "{dir}/acl" }`;
    const site = new Site();
    onTestFinished(() => site.remove());
    site.write('acl', 'user plc\ntopic write cmd/#\nuser valve\ntopic write s/#\ntopic read cmd/#');
    await site.start(conf);
    await (await client(site, 'v1', 'valve')).subscribe('cmd/v1', 'cmd/all');
    await (await client(site, 'plc', 'plc')).publish('cmd/v1', 'open');
    site.write('acl', 'user plc\ntopic write cmd/#\nuser valve\ntopic write s/#');
    expect(await listed(site, conf)).toEqual([
      'cmd/v1 from client "plc" would no longer reach client "v1"',
      // No command for all valves has come lately.
      'client "v1" would no longer receive anything on cmd/all',
    ]);
  });

  test('lists the acknowledged messages that a new persistence.path leaves behind', async () => {
    const conf = (file: string): string => `${BASE}${AWAY}persistence { enable = true, path = "{dir}/${file}" }`;
    const site = await started(conf('old.db'));
    expect(await listed(site, conf('new.db'))).toEqual([]);
    const meter = await client(site, 'meter');
    for (let i = 0; i < 50; i++) await meter.publish('s/m', String(i));
    expect(await listed(site, conf('new.db'))).toEqual([
      '50 acknowledged messages for bridge "up" would stay behind in the old store',
    ]);
  });

  test.for([
    ['max_message_rate', 1],
    ['max_byte_rate', 100],
  ] as const)('lists a %s that is too low, also between two bursts', async ([key, perMessage]) => {
    const clock = new FakeClock();
    const conf = `${BASE}${IN}${AWAY}mqtt.sys_interval = 0\n`;
    const site = await started(conf, clock);
    const lists = (rate: number) => listed(site, `${conf}bridges.mqtt.up.${key} = ${rate * perMessage}`);
    const cut = [`bridge "up" would fall behind: its messages come faster than ${key} allows`];
    await peer(site, 'in', HELLO.push, ...Array(150).fill(`s/m:${'x'.repeat(100)}`));
    await clock.advanceAsync(5000);
    expect([await lists(20), await lists(40)]).toEqual([cut, []]);
    await clock.advanceAsync(55_000);
    expect([await lists(2), await lists(3)]).toEqual([cut, []]);
  });

  test('lists a typo in the result_topic of work', async () => {
    const conf = (topic: string): string => `${BASE}${AWAY}bridges.nng.req.model { enable = true
      req_url = "ipc://{dir}/model", work = [{ local_topic = "job/+", result_topic = "${topic}" }] }`;
    const site = await started(conf('s/{1}'));
    const worker = new RawSp(`${site.folder}/model`);
    onTestFinished(() => worker.destroy());
    worker.write(HELLO.rep);
    await worker.take(8);
    await (await client(site, 'camera')).publish('job/1', 'x');
    const head = await worker.take(9);
    worker.write(head + (await worker.take(Number.parseInt(head.slice(2), 16))));
    await expect
      .poll(() => listed(site, conf('ss/{1}')), PATIENT)
      .toEqual(['s/1 from bridge "model" would no longer reach bridge "up"']);
    expect(await listed(site, conf('s/1'))).toEqual([]);
  });

  test('lists a typo in the topics of a rep bridge', async () => {
    const conf = (filter: string): string => `${BASE}${AWAY}bridges.nng.rep.api { enable = true
      rep_url = "ipc://{dir}/api", publish = true, topics = ["${filter}"] }`;
    const site = await started(conf('s/#'));
    const program = new RawSp(`${site.folder}/api`);
    onTestFinished(() => program.destroy());
    // The first four bytes are the id of the request.
    program.write(HELLO.req + frameHex('....{"topic":"s/r","payload":"1"}', true).replace('2e', '80'));
    await expect
      .poll(() => listed(site, conf('ss/#')), PATIENT)
      .toEqual(['s/r from bridge "api" would no longer reach bridge "up"']);
    expect(await listed(site, conf('s/+'))).toEqual([]);
  });

  test.for(['max_packet_size', 'max_payload_size'])('lists a %s below the largest picture', async (key) => {
    const site = await started(BASE + AWAY);
    const camera = await client(site, 'camera');
    for (const bytes of [10, 9000, 10, 10]) await camera.publish('s/p', 'x'.repeat(bytes));
    expect(await listed(site, `${BASE}${AWAY}mqtt.${key} = 8000`)).toHaveLength(1);
    expect(await listed(site, `${BASE}${AWAY}mqtt.${key} = 9100`)).toEqual([]);
  });

  test.skipIf(!hasOpenssl())('lists the devices that speak only TLS 1.2 (needs openssl)', async () => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const [{ key, cert }, port] = [authority.issue({ name: 'box', alt: ['IP:127.0.0.1'] }), await freePort()];
    const conf = `${BASE}listeners.ssl { bind = "127.0.0.1:${port}", keyfile = "${key}", certfile = "${cert}" }\n`;
    const site = await started(conf);
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3']) {
      const options = { ca: readFileSync(authority.ca), clientId: maxVersion, maxVersion };
      const device = await connectAsync(`mqtts://127.0.0.1:${port}`, options);
      onTestFinished(() => device.endAsync(true));
    }
    expect(await listed(site, `${conf}listeners.ssl.min_version = "tlsv1.3"`)).toEqual([
      'client "TLSv1.2" could not connect again: TLS 1.2 would be refused',
    ]);
  });

  test('says how little it knows after a start, and names a quiet rule that goes', async () => {
    const site = await started(BASE + AWAY, new FakeClock());
    const warnings = expect.arrayContaining([
      'it knows less than a minute of traffic (topics: 0), so it may miss cuts',
      'the rule for "s/#" in bridges.mqtt.up.forwards would be removed',
    ]);
    expect(await site.reload(BASE + AWAY + up('t/#'), { dryRun: true })).toMatchObject({
      report: { cuts: [], warnings },
    });
  });

  test('remembers a topic for a day after its last message, also on a connection that stays open', async () => {
    const clock = new HourlyClock();
    const conf = (filter: string): string => `${BASE}mqtt.sys_interval = 0\nrules.r { from = "${filter}", to = r }`;
    const site = await started(conf('s/#'), clock);
    const meter = await client(site, 'meter');
    await meter.publish('s/once', '');
    for (let hour = 0; hour < 26; hour++) {
      if (hour === 23) expect((await cutsOf(site, conf('t/#')))[0].topics).toEqual(['s/once', 's/hourly']);
      await meter.publish('s/hourly', '');
      clock.strike();
    }
    expect((await cutsOf(site, conf('t/#')))[0].topics).toEqual(['s/hourly']);
  });

  test('keeps a rare device, and the id of a cut, among devices that make up their client ids', async () => {
    const site = await started(BASE + AWAY);
    const visit = async (clientId: string, topic: string): Promise<void> => {
      const wire = await client(site, clientId);
      await wire.publish(topic, '');
      await wire.end();
    };
    await visit('rare', 's/rare');
    await visit('any-0', 's/often');
    const first = await cutsOf(site, BASE);
    for (let i = 1; i < 30; i++) await visit(`any-${i}`, 's/often');
    const later = await cutsOf(site, BASE);
    expect(later.map(({ id }) => id)).toEqual(first.map(({ id }) => id));
    expect(later.map(({ sources }) => sources.length <= 9)).toEqual([true, true]);
  });

  test('says that its list may be incomplete once a source has too many topics', async () => {
    const site = await started(BASE + IN + AWAY);
    await peer(site, 'in', HELLO.push, ...Array.from({ length: 6000 }, (_, i) => `s/${i}:1`));
    await (await client(site, 'meter')).publish('s/m', '');
    expect(await site.reload(BASE + IN, { dryRun: true })).toMatchObject({
      report: {
        cuts: [{ sources: ['client:meter'] }, { sources: ['nng:in'] }],
        warnings: expect.arrayContaining([expect.stringContaining('may be incomplete')]),
      },
    });
  });

  test('of a kept change lists what a change that was not kept hides until the next start', async () => {
    const site = await started(`${BASE}auth { allow_anonymous = true, password.u = pw-u }`);
    await client(site, 'meter');
    await site.call('POST', '/config', { values: { 'listeners.tcp.allow_anonymous': true } });
    const cutsWith = async (query: string): Promise<CutJson[]> =>
      (await site.call('POST', `/config?${query}`, { values: { 'auth.allow_anonymous': false } })).data.cuts;
    expect(await cutsWith('dry_run=true')).toEqual([]);
    expect(await cutsWith('dry_run=true&keep=true')).toMatchObject([{ kind: 'lockout', sources: ['client:meter'] }]);
  });

  test('without site and http_server knows the topics, but records no source', async () => {
    const plain = BASE.replace(', http_server.port = 0', '');
    const site = await started(plain + AWAY);
    await (await client(site, 'meter')).publish('s/m', '');
    expect(await listed(site, plain)).toEqual(['s/m from any source would no longer reach bridge "up"']);
  });
});

describe('from a desk', () => {
  test('a cut changes nothing until --allow-lockout accepts it', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a', IN);
    await peer(site, 'in', HELLO.push, 's/k1:1');
    const file = fleet.hub.write('typo', up('ss/#'));
    const refused = await fleet.run(`${ROLLOUT} ${file}`);
    expect(refused.text).toContain('  a: cut: s/k1 from bridge "in" would no longer reach bridge "up"\n');
    expect([refused.code, site.logged.filter(({ id }) => id === 'GW-RELOAD')]).toEqual([1, []]);
    expect((await fleet.run(`${ROLLOUT} ${file} --allow-lockout`)).text).toContain('done: 1 changed');
  });

  test('a cut that the dry run has not listed is refused', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a');
    const meter = await client(site, 'meter');
    await meter.publish('s/listed', '');
    const conf = fleet.conf('a', up('t/#'));
    const accept = (await cutsOf(site, conf, DESK)).map(({ id }) => id);
    await meter.publish('s/later', '');
    expect(JSON.stringify(await site.gateway.reload({ ...DESK, allowLockout: true, accept }))).toMatch(
      /s\/later .*the dry run has not listed that/,
    );
  });

  test('a removed user and an old password do not count against a later trial', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a', 'auth.password { eve = pw-eve, ola = pw-ola }');
    for (const name of ['eve', 'ola']) await (await client(site, name, name)).end();
    await site.reload(fleet.conf('a', 'auth.password.ola = new'));
    await fleet.run('ctl --site a set log.level=info --confirm-within 1h');
    for (const name of ['eve', 'ola']) expect(await site.wire().connect(name, name)).not.toMatch(/^0 /);
    expect(await fleet.run('ctl --site a confirm')).toEqual({ code: 0, text: 'confirmed\n' });
  });

  test('what could not be computed is accepted only after a trial has shown it', async () => {
    const fleet = await Fleet.start();
    const site = await fleet.site('a');
    const meter = await client(site, 'meter');
    const timer = setInterval(() => void meter.publish('s/m', 'no json'), 100);
    onTestFinished(() => clearInterval(timer));
    const file = fleet.hub.write('check', 'validation.v { topics = ["s/#"], content = json }');
    const run = async (): Promise<string> => (await fleet.run(`${ROLLOUT} ${file} --allow-lockout`)).text;
    expect(await run()).toMatch(/messages on s\/m are dropped.*previous configuration again/);
    expect(await run()).toMatch(/cut: in the last trial, messages are dropped.*done: 1 changed/s);
  });

  test.skipIf(!hasOpenssl())('a renewed certificate is kept if any client returns (needs openssl)', async () => {
    const authority = new Authority();
    onTestFinished(() => authority.remove());
    const [old, renewed] = [1, 2].map(() => authority.issue({ name: 'box', alt: ['IP:127.0.0.1'] }));
    const wrong = authority.issue({ name: 'other', alt: ['DNS:other.invalid'] });
    const files = ({ key, cert }: typeof old): string => `listeners.ssl { keyfile = "${key}", certfile = "${cert}" }`;
    const [fleet, port] = [await Fleet.start(), await freePort()];
    await fleet.site('a', `listeners.ssl.bind = "127.0.0.1:${port}"\n${files(old)}`);
    const devices = [];
    // The first is the one that is tried first.
    for (const reconnectPeriod of [3_600_000, 100]) {
      const device = await connectAsync(`mqtts://127.0.0.1:${port}`, {
        ca: readFileSync(authority.ca),
        reconnectPeriod,
      });
      onTestFinished(() => device.endAsync(true));
      devices.push(device.on('error', () => {}));
    }
    const run = async (pair: typeof old, more = ''): Promise<string> =>
      (await fleet.run(`${ROLLOUT} ${fleet.hub.write('change', files(pair))}${more}`)).text;
    expect(await run(renewed)).toContain('done: 1 changed');
    expect(devices.map(({ connected }) => connected)).toEqual([false, true]);
    expect(await run(wrong, ' --allow-lockout --confirm-within 6s')).toMatch(
      /through listeners.ssl.*configuration again/,
    );
  });
});
