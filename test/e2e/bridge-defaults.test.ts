// A bridge with default keys at each broker that people use: it connects, repeats nothing, follows retained values, and
// keeps its session through an outage and an upgrade.
import { cpSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { TestClient } from '../harness/client.ts';
import { tempFolder } from '../harness/folders.ts';
import { testGateway } from '../harness/gateway.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';
import {
  hasActivemq,
  hasNanomq,
  hasNats,
  hasRabbitmq,
  type RemoteBroker,
  startActivemq,
  startNanomq,
  startNats,
  startRabbitmq,
} from '../harness/remote-brokers.ts';
import { sampled } from '../harness/rounds.ts';
import {
  bridgeConf,
  clientAt,
  gatewayOf,
  LISTENER,
  retainedAt,
  UP,
  UplinkLine,
  untilState,
  untilSubscribed,
} from '../harness/uplinks.ts';
import { checkOut, hasCommit } from '../upgrade/checkout.ts';

/** With the keys for a kept session: the last release whose bridges spoke 3.1.1 by default, 2.0.0 and 3.0.0. */
const RELEASES = { '08758f1a': 'clean_start = false', ade1d079: '', c3a1efee: '' };
const TEN = Array.from({ length: 10 }, (_, i) => String(i));
const hasMosquitto = programPath('mosquitto') !== null;

interface Peer {
  readonly name: string;
  readonly installed: boolean;
  readonly version: 4 | 5;
  readonly hasQos2: boolean;
  start(): Promise<RemoteBroker>;
}

const PEERS: readonly Peer[] = [
  { name: 'our hub', installed: true, version: 5, hasQos2: true, start: () => testGateway(LISTENER) },
  {
    name: 'aedes',
    installed: true,
    version: 4,
    hasQos2: true,
    start: () => testGateway(`${LISTENER}broker.engine = aedes`),
  },
  {
    name: 'mosquitto',
    installed: hasMosquitto,
    version: 5,
    hasQos2: true,
    start: () => Mosquitto.start(['allow_anonymous true']),
  },
  { name: 'nats', installed: hasNats(), version: 4, hasQos2: false, start: startNats },
  { name: 'rabbitmq', installed: hasRabbitmq(), version: 4, hasQos2: false, start: startRabbitmq },
  // `make peers` installs neither of these, so they take part only where they are found.
  ...[
    { name: 'activemq', installed: hasActivemq(), version: 4, hasQos2: false, start: startActivemq } as const,
    { name: 'nanomq', installed: hasNanomq(), version: 5, hasQos2: false, start: startNanomq } as const,
  ].filter(({ installed }) => installed),
];

/** What a box retains over 3.1.1 after an update, a plain command, another update and a clearing; "-" is nothing. */
const UPDATED = '2 reboot 3 -';
/** The same with a written `proto_ver = 4`, for the remotes that accept the bridge bit. */
const OLDER_COPIES: Readonly<Record<string, string>> = {
  'our hub': '2 - 3 -',
  aedes: '- - - -',
  mosquitto: '2 - 3 -',
  nanomq: '- - - -',
};

function payloads({ messages }: TestClient): string[] {
  return messages.map((text) => text.split(' ')[1]);
}

async function run(program: Program, conf: string): Promise<KillGateway> {
  const gateway = new KillGateway(program, conf);
  onTestFinished(() => gateway.remove());
  await gateway.start();
  return gateway;
}

/** With a stored session. */
async function deviceAt(port: number): Promise<TestClient> {
  const device = new TestClient(port);
  onTestFinished(() => device.destroy());
  await device.connect('device', null, true);
  return device;
}

const released: Record<string, Promise<Program>> = {};
afterAll(async () => {
  for (const program of Object.values(released)) (await program).remove();
});

for (const [column, { name, installed, version, hasQos2, start }] of PEERS.entries()) {
  describe.skipIf(!installed)(installed ? name : `${name} (skipped: not installed)`, () => {
    let remote: RemoteBroker;
    beforeAll(async () => {
      remote = await start();
    });
    afterAll(() => remote?.stop());

    test.each(['', 'proto_ver = 4'])(
      'with %j, no message comes twice, and an equal one of another client comes',
      async (key) => {
        const rules = `forwards = [${UP}, { local_topic = "line/#" }], subscription = [{ remote_topic = "line/#", qos = 1 }]`;
        const edge = await gatewayOf(bridgeConf(remote.port, `${key}\n${rules}`));
        await untilSubscribed(edge.port, remote.port);
        const fallback = edge.messages.find(({ id }) => id === 'MQB-FALLBACK');
        if (key === '') expect(fallback?.fields?.proto_ver ?? 5).toBe(version);
        const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
        await far.subscribe('line/#');
        await near.subscribe('#');
        for (const text of TEN) await near.publish('line/a', text);
        await expect.poll(() => payloads(far)).toEqual(TEN);
        for (const text of ['9', 'last']) await far.publish('line/a', text);
        await expect.poll(() => payloads(near).at(-1)).toBe('last');
        expect(payloads(near)).toEqual([...TEN, '9', 'last']);
      },
    );

    const older = OLDER_COPIES[name] ?? UPDATED;
    test.each([
      ['', '', version === 5 ? '2 2 3 -' : UPDATED],
      ['proto_ver = 4', '', older],
      ['proto_ver = 4', 'retain = true', UPDATED],
    ])('with %j and the rule %j, later subscribers get %j in turn', async (key, rule, right) => {
      const topic = `setpoint/${key.length + rule.length}`;
      const far = await clientAt(remote.port);
      await far.publish(topic, '1', true);
      const edge = await gatewayOf(
        bridgeConf(remote.port, `${key}\nsubscription = [{ remote_topic = "${topic}", qos = 1, ${rule} }]`),
      );
      await expect.poll(() => retainedAt(edge.port, topic)).toEqual([`${topic} 1`]);
      const near = await clientAt(edge.port);
      await near.subscribe(topic);
      const held: string[] = [];
      for (const payload of ['2', 'reboot', '3', '']) {
        await far.publish(topic, payload, payload !== 'reboot');
        await expect.poll(() => payloads(near).at(-1)).toBe(payload);
        held.push((await retainedAt(edge.port, topic))[0]?.split(' ')[1] ?? '-');
      }
      expect([held.join(' '), payloads(near)]).toEqual([right, ['1', '2', 'reboot', '3', '']]);
    });

    test('with a client id, the commands of an outage arrive', async () => {
      const line = await UplinkLine.to(remote.port);
      const rules = `forwards = [${UP}], subscription = [{ remote_topic = "outage/#", qos = 1 }]`;
      const edge = await gatewayOf(bridgeConf(line.port, `clientid = outage, ${rules}`));
      await untilSubscribed(edge.port, remote.port);
      const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
      await near.subscribe('outage/#');
      line.down = true;
      // By then the remote has seen the end, and sends nothing more into the dead connection.
      const { made } = line;
      await expect.poll(() => line.made).toBeGreaterThan(made + 2);
      for (const text of TEN) await far.publish('outage/a', text);
      line.down = false;
      await expect.poll(() => payloads(near)).toEqual(TEN);
    });

    // Only an echo shows the order of the two, and our aedes engine takes the bridge bit.
    if (version === 4 && name !== 'aedes')
      test('a value that both sides change in an outage is the same afterwards, behind 300 commands', async () => {
        const line = await UplinkLine.to(remote.port);
        const rules = `forwards = [${UP}, { local_topic = "both/#", stored = true }], subscription = [{ remote_topic = "both/#", qos = 1 }]`;
        const edge = await gatewayOf(bridgeConf(line.port, `clientid = both, ${rules}`));
        await untilSubscribed(edge.port, remote.port);
        const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
        await near.subscribe('both/#');
        line.down = true;
        const { made } = line;
        await expect.poll(() => line.made).toBeGreaterThan(made + 2);
        await near.publish('both/pump', '30', true);
        for (let n = 0; n < 300; n++) await far.publish('both/command', 'go');
        await far.publish('both/pump', '25', true);
        await far.subscribe('both/pump');
        line.down = false;
        await expect.poll(() => payloads(far)).toContain('30');
        await far.publish('both/command', 'last');
        await expect.poll(() => payloads(near).at(-1)).toBe('last');
        await expect.poll(() => retainedAt(edge.port, 'both/#')).toEqual(['both/pump 30']);
        expect(payloads(near).filter((text) => text === '30')).toEqual(['30']);
      });

    for (const [commit, keys] of sampled(Object.entries(RELEASES), 3, column))
      test.skipIf(!hasCommit(commit))(
        `an upgrade in mid-outage loses neither readings nor commands (commit ${commit})`,
        async () => {
          const line = await UplinkLine.to(remote.port);
          const rules = `forwards = [${UP}], subscription = [{ remote_topic = "upgrade/#", qos = 1 }]`;
          const store = `persistence.path = "${tempFolder()}/t.db"`;
          const conf = bridgeConf(line.port, `clientid = up-${commit}, ${keys}\n${rules}`, store);
          const old = await run(await (released[commit] ??= checkOut(commit)), conf);
          await untilSubscribed(old.port, remote.port);
          // 2.0.0 begins its first session with Clean Start, and NanoMQ does not keep such a session.
          line.cut();
          await untilSubscribed(old.port, remote.port);
          const [far, before] = [await clientAt(remote.port), await deviceAt(old.port)];
          await far.subscribe('up/reading');
          await before.subscribe('upgrade/#');
          line.down = true;
          for (const text of TEN) await before.publish('up/reading', text);
          await before.end();
          await old.stop();
          for (const text of TEN) await far.publish('upgrade/a', text);
          line.down = false;
          line.hold(true);
          const edge = await gatewayOf(conf);
          const after = await deviceAt(edge.port);
          line.hold(false);
          await expect.poll(() => [payloads(far), payloads(after)]).toEqual([TEN, TEN]);
        },
      );

    if (!hasQos2) return;
    test('after the restore of an older backup, the ids of a dead box cost no reading and no command', async () => {
      const [line, data, backup] = [await UplinkLine.to(remote.port), tempFolder(), tempFolder()];
      const rules = `forwards = [${UP}], subscription = [{ remote_topic = "restore/#", qos = 1 }]`;
      const conf = bridgeConf(
        line.port,
        `clientid = restore, max_inflight = 20, ${rules}`,
        `persistence.path = "${data}/t.db"`,
      );
      const box = await run(await gatewayProgram(), conf);
      await untilSubscribed(box.port, remote.port);
      const device = await deviceAt(box.port);
      await device.subscribe('restore/#');
      await box.stop();
      cpSync(data, backup, { recursive: true });
      await box.start();
      await untilSubscribed(box.port, remote.port);
      const publish = (client: TestClient, topic: string, count: number): string[] =>
        Array.from({ length: count }, (_, i) => {
          client.send({
            cmd: 'publish',
            topic,
            payload: String(i),
            qos: 2,
            retain: false,
            dup: false,
            messageId: client.newId(),
          });
          return String(i);
        });
      // The remote reads each PUBLISH, but no PUBREC gets through.
      let received = 0;
      line.swallows = (chunk) => {
        if (chunk[0] === 0x50) for (let at = 0; at < chunk.length; at += 2 + chunk[at + 1]) received++;
        return chunk[0] === 0x50;
      };
      publish(await clientAt(box.port), 'up/lost', 20);
      await expect.poll(() => received).toBe(20);
      await box.kill();
      line.swallows = () => false;
      const far = await clientAt(remote.port);
      await far.subscribe('up/new');
      await far.publish('restore/a', 'command');
      rmSync(data, { recursive: true });
      cpSync(backup, data, { recursive: true });
      await box.start();
      const again = await deviceAt(box.port);
      const sent = publish(again, 'up/new', 60);
      await expect.poll(() => [payloads(far).toSorted(), payloads(again)]).toEqual([sent.toSorted(), ['command']]);
    });
  });
}

describe.skipIf(!hasMosquitto)(hasMosquitto ? 'at mosquitto' : 'at mosquitto (skipped: not installed)', () => {
  async function mosquitto(lines: string[] = [], files = {}): Promise<Mosquitto> {
    const remote = await Mosquitto.start(['allow_anonymous true', ...lines], files);
    onTestFinished(() => remote.stop());
    return remote;
  }

  test('readings that the rights deny are kept', async () => {
    const remote = await mosquitto(['acl_file {dir}/acl'], { acl: 'topic readwrite other/#\n' });
    const edge = await gatewayOf(bridgeConf(remote.port, `forwards = [${UP}]`));
    await untilState(edge, 'connected');
    const near = await clientAt(edge.port);
    for (const text of TEN) await near.publish('up/a', text);
    await expect.poll(() => edge.messages.map(({ id }) => id)).toContain('QUE-PAUSED');
    const queue = edge.gateway.broker.queues?.find('mqtt:up');
    expect((queue?.depth ?? 0) + (queue?.deadLetters?.length ?? 0)).toBe(10);
  });

  test('of overlapping rules, the first publishes each message once, as with 3.1.1', async () => {
    const remote = await mosquitto();
    const rules =
      '{ remote_topic = "set/a", local_topic = a, qos = 1 }, { remote_topic = "set/+", qos = 1 }, { remote_topic = "set/#" }';
    const edge = await gatewayOf(bridgeConf(remote.port, `forwards = [${UP}], subscription = [${rules}]`));
    await untilSubscribed(edge.port, remote.port);
    const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
    await near.subscribe('#');
    for (const topic of ['set/a', 'set/a', 'set/b', 'set/b', 'set/z/z']) await far.publish(topic, 'on');
    await expect.poll(() => near.messages.at(-1)).toBe('set/z/z on 0');
    expect(near.messages).toEqual(['a on 1', 'a on 1', 'set/b on 1', 'set/b on 1', 'set/z/z on 0']);
  });

  test('a setpoint that changes at QoS 0 during an outage is fetched, although the session is kept', async () => {
    const remote = await mosquitto();
    const line = await UplinkLine.to(remote.port);
    const far = await clientAt(remote.port);
    await far.publish('set', '1', true);
    const edge = await gatewayOf(
      bridgeConf(line.port, 'clientid = e, subscription = [{ remote_topic = set, qos = 1 }]'),
    );
    await expect.poll(() => retainedAt(edge.port, 'set')).toEqual(['set 1']);
    line.down = true;
    await untilState(edge, 'retrying');
    far.send({ cmd: 'publish', topic: 'set', payload: '2', qos: 0, retain: true, dup: false });
    await far.ping();
    line.down = false;
    await expect.poll(() => retainedAt(edge.port, 'set')).toEqual(['set 2']);
  });
});
