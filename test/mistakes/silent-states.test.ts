// States that need a person, although nothing is degraded: the commands that an operator runs say so.
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { check } from '../../src/cli/check.ts';
import { FakeClock } from '../harness/clock.ts';
import { fakeIo } from '../harness/io.ts';
import { sampleText } from '../harness/samples.ts';
import { poll } from '../harness/wait.ts';
import { METER, type PackagedBox, startedBox, USERS } from './box.ts';

describe('a null in a drop-in', () => {
  const MAIN = `${USERS}auth.jwt.secret = "${'s'.repeat(32)}"
    bridges.mqtt.up { enable = false, server = "mqtt-tcp://127.0.0.1:1" }\n`;
  const NEW_USER = 'auth = null\nauth { allow_anonymous = false, password.new = right-secret }\nmqtt.max_qos = 1\n';

  /** The exit codes of reload, check and doctor with this drop-in, and what they and the status say. */
  async function verdicts(box: PackagedBox, dropIn: string) {
    mkdirSync(`${box.folder}/tidegate.d`, { recursive: true });
    writeFileSync(`${box.folder}/tidegate.d/a.conf`, dropIn, { mode: 0o600 });
    const io = fakeIo();
    const [reload, reloadCode] = [await box.ctl('reload'), box.exitCode];
    const checkCode = await check({ config: box.file }, io, { env: {}, cwd: box.folder });
    const [doctor, doctorCode] = [await box.doctor(), box.exitCode];
    const texts = { reload, doctor, check: io.stderr.text() + io.stdout.text(), status: await box.ctl('status') };
    return { codes: [reloadCode, checkCode, doctorCode], ...texts };
  }

  test('that is ignored and leaves a removed user in fails the commands, until its block is complete', async () => {
    const box = await startedBox(MAIN);
    const said = await verdicts(box, `${NEW_USER}auth.jwt.issuer = plant`);
    expect(said.codes).toEqual([1, 1, 1]);
    expect(said.reload).toMatch(/reloaded +in part.*ignored +the null at \S*a\.conf:1,/s);
    expect(said.check).toMatch(/a\.conf:1:8: auth\.jwt.*auth\.password\.meter.*\(error\).*: failed/s);
    expect(said.doctor).toMatch(/FAIL +access .*a\.conf:1:8/);
    expect(said.status).toMatch(/access .*the null at \S*a\.conf:1 is ignored.*auth\.password\.meter/);
    expect(said.status).not.toContain('degraded');
    expect([await box.refusal(METER), await box.ctl('config mqtt.max_qos')]).toEqual(['admitted', 'mqtt.max_qos  1\n']);

    await box.gateway.stop(2000);
    await box.start();
    expect(await box.ctl('status')).toMatch(/the null at \S*a\.conf:1 is ignored/);

    const corrected = await verdicts(box, NEW_USER);
    expect([corrected.codes, corrected.status]).toEqual([[0, 0, 0], expect.not.stringContaining('is ignored')]);
    expect(await box.refusal(METER)).not.toBe('admitted');
  });

  test('that is ignored and decides nothing about access stays a warning', async () => {
    const main = MAIN.replace('enable = false, ', '');
    const said = await verdicts(await startedBox(main), 'bridges.mqtt.up = null\nbridges.mqtt.up.keepalive = 9');
    expect(said.codes).toEqual([0, 0, 0]);
    expect(said.check).toMatch(/this line is ignored.*\(warning\).*: ok/s);
  });
});

describe('a worker that ends at every job', () => {
  const REP0_GREETING = Buffer.from('0053500000310000', 'hex');
  const CAMERA = /^bridges.*/ms.exec(sampleText('camera/tidegate.conf'))?.[0].replace('/tmp/', '/run/tidegate/');

  /** Five alarms go to the sample's bridge, and its worker is restarted until `isOver`. */
  async function crashing(topicOf: (i: number) => string, isOver: (box: PackagedBox) => Promise<boolean>) {
    const clock = new FakeClock();
    const box = await startedBox(CAMERA, clock);
    const ticking = setInterval(() => clock.advance(250), 2);
    onTestFinished(() => clearInterval(ticking));
    const device = await box.device({ keepalive: 0 });
    for (let i = 0; i < 5; i++) await device.publishAsync(topicOf(i), String(i), { qos: 1 });
    expect(await box.ctl('status')).not.toContain('dead letters');
    let isRunning = true;
    const startWorker = (): void => {
      const socket = connect(`${box.folder}/tidegate-camera.ipc`).on('error', () => {});
      socket.write(REP0_GREETING);
      socket.on('data', () => socket.bytesRead > REP0_GREETING.length && socket.destroy());
      socket.on('close', () => isRunning && setImmediate(startWorker));
      if (!isRunning) socket.destroy();
    };
    startWorker();
    await poll(() => isOver(box)).finally(() => {
      isRunning = false;
    });
    return box;
  }
  const queueOf = async (box: PackagedBox) => JSON.parse(await box.ctl('queue list --search detector --json'))[0];

  test.each([
    ['one topic', () => 'alarm/door'],
    ['five topics', (i: number) => `alarm/${i}`],
  ])('makes dead letters of alarms on %s, which status and doctor name with their cure', async (_, topicOf) => {
    const box = await crashing(topicOf, async (box) => (await queueOf(box)).dead_letters === 5);
    const status = await box.ctl('status');
    const [, command = ''] = /dead letters +5 in nng:req:detector; .*: tidegate ctl (.*)/.exec(status) ?? [];
    expect(status).not.toContain('degraded');
    expect(await box.doctor()).toMatch(/WARN .*nng:req:detector has 5 dead letters\n.*queue retry nng:req:detector/);
    expect(await box.ctl(command)).toBe('5 moved\n');
    expect((await box.ctl('status')) + (await box.doctor())).not.toContain('dead letter');
  });
});

test('disabling a bridge says that it queues no new messages, and that is so', async () => {
  const box = await startedBox(
    'bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", forwards = [{ local_topic = up }] }',
  );
  const device = await box.device();
  await device.publishAsync('up', 'before', { qos: 1 });
  expect(await box.ctl('bridge disable up')).toMatch(/^disabled\n.*queues no new messages/);
  await device.publishAsync('up', 'meanwhile', { qos: 1 });
  expect(await box.ctl('bridge enable up')).toBe('enabled\n');
  expect(JSON.parse(await box.ctl('queue peek mqtt:up --json'))).toMatchObject([{ payload: 'before' }]);
  expect(JSON.parse(await box.ctl('bridge disable up --json'))).toMatchObject({ enable: false });
});
