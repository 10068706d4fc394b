// States that need a person, although nothing is degraded: the commands that an operator runs say so.
import { mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { check } from '../../src/tools/cli/check.ts';
import { FakeClock } from '../harness/clock.ts';
import { fakeIo } from '../harness/io.ts';
import { sampleText } from '../harness/samples.ts';
import { poll } from '../harness/wait.ts';
import { METER, type PackagedBox, startedBox, USERS } from './box.ts';

describe('a null in a drop-in', () => {
  const MAIN = `${USERS}auth.jwt.secret = "${'s'.repeat(32)}"
    bridges.mqtt.up { enable = false, server = "mqtt-tcp://127.0.0.1:1" }\n`;
  const NEW_USER = 'auth = null\nauth { allow_anonymous = false, password.new = right-secret }\nmqtt.max_qos = 1\n';

  test('whose block is incomplete is refused by a reload, check and a start, until it is complete', async () => {
    const box = await startedBox(MAIN);
    const write = (text: string): void => writeFileSync(`${box.folder}/tidegate.d/a.conf`, text, { mode: 0o600 });
    const error = /a\.conf:4:\d+: auth\.jwt: .*auth = null has discarded/;
    mkdirSync(`${box.folder}/tidegate.d`, { recursive: true });
    write(`${NEW_USER}auth.jwt.issuer = plant`);
    await expect(box.ctl('reload')).rejects.toThrow(error);
    await expect(check({ config: box.file }, fakeIo(), { env: {}, cwd: box.folder })).rejects.toThrow(error);
    await box.gateway.stop(2000);
    await expect(box.start()).rejects.toThrow(error);

    write(NEW_USER);
    await box.start();
    expect(await box.refusal(METER)).not.toBe('admitted');
    expect(await box.refusal({ ...METER, username: 'new' })).toBe('admitted');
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
    // Five crashes can make a crash loop. The dead letters themselves degrade nothing.
    expect(status).not.toMatch(/degraded(?!.*its workers keep crashing)/);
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
