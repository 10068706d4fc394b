// `tidegate doctor` beside a running uplink, at a hub that gives one session to all logins of a user.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { doctor } from '../../../src/cli/doctor/doctor.ts';
import type { Finding } from '../../../src/cli/doctor/finding.ts';
import { tempFolder } from '../../harness/folders.ts';
import { type TestGateway, testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { gatewayProgram, KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { until } from '../../harness/wait.ts';

let [hub, site, program]: [TestGateway, KillGateway, Program] = [] as never;
const env = { TIDEGATE_RUN: '' };
let logins = 0;

function confOf(password: string): string {
  return `listeners.tcp.bind = "127.0.0.1:0"
    log.level = info
    bridges.mqtt.central { server = "mqtt-tcp://127.0.0.1:${hub.port}", username = plant, password = ${password}
      keepalive = 30s, subscription = [{ remote_topic = "set/#", qos = 1 }] }`;
}

beforeAll(async () => {
  hub = await testGateway(`listeners.tcp { bind = "127.0.0.1:0", use_username_as_clientid = true }
    auth.password.plant = right`);
  hub.gateway.broker.onEvent((event) => {
    if (event.kind === 'connected') logins++;
  });
  program = await gatewayProgram();
  env.TIDEGATE_RUN = tempFolder();
  site = new KillGateway(program, confOf('right'), { env });
  await site.start();
  await until(() => /MQB-STATE.*connected/.test(site.log));
});
afterAll(async () => {
  await site.remove();
  await hub.stop();
  program.remove();
});

async function examine(file: string, set: string[] = []) {
  const io = fakeIo();
  await doctor({ config: path.join(site.folder, file), set, json: true }, io, { env, cwd: site.folder });
  const findings: Finding[] = JSON.parse(io.stdout.text());
  return [findings.filter(({ check }) => check === 'peers').map(({ state }) => state), io.stderr.text()];
}

test('it does not log in while the bridge is connected with the settings of the file', async () => {
  site.conf = confOf('right');
  expect([await examine('kill.conf'), logins]).toEqual([[['ok'], ''], 1]);
});

test('it finds a wrong password in an edited file, in a copy and in --set, and says that it logs in', async () => {
  const found = [['fail'], expect.stringContaining('may disconnect')];
  site.conf = confOf('right');
  expect(await examine('kill.conf', ['bridges.mqtt.central.password=wrong'])).toEqual(found);
  writeFileSync(path.join(site.folder, 'copy.conf'), confOf('wrong'));
  expect(await examine('copy.conf')).toEqual(found);
  site.conf = confOf('wrong');
  expect(await examine('kill.conf')).toEqual(found);
});
