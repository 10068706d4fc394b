// `tidegate doctor` beside a running uplink, at a hub that gives one session to all logins of a user.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import path from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { doctor } from '../../../../src/tools/cli/doctor/doctor.ts';
import type { Finding } from '../../../../src/tools/cli/doctor/finding.ts';
import { TestClient } from '../../../harness/client.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../../harness/gateway.ts';
import { fakeIo } from '../../../harness/io.ts';
import { gatewayProgram, KillGateway, type Program } from '../../../harness/kill-gateway.ts';
import { until } from '../../../harness/wait.ts';

let [hub, site, program]: [TestGateway, KillGateway, Program] = [] as never;
const env = { TIDEGATE_RUN: '' };
let logins = 0;

function confOf(password: string): string {
  return `listeners.tcp.bind = "127.0.0.1:0"
    log.level = info
    bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${hub.port}", username = plant, password = ${password}
      keepalive = 30s, subscription = [{ remote_topic = "set/#", qos = 1 }] }
    bridges.mqtt.preset { server = "mqtt-tcp://127.0.0.1:${hub.port}", username = second, password = right
      preset = rabbitmq, clientid = second, max_send_queue_len = 1024
      hybrid_bridging = true, hybrid_servers = ["ws://127.0.0.1:1/mqtt?token=secret"] }
    bridges.mqtt.rich { server = "mqtt-tcp://127.0.0.1:${hub.port}", username = third, password = right, proto_ver = 5
      clientid = third, clean_start = false, conn_properties { session_expiry_interval = 500, user_property.k = v }
      will { topic = w, payload = "" }, batch.topic = b, queue.max_size = 5MB, forwards = [{ local_topic = up }] }`;
}

beforeAll(async () => {
  hub = await testGateway(`listeners.tcp { bind = "127.0.0.1:0", use_username_as_clientid = true }
    auth.password { plant = right, second = right, third = right }`);
  hub.gateway.broker.onEvent((event) => {
    if (event.kind === 'connected') logins++;
  });
  program = await gatewayProgram();
  env.TIDEGATE_RUN = tempFolder();
  site = new KillGateway(program, confOf('right'), { env });
  await site.start();
  await until(() => site.log.match(/MQB-STATE.*connected/g)?.length === 3);
});
afterAll(async () => {
  await site.remove();
  await hub.stop();
  program.remove();
});

async function examine(file: string, set: string[] = [], more = {}) {
  const io = fakeIo();
  await doctor({ config: path.join(site.folder, file), set, json: true }, io, {
    env: { ...env, ...more },
    cwd: site.folder,
  });
  const findings: Finding[] = JSON.parse(io.stdout.text());
  const states = findings.filter(({ check }) => check === 'peers').map(({ state }) => state);
  return [[...new Set(states)].sort().join(), io.stderr.text()];
}

test('it does not log in while the bridge is connected with the settings of the file', async () => {
  site.conf = confOf('right');
  expect([await examine('kill.conf'), logins]).toEqual([['ok', ''], 3]);
});

test('nor for a copy of the file, or an edit that leaves the login as it is', async () => {
  site.conf = `${confOf('right')}, bridges.mqtt.central.forwards = [{ local_topic = up }]`;
  writeFileSync(path.join(site.folder, 'copy.conf'), confOf('right'));
  expect([await examine('kill.conf'), await examine('copy.conf'), logins]).toEqual([['ok', ''], ['ok', ''], 3]);
});

test('nor beside a gateway that it cannot ask, and it says so', async () => {
  site.conf = confOf('right');
  const folder = tempFolder();
  const mute = createServer((socket) => socket.destroy()).listen(path.join(folder, `${process.pid}.sock`));
  onTestFinished(() => void mute.close());
  await once(mute, 'listening');
  expect([await examine('kill.conf', [], { TIDEGATE_RUN: folder }), logins]).toEqual([['warn', ''], 3]);
});

test('it finds a wrong password in a file, the environment and --set, and says that it logs in', async () => {
  const found = ['fail,ok', expect.stringContaining('may disconnect')];
  site.conf = confOf('right');
  expect(await examine('kill.conf', ['bridges.mqtt.central.password=wrong'])).toEqual(found);
  expect(await examine('kill.conf', [], { TIDEGATE__bridges__mqtt__central__password: 'wrong' })).toEqual(found);
  writeFileSync(path.join(site.folder, 'copy.conf'), confOf('wrong'));
  expect(await examine('copy.conf')).toEqual(found);
  for (const conf of [confOf('wrong'), `${confOf('wrong')}, listeners.tcp.busy.bind = "127.0.0.1:${hub.port}"`]) {
    site.conf = conf;
    expect(await examine('kill.conf')).toEqual(found);
  }
  site.conf = confOf('null');
  expect((await examine('kill.conf'))[0]).not.toBe('ok');
});

test("it states the rate that the remote's window allows, before the start and beside the running bridge", async () => {
  const narrow = await testGateway('listeners.tcp.bind = "127.0.0.1:0", mqtt.max_awaiting_rel = 20');
  const own = { TIDEGATE_RUN: tempFolder() };
  const conf = `listeners.tcp.bind = "127.0.0.1:0", log.level = info
    bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${narrow.port}", forwards = [{ local_topic = up }] }`;
  const box = new KillGateway(program, conf, { env: own });
  onTestFinished(() => box.remove().then(narrow.stop));
  const expectRate = async (how: string): Promise<void> => {
    const io = fakeIo();
    await doctor({ config: path.join(box.folder, 'kill.conf'), json: true }, io, { env: own, cwd: box.folder });
    const rate = /at most (\d+) messages a second.*? allows 20 for each round trip of (\d+) ms.*?proto_ver = 4/;
    const [, perSecond, ms] = rate.exec(io.stdout.text()) ?? [];
    expect([io.stdout.text(), Number(perSecond)]).toEqual([expect.stringContaining(how), Math.ceil(20_000 / +ms)]);
    expect(Number(ms)).toBeGreaterThan(0);
  };
  await expectRate('central: reached');
  await box.start();
  await until(() => /MQB-STATE.*connected/.test(box.log));
  await expectRate('central: is connected');
});

test('it names the filters that it cannot test in a stored session, and its advice finds the denied one', async () => {
  const strict = await testGateway(`listeners.tcp { bind = "127.0.0.1:0", use_username_as_clientid = true }
    auth { password { plant = pw-plant, backend = pw-backend }
      acl.rules = [{ permit = allow, action = pubsub, topics = ["set/#"] }, { permit = deny }] }`);
  const own = { TIDEGATE_RUN: tempFolder() };
  const conf = `listeners.tcp.bind = "127.0.0.1:0", log.level = info
    bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${strict.port}", username = plant, password = pw-plant
      clientid = plant, clean_start = false
      subscription = [{ remote_topic = "set/#", qos = 1, retain = 1 }, { remote_topic = "secret/#", qos = 1 }] }`;
  const stopped = new KillGateway(program, conf, { env: own });
  onTestFinished(() => stopped.remove().then(strict.stop));
  const peers = async (): Promise<Finding[]> => {
    const io = fakeIo();
    await doctor({ config: path.join(stopped.folder, 'kill.conf'), json: true }, io, { env: own, cwd: stopped.folder });
    return JSON.parse(io.stdout.text()).filter(({ check }: Finding) => check === 'peers');
  };
  const [plant, backend] = [new TestClient(strict.port), new TestClient(strict.port)];
  await plant.connect('plant', 'plant', true);
  await plant.subscribe('set/#');
  await plant.end();
  await backend.connect('backend', 'backend');
  await backend.publish('set/pump', 'on');
  await backend.end();
  const untested = (filter: string) => ({
    state: 'warn',
    text: expect.stringContaining(`${filter}: not tested`),
    advice: expect.stringContaining('start'),
  });
  expect(await peers()).toMatchObject([untested('set/#'), untested('secret/#')]);

  await stopped.start();
  await until(() => stopped.log.includes('MQB-REFUSED'));
  expect(await peers()).toMatchObject([{ state: 'fail', text: expect.stringContaining('secret/#') }]);
  const pump = new TestClient(stopped.port);
  await pump.connect('pump');
  await pump.subscribe('set/#');
  await until(() => pump.messages.length > 0);
  await pump.end();
  expect(pump.messages).toEqual([expect.stringContaining('set/pump on')]);
});
