// A bridge with default keys at each broker that people use: it connects, repeats nothing, follows retained values, and
// keeps its session through an outage and an upgrade.
import { cpSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Site } from '../gateway/site.ts';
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

/** This file runs beside the heaviest ones, where RabbitMQ takes minutes to start. */
const START_MS = 420_000;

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
  { name: 'rabbitmq', installed: hasRabbitmq(), version: 4, hasQos2: false, start: () => startRabbitmq(START_MS) },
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

/** Takes the line down. Resolves once the remote has seen the end, and sends nothing more into the dead connection. */
async function breakLine(line: UplinkLine): Promise<void> {
  line.down = true;
  const { made } = line;
  await expect.poll(() => line.made).toBeGreaterThan(made + 2);
}

/** Resolves once the remote has the bridge's acknowledgements. They wait for a commit, as the first message does. */
async function untilAcknowledged(edgePort: number, remotePort: number): Promise<void> {
  for (let round = 0; round < 2; round++) await untilSubscribed(edgePort, remotePort);
}

function twoWay(tree: string, rule = ''): string {
  const forwards = `forwards = [${UP}, { local_topic = "${tree}/#", stored = true }]`;
  return `clientid = ${tree}, ${forwards}, subscription = [{ remote_topic = "${tree}/#", qos = 1, ${rule} }]`;
}

function workOn(topic: string): string {
  return `bridges.nng.req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = "${topic}" }] }`;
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
    }, START_MS + 20_000);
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
      await breakLine(line);
      for (const text of TEN) await far.publish('outage/a', text);
      line.down = false;
      await expect.poll(() => payloads(near)).toEqual(TEN);
    });

    // Only an echo shows the order of the two, and our aedes engine takes the bridge bit.
    if (version === 4 && name !== 'aedes')
      test('a value that both sides change in an outage is the same afterwards, behind 300 commands', async () => {
        const line = await UplinkLine.to(remote.port);
        const edge = await gatewayOf(bridgeConf(line.port, twoWay('both')));
        await untilSubscribed(edge.port, remote.port);
        const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
        await near.subscribe('both/#');
        await breakLine(line);
        await near.publish('both/pump', '30', true);
        for (let n = 0; n < 300; n++) await far.publish('both/command', 'go');
        await far.publish('both/pump', '25', true);
        await far.subscribe('both/pump');
        line.down = false;
        await expect.poll(() => payloads(far)).toContain('30');
        await far.publish('both/command', 'last');
        await expect.poll(() => payloads(near).at(-1)).toBe('last');
        await expect.poll(() => retainedAt(edge.port, 'both/#')).toEqual(['both/pump 30']);
        const pumped = () => near.messages.filter((text) => text.startsWith('both/pump')).at(-1);
        await expect.poll(pumped).toBe('both/pump 30 1');
      });

    // The last keys are those that `convert` writes for a bridge of mosquitto.
    const jobCases = [
      { keys: '', rule: 'retain = false', commands: 0 },
      { keys: '', rule: '', commands: 1 },
      { keys: 'proto_ver = 4, clean_start = false', rule: 'stored = true', commands: 1 },
    ];
    if (name === 'nats' || name === 'mosquitto')
      test.each(jobCases)(
        'with $keys and the rule $rule, a retained job runs once through two reconnects and a restart',
        async ({ keys, rule, commands }) => {
          const topic = `job${rule.length}`;
          const [line, far, box] = [await UplinkLine.to(remote.port), await clientAt(remote.port), new Site()];
          onTestFinished(() => box.remove());
          await far.publish(topic, 'install', true);
          const rules = `forwards = [${UP}], subscription = [{ remote_topic = ${topic}, qos = 1, ${rule} }]`;
          const more = `persistence.path = "{dir}/t.db", ${workOn(topic)}`;
          await box.start(bridgeConf(line.port, `clientid = ${topic}, ${keys}\n${rules}`, more));
          const taken = (): number => box.gateway.bridges.get('mqtt', 'up')?.remote?.fetching[0].forwarded ?? 0;
          await expect.poll(taken).toBe(1);
          for (const restarts of [false, false, true]) {
            const count = taken() + commands;
            for (let n = 0; n < commands; n++) await far.publish(topic, 'report');
            await expect.poll(taken).toBe(count);
            await untilAcknowledged(box.gateway.bound[0].port, remote.port);
            if (restarts) await box.start();
            else line.cut();
            await expect.poll(taken).toBe(restarts ? 1 : count + 1);
          }
          expect(box.gateway.broker.queues.find('nng:req:w')?.depth).toBe(1 + 3 * commands);
        },
      );

    // NanoMQ sends what a session has kept only after newer messages.
    if (name !== 'nanomq')
      test('if both sides set a value in an outage, local subscribers end on the one that stays', async () => {
        const line = await UplinkLine.to(remote.port);
        const edge = await gatewayOf(bridgeConf(line.port, twoWay('clash')));
        await untilSubscribed(edge.port, remote.port);
        const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
        await near.subscribe('clash/#');
        await breakLine(line);
        await near.publish('clash/pump', '30', true);
        await far.publish('clash/pump', '25', true);
        line.down = false;
        await expect.poll(() => payloads(near)).toEqual(['30', '25', '30']);
        for (const { port } of [edge, remote])
          await expect.poll(() => retainedAt(port, 'clash/pump')).toEqual(['clash/pump 30']);
      });

    if (name === 'nats')
      test('answers of QoS 0 to 100 retained requests stay, although they overtake the echoes', async () => {
        const edge = await gatewayOf(bridgeConf(remote.port, twoWay('ask')));
        await untilSubscribed(edge.port, remote.port);
        const far: TestClient = await clientAt(remote.port, {
          onPacket: (packet) => {
            if (packet.cmd === 'publish' && String(packet.payload) === 'request')
              far.send({ cmd: 'publish', topic: packet.topic, payload: 'answer', qos: 0, retain: true, dup: false });
          },
        });
        await far.ask({ cmd: 'subscribe', messageId: far.newId(), subscriptions: [{ topic: 'ask/#', qos: 0 }] });
        const near = await clientAt(edge.port);
        const topics = Array.from({ length: 100 }, (_, n) => `ask/${n}`);
        await Promise.all(topics.map((topic) => near.publish(topic, 'request', true)));
        const counts = () => edge.gateway.bridges.list()[0].remote?.fetching[0];
        await expect.poll(counts).toMatchObject({ forwarded: 100, dropped: { loop: 100 } });
        expect((await retainedAt(edge.port, 'ask/#')).sort()).toEqual(topics.map((topic) => `${topic} answer`).sort());
      });

    if (name === 'rabbitmq')
      test('with the preset, a box whose session has ended does not set a value back', async () => {
        const line = await UplinkLine.to(remote.port);
        const edge = await gatewayOf(bridgeConf(line.port, `preset = rabbitmq, ${twoWay('late', 'retain = true')}`));
        await untilSubscribed(edge.port, remote.port);
        const [far, near] = [await clientAt(remote.port), await clientAt(edge.port)];
        await far.publish('late/pump', '1400', true);
        await expect.poll(() => retainedAt(edge.port, 'late/#')).toEqual(['late/pump 1400']);
        await breakLine(line);
        const ender = new TestClient(remote.port, { version: 4 });
        await ender.connect('late');
        await ender.end();
        await far.publish('late/pump', '900', true);
        await far.subscribe('late/#');
        // The bridge sends this one twice: from its queue, and with all stored values.
        await near.publish('late/own', 'x', true);
        line.down = false;
        await expect.poll(() => payloads(far).filter((text) => text === 'x').length).toBe(2);
        await untilSubscribed(edge.port, remote.port);
        await far.ping();
        expect(payloads(far)).toEqual(['x', 'x']);
        await expect.poll(() => retainedAt(remote.port, 'late/pump')).toEqual(['late/pump 900']);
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

  test('a state that changes while the bridge is switched off reaches the centre', async () => {
    const [remote, box] = [await mosquitto(), new Site()];
    onTestFinished(() => box.remove());
    const conf = (enable: boolean): string => bridgeConf(remote.port, `enable = ${enable}, ${twoWay('off')}`);
    await box.start(conf(true));
    const { port } = box.gateway.bound[0];
    const near = await clientAt(port);
    await near.publish('off/door', 'open', true);
    await expect.poll(() => retainedAt(remote.port, 'off/#')).toEqual(['off/door open']);
    await box.reload(conf(false));
    await near.publish('off/door', 'shut', true);
    await box.reload(conf(true));
    await expect.poll(() => retainedAt(remote.port, 'off/#')).toEqual(['off/door shut']);
    expect(await retainedAt(port, 'off/#')).toEqual(['off/door shut']);
  });

  for (const commit of sampled(['c3a1efee', '04f70c70'], 2))
    test.skipIf(!hasCommit(commit))(`the values and notes in the store of ${commit} still hold`, async () => {
      const remote = await mosquitto();
      const [line, far] = [await UplinkLine.to(remote.port), await clientAt(remote.port)];
      await far.publish('kept/job', 'install', true);
      await far.publish('kept/pump', '20', true);
      const more = `persistence.path = "${tempFolder()}/t.db", ${workOn('kept/job')}`;
      const conf = bridgeConf(line.port, twoWay('kept'), more);
      const old = await run(await (released[commit] ??= checkOut(commit)), conf);
      await expect.poll(async () => (await retainedAt(old.port, 'kept/#')).length).toBe(2);
      await untilAcknowledged(old.port, remote.port);
      await breakLine(line);
      await (await clientAt(old.port)).publish('kept/pump', '30', true);
      await old.stop();
      line.down = false;
      const edge = await gatewayOf(conf);
      await expect.poll(() => edge.gateway.bridges.get('mqtt', 'up')?.remote?.fetching[0].forwarded).toBeGreaterThan(0);
      for (const { port } of [remote, edge])
        await expect.poll(() => retainedAt(port, 'kept/pump')).toEqual(['kept/pump 30']);
      expect(edge.gateway.broker.queues.find('nng:req:w')?.depth).toBe(1);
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
