// Whole gateways with bridges to a real mosquitto and to each other: messages both ways, links that break, remotes that
// are not trusted.
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import mqtt, { type IClientOptions, type IPublishPacket, type MqttClient } from 'mqtt';
import { afterEach, describe, expect, test } from 'vitest';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { Mosquitto, programPath } from '../harness/mosquitto.ts';
import { freePort } from '../harness/port.ts';

let undo: (() => Promise<void> | void)[] = [];
afterEach(async () => {
  const steps = undo.reverse();
  undo = [];
  for (const step of steps) await step();
});

const HEAD = 'listeners.tcp { bind = "127.0.0.1:0" }\n';
const QUIET = `${HEAD}persistence { enable = false }\n`;

async function gatewayWith(conf: string): Promise<TestGateway> {
  const made = await testGateway(conf);
  undo.push(() => made.stop());
  return made;
}

async function remoteOn(port: number): Promise<void> {
  const made = await Mosquitto.start(['allow_anonymous true', `listener ${port} 127.0.0.1`]);
  undo.push(() => made.stop());
}

interface Inbox {
  readonly client: MqttClient;
  readonly packets: IPublishPacket[];
  until(done: () => boolean): Promise<void>;
  texts(): string[];
}

async function client(port: number, options: IClientOptions = {}, ...filters: string[]): Promise<Inbox> {
  const made = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { reconnectPeriod: 0, ...options });
  undo.push(() => made.endAsync(true));
  const packets: IPublishPacket[] = [];
  made.on('message', (_topic, _payload, packet) => packets.push(packet));
  if (filters.length > 0) await made.subscribeAsync(filters, { qos: 2 });
  return {
    client: made,
    packets,
    until: async (done) => {
      while (!done()) await new Promise<void>((resolve) => made.once('message', () => resolve()));
    },
    texts: () => packets.map((packet) => packet.payload.toString()),
  };
}

/** Waits for a bridge state; each change is logged. */
async function bridgeState(gateway: TestGateway, name: string, ...states: string[]): Promise<string | null> {
  for (;;) {
    const status = gateway.gateway.bridges.get('mqtt', name);
    if (status !== undefined && states.includes(status.state)) return status.lastError;
    await new Promise((resolve) => setImmediate(resolve));
  }
}

const missing = programPath('mosquitto') === null;
const title = missing ? 'mosquitto (skipped: not installed, Debian package mosquitto)' : 'mosquitto';

describe.skipIf(missing)(title, () => {
  for (const most of [20, 5]) {
    // 20 is mosquitto's limit; it acknowledges and drops any excess, which a 3.1.1 client cannot detect.
    test(`a 3.1.1 remote that allows ${most} open messages of QoS 1 and 2 gets every one, QoS 2 once`, async () => {
      const remote = await Mosquitto.start(['allow_anonymous true', `max_inflight_messages ${most}`]);
      undo.push(() => remote.stop());
      const gateway = await gatewayWith(`${QUIET}bridges.mqtt.b {
        server = "mqtt-tcp://127.0.0.1:${remote.port}", proto_ver = 4, clientid = b, clean_start = false
        max_inflight = ${most === 20 ? 0 : most - 1}, forwards = [ { local_topic = "up/#" } ]
      }`);
      const far = await client(remote.port);
      await far.client.subscribeAsync('up/#', { qos: 0 });
      await bridgeState(gateway, 'b', 'connected');
      const near = await client(gateway.port);
      const count = 180;
      const sent = Array.from({ length: count }, (_, i) =>
        near.client.publishAsync(`up/${i % 3}`, `${i}`, { qos: i % 3 === 0 ? 1 : 2 }),
      );
      await Promise.all(sent);
      await far.until(() => new Set(far.texts()).size === count);
      const twice = far.texts().filter((text, i, all) => Number(text) % 3 !== 0 && all.indexOf(text) !== i);
      expect(twice).toEqual([]);
      expect(gateway.gateway.bridges.get('mqtt', 'b')?.remote?.connects).toBe(1);
    });
  }

  for (const version of [3, 4, 5] as const) {
    test(`messages of every QoS cross both ways, MQTT version ${version}`, async () => {
      const port = await freePort();
      await remoteOn(port);
      const gateway = await gatewayWith(`${QUIET}bridges.mqtt.up {
        server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = ${version}, clientid = gw
        forwards = [ { local_topic = "up/#", remote_topic = "cloud/#" } ]
        subscription = [ { remote_topic = "down/#", local_topic = "here/#", qos = 2 } ] }`);
      await bridgeState(gateway, 'up', 'connected');
      const there = await client(port, {}, 'cloud/#');
      const here = await client(gateway.port, {}, 'here/#');
      for (const qos of [0, 1, 2] as const) {
        await here.client.publishAsync('up/a', `up ${qos}`, { qos });
        await there.client.publishAsync('down/b', `down ${qos}`, { qos });
      }
      await there.until(() => there.packets.length === 3);
      await here.until(() => here.packets.length === 3);
      expect(there.packets.map((p) => [p.topic, p.payload.toString(), p.qos])).toEqual([
        ['cloud/a', 'up 0', 0],
        ['cloud/a', 'up 1', 1],
        ['cloud/a', 'up 2', 2],
      ]);
      expect(here.packets.map((p) => [p.topic, p.payload.toString(), p.qos])).toEqual([
        ['here/b', 'down 0', 0],
        ['here/b', 'down 1', 1],
        ['here/b', 'down 2', 2],
      ]);
    });
  }

  test('retained messages are retained on the other side, and fetched with the subscription', async () => {
    const port = await freePort();
    await remoteOn(port);
    const first = await client(port);
    await first.client.publishAsync('down/state', 'old', { qos: 1, retain: true });
    const gateway = await gatewayWith(`${QUIET}bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${port}", clientid = gw, forwards = [ { local_topic = "up/#" } ]
      subscription = [ { remote_topic = "down/#", qos = 1 } ] }`);
    const here = await client(gateway.port, {}, 'down/#');
    await here.until(() => here.packets.length === 1);
    expect(here.texts()).toEqual(['old']);
    await bridgeState(gateway, 'up', 'connected');
    await here.client.publishAsync('up/state', 'new', { qos: 1, retain: true });
    const live = await client(port, {}, 'up/#');
    await live.until(() => live.packets.length === 1);
    expect(live.texts()).toEqual(['new']);
  });

  test('5.0 properties cross', async () => {
    const port = await freePort();
    await remoteOn(port);
    const gateway = await gatewayWith(`${QUIET}bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 5, clientid = gw, forwards = [ { local_topic = "up/#" } ] }`);
    await bridgeState(gateway, 'up', 'connected');
    const there = await client(port, { protocolVersion: 5 }, 'up/#');
    const here = await client(gateway.port, { protocolVersion: 5 });
    const properties = { contentType: 'text/x', userProperties: { k: 'v' }, messageExpiryInterval: 100 };
    await here.client.publishAsync('up/p', 'x', { qos: 1, properties });
    await there.until(() => there.packets.length === 1);
    const got = there.packets[0].properties;
    expect([got?.contentType, { ...got?.userProperties }]).toEqual([
      'text/x',
      { k: 'v', 'tidegate-via': expect.any(String) },
    ]);
    expect(got?.messageExpiryInterval).toBeGreaterThan(90);
  });

  test('messages wait for a remote that was killed and arrive in order, without a new publish', async () => {
    const port = await freePort();
    const before = await Mosquitto.start(['allow_anonymous true', `listener ${port} 127.0.0.1`]);
    const gateway = await gatewayWith(`${QUIET}bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${port}", clientid = gw, backoff_max = 300ms, forwards = [ { local_topic = "up/#", qos = 1 } ] }`);
    await bridgeState(gateway, 'up', 'connected');
    await before.stop();
    await bridgeState(gateway, 'up', 'retrying');
    const here = await client(gateway.port);
    for (let i = 0; i < 50; i++) await here.client.publishAsync('up/a', String(i), { qos: 1 });
    // The subscriber must connect first: it uses a separate listener while the bridge's is still closed.
    const back = await Mosquitto.start(['allow_anonymous true', 'persistence true', 'persistence_location {dir}/']);
    undo.push(() => back.stop());
    const relay = await relayTo(back.port, port);
    undo.push(() => relay.close());
    const there = await client(back.port, {}, 'up/#');
    await there.until(() => there.packets.length >= 50);
    expect([...new Set(there.texts())]).toEqual(Array.from({ length: 50 }, (_, i) => String(i)));
  });

  for (const version of [4, 5]) {
    test(`a flapping link delivers QoS 2 messages exactly once, version ${version}`, async () => {
      const port = await freePort();
      const remote = await Mosquitto.start([
        'allow_anonymous true',
        'max_queued_messages 0',
        `listener ${port} 127.0.0.1`,
      ]);
      undo.push(() => remote.stop());
      // At QoS 0 the subscriber has no window, in which mosquitto would reorder messages itself.
      await overBrokenLink(port, version, 2, 0);
    });

    test.each([
      [3, 'first hit next'],
      [4, 'first next hit'],
    ])(`%i breaks in a row on one QoS 2 message give "%s", version ${version}`, async (breaks, wanted) => {
      const port = await freePort();
      await remoteOn(port);
      let left = breaks;
      const { here, there, publisher } = await relayedUplink(
        port,
        version,
        2,
        (chunk) => chunk.includes('hit') && left-- > 0,
      );
      await publisher.client.publishAsync('up/a', 'first', { qos: 2 });
      await expect.poll(() => here.gateway.bridges.get('mqtt', 'up')?.remote?.queued).toBe(0);
      await Promise.all(['hit', 'next'].map((text) => publisher.client.publishAsync('up/a', text, { qos: 2 })));
      await there.until(() => there.packets.length >= 3);
      await publisher.client.publishAsync('up/a', 'last', { qos: 2 });
      await there.until(() => there.texts().includes('last'));
      expect(there.texts().join(' ')).toBe(`${wanted} last`);
    });
  }

  test('one bridge that copies everything both ways makes exactly one copy on each side', async () => {
    for (const version of [4, 5]) {
      const port = await freePort();
      await remoteOn(port);
      const gateway = await gatewayWith(`${QUIET}bridges.mqtt.both {
        server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = ${version}, clientid = gw, forwards = [ { local_topic = "#" } ]
        subscription = [ { remote_topic = "#", qos = 1 } ] }`);
      await bridgeState(gateway, 'both', 'connected');
      await exactlyOne(gateway.port, port);
    }
  });

  test.skipIf(!hasOpenssl())('a remote is never trusted without its CA, on any attempt', async () => {
    const authority = new Authority();
    undo.push(() => authority.remove());
    const pair = authority.issue({ name: 'localhost', alt: ['DNS:localhost'] });
    const port = await freePort();
    const remote = await Mosquitto.start([
      'allow_anonymous true',
      `listener ${port} 127.0.0.1`,
      `certfile ${pair.cert}`,
      `keyfile ${pair.key}`,
    ]);
    undo.push(() => remote.stop());
    const empty = join(remote.folder, 'empty.pem');
    writeFileSync(empty, '');
    const bridge = (name: string, host: string, ca: string): string =>
      `bridges.mqtt.${name} { server = "tls+mqtt-tcp://${host}:${port}", clientid = ${name}, backoff_max = 100ms, ssl { cacertfile = "${ca}" } }\n`;
    const gateway = await gatewayWith(
      QUIET +
        bridge('good', 'localhost', authority.ca) +
        bridge('nofile', 'localhost', empty) +
        bridge('wrongname', '127.0.0.1', authority.ca) +
        `bridges.mqtt.noca { server = "tls+mqtt-tcp://localhost:${port}", clientid = noca, backoff_max = 100ms }\n`,
    );
    await bridgeState(gateway, 'good', 'connected');
    for (const name of ['nofile', 'wrongname', 'noca']) {
      expect(await bridgeState(gateway, name, 'error')).toMatch(
        name === 'nofile' ? /empty.pem: holds no certificate/ : /^tls_verify_failed: /,
      );
    }
    const connects = (): number[] =>
      ['nofile', 'wrongname', 'noca'].map((name) => gateway.gateway.bridges.get('mqtt', name)?.remote?.connects ?? -1);
    const attempts = (): number => gateway.messages.filter(({ id }) => id === 'MQB-STATE').length;
    expect(attempts()).toBeGreaterThan(0);
    expect(connects()).toEqual([0, 0, 0]);
  });
});

/** One publish per side and QoS: a wildcard subscriber on either side sees each exactly once. */
async function exactlyOne(herePort: number, therePort: number): Promise<void> {
  const here = await client(herePort, {}, 'loop/#');
  const there = await client(therePort, {}, 'loop/#');
  for (const qos of [0, 1, 2] as const) {
    await here.client.publishAsync('loop/a', `here ${qos}`, { qos });
    await there.client.publishAsync('loop/a', `there ${qos}`, { qos });
  }
  // Each side's last message arrives after any echo would have.
  await here.client.publishAsync('loop/end', 'end here', { qos: 2 });
  await there.client.publishAsync('loop/end', 'end there', { qos: 2 });
  const wanted = ['end here', 'end there', 'here 0', 'here 1', 'here 2', 'there 0', 'there 1', 'there 2'];
  for (const side of [here, there]) {
    await side.until(() => side.texts().includes('end here') && side.texts().includes('end there'));
    await side.client.publishAsync('other', '', { qos: 1 });
    expect(side.texts().sort()).toEqual(wanted);
  }
}

/** Polls both sides until nothing has crossed a bridge for several polls in a row; false if traffic never stops. */
async function comesToRest(gateways: readonly TestGateway[], sides: readonly Inbox[]): Promise<boolean> {
  const crossings = (): number =>
    gateways
      .flatMap(({ gateway }) => gateway.bridges.list())
      .flatMap((bridge) => [...bridge.rules, ...(bridge.remote?.fetching ?? [])])
      .reduce((sum, rule) => sum + rule.matched, 0);
  let last = -1;
  for (let quiet = 0, asked = 0; quiet < 50; asked++) {
    for (const side of sides) await side.client.publishAsync('elsewhere', '', { qos: 2 });
    const now = crossings();
    quiet = now === last ? quiet + 1 : 0;
    last = now;
    if (asked > 2000) return false;
  }
  return true;
}

describe('bridges that face each other', () => {
  const facing = (name: string, port: number, keys = 'proto_ver = 5, clean_start = true,'): string =>
    `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${port}", clientid = ${name}, ${keys} backoff_max = 100ms,
      forwards = [ { local_topic = "t/#" } ], subscription = [ { remote_topic = "t/#", qos = 1 } ] }\n`;

  test.each([
    ['5.0', undefined],
    ['default keys', ''],
  ])('with %s nothing loops: both sides get everything, and traffic stops', async (_name, keys) => {
    const [onePort, twoPort] = [await freePort(), await freePort()];
    const listen = (port: number): string => `listeners.tcp { bind = "127.0.0.1:${port}" }\n`;
    const one = await gatewayWith(listen(onePort) + facing('to_two', twoPort, keys));
    const two = await gatewayWith(listen(twoPort) + facing('to_one', onePort, keys));
    await bridgeState(one, 'to_two', 'connected');
    await bridgeState(two, 'to_one', 'connected');
    const [here, there] = [await client(onePort, {}, 't/#'), await client(twoPort, {}, 't/#')];
    for (let i = 0; i < 20; i++) {
      await here.client.publishAsync('t/here', String(i), { qos: 1 });
      await there.client.publishAsync('t/there', String(i), { qos: 1 });
    }
    for (const side of [here, there])
      await side.until(() => new Set(side.packets.map((p) => p.topic + p.payload)).size === 40);
    expect(await comesToRest([one, two], [here, there])).toBe(true);
  });

  test('with 3.1.1 the loop is detected, and the rule is paused with a reason', async () => {
    const [onePort, twoPort] = [await freePort(), await freePort()];
    const listen = (port: number): string => `listeners.tcp { bind = "127.0.0.1:${port}" }\n`;
    const bridge = (name: string, port: number): string =>
      `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${port}", clientid = ${name}, proto_ver = 4, backoff_max = 100ms, forwards = [ { local_topic = "t/#" } ] }\n`;
    const one = await gatewayWith(listen(onePort) + bridge('to_two', twoPort));
    const two = await gatewayWith(listen(twoPort) + bridge('to_one', onePort));
    await bridgeState(one, 'to_two', 'connected');
    await bridgeState(two, 'to_one', 'connected');
    const [here, there] = [await client(onePort, {}, 't/#'), await client(twoPort, {}, 't/#')];
    await here.client.publishAsync('t/a', 'round', { qos: 1 });
    const waits = (): boolean =>
      [one.gateway.bridges.get('mqtt', 'to_two'), two.gateway.bridges.get('mqtt', 'to_one')].some(
        (status) => status?.lastError?.startsWith('loop: ') === true,
      );
    while (!waits()) await there.client.publishAsync('elsewhere', '', { qos: 1 });
    expect(await comesToRest([one, two], [here, there])).toBe(true);
  });

  test.skipIf(programPath('mosquitto') === null)(
    'with 5.0 traffic in a ring through mosquitto stops as well (needs mosquitto)',
    async () => {
      const [onePort, twoPort, midPort] = [await freePort(), await freePort(), await freePort()];
      await remoteOn(midPort);
      const listen = (port: number): string => `listeners.tcp { bind = "127.0.0.1:${port}" }\n`;
      // one -> mosquitto -> two -> one
      const one = await gatewayWith(listen(onePort) + facing('out', midPort));
      const two = await gatewayWith(listen(twoPort) + facing('mid', midPort) + facing('back', onePort));
      await bridgeState(one, 'out', 'connected');
      await bridgeState(two, 'mid', 'connected');
      await bridgeState(two, 'back', 'connected');
      const [here, there] = [await client(onePort, {}, 't/#'), await client(twoPort, {}, 't/#')];
      for (let i = 0; i < 10; i++) await here.client.publishAsync('t/a', String(i), { qos: 1 });
      await there.until(() => new Set(there.texts()).size === 10);
      expect(await comesToRest([one, two], [here, there])).toBe(true);
    },
  );
});

/** A publisher, its gateway, a relay and a subscriber at the remote. */
async function relayedUplink(
  remotePort: number,
  version: number,
  subscriberQos: 0 | 2,
  breaksOn?: (chunk: Buffer) => boolean,
) {
  const port = await freePort();
  const relay = await relayTo(remotePort, port, breaksOn);
  undo.push(() => relay.close());
  const here =
    await gatewayWith(`${QUIET}bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = ${version}
    clientid = gw, clean_start = false, conn_properties { session_expiry_interval = 100 }, backoff_max = 100ms
    forwards = [ { local_topic = "up/#" } ] }`);
  const there = await client(remotePort);
  await there.client.subscribeAsync('up/#', { qos: subscriberQos });
  return { relay, here, there, publisher: await client(here.port) };
}

/** 400 publishes while the link to the remote is cut ten times. */
async function overBrokenLink(
  remotePort: number,
  version: number,
  qos: 1 | 2,
  subscriberQos: 0 | 2 = 2,
): Promise<void> {
  const { relay, there, publisher } = await relayedUplink(remotePort, version, subscriberQos);
  const total = 400;
  for (let i = 0; i < total; i++) {
    await publisher.client.publishAsync('up/a', String(i), { qos });
    if (i % 40 !== 30) continue;
    // What the last cut has hit passes first. A message that is hit again and again can be overtaken (exception 9).
    await there.until(() => there.texts().includes(String(i - 30)));
    expect(relay.cut()).toBe(true);
  }
  await there.until(() => there.texts().includes(String(total - 1)));
  const wanted = Array.from({ length: total }, (_, i) => String(i));
  expect(qos === 1 ? [...new Set(there.texts())] : there.texts()).toEqual(wanted);
}

/** A port forwarder, so that a remote can come back at the same address. */
async function relayTo(
  target: number,
  port: number,
  breaksOn?: (chunk: Buffer) => boolean,
): Promise<{ cut(): boolean; close(): void }> {
  const { connect } = await import('node:net');
  const sockets = new Set<{ destroy(): void }>();
  const server: Server = createServer((socket) => {
    const other = connect(target, '127.0.0.1');
    for (const one of [socket, other]) {
      sockets.add(one);
      one.on('error', () => {});
    }
    socket.on('data', (chunk: Buffer) => breaksOn?.(chunk) && cut());
    socket.pipe(other).pipe(socket);
  });
  server.listen(port, '127.0.0.1');
  await once(server, 'listening');
  const cut = (): boolean => {
    const wasConnected = sockets.size > 0;
    for (const socket of sockets) socket.destroy();
    sockets.clear();
    return wasConnected;
  };
  return {
    cut,
    close: () => {
      cut();
      server.close();
    },
  };
}

describe('two gateways', () => {
  for (const version of [4, 5]) {
    test(`bridging everything both ways gives exactly one copy on each side, MQTT version ${version}`, async () => {
      const there = await gatewayWith(QUIET);
      const here = await gatewayWith(`${QUIET}bridges.mqtt.both {
        server = "mqtt-tcp://127.0.0.1:${there.port}", proto_ver = ${version}, clientid = gw, forwards = [ { local_topic = "#" } ]
        subscription = [ { remote_topic = "#", qos = 2 } ] }`);
      await bridgeState(here, 'both', 'connected');
      await exactlyOne(here.port, there.port);
    });
  }

  for (const [version, qos] of [
    [4, 1],
    [4, 2],
    [5, 2],
  ] as const) {
    const what = qos === 1 ? 'at least once' : 'exactly once';
    test(`a flapping link delivers every message ${what}, in order, version ${version}`, async () => {
      const remote = await gatewayWith(QUIET);
      await overBrokenLink(remote.port, version, qos);
    });
  }

  test('messages queued for a remote survive a gateway restart', async () => {
    const port = await freePort();
    const conf = (folder: string): string => `${HEAD}persistence { path = "${folder}/db", sync = ack }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", clientid = gw, backoff_max = 200ms, forwards = [ { local_topic = "up/#", qos = 1 } ] }`;
    const folder = (await gatewayWith(QUIET)).folder;
    const first = await testGateway(conf(folder));
    const publisher = await client(first.port);
    for (let i = 0; i < 20; i++) await publisher.client.publishAsync('up/a', String(i), { qos: 1 });
    await publisher.client.endAsync(true);
    await first.stop();
    const remote = await gatewayWith(QUIET);
    const there = await client(remote.port, {}, 'up/#');
    const relay = await relayTo(remote.port, port);
    undo.push(() => relay.close());
    await gatewayWith(conf(folder));
    await there.until(() => there.packets.length === 20);
    expect(there.texts()).toEqual(Array.from({ length: 20 }, (_, i) => String(i)));
  });

  test('a reload changes one bridge and leaves the other connected', async () => {
    const remote = await gatewayWith(QUIET);
    const bridge = (name: string, topic: string): string =>
      `bridges.mqtt.${name} { server = "mqtt-tcp://127.0.0.1:${remote.port}", clientid = ${name}, forwards = [ { local_topic = "${topic}" } ] }\n`;
    const here = await gatewayWith(QUIET + bridge('a', 'a/#') + bridge('b', 'b/#'));
    await bridgeState(here, 'a', 'connected');
    await bridgeState(here, 'b', 'connected');
    const unreachable = 'bridges.mqtt.b { server = "mqtt-tcp://127.0.0.1:1", clientid = b }\n';
    writeFileSync(join(here.folder, 'test.conf'), QUIET + bridge('a', 'a/#') + unreachable);
    expect(await here.gateway.reload()).toMatchObject({ ok: true, report: { changed: ['bridges.mqtt.b'] } });
    await bridgeState(here, 'b', 'retrying');
    const a = here.gateway.bridges.get('mqtt', 'a');
    expect([a?.state, a?.remote?.connects]).toEqual(['connected', 1]);
  });

  test('transparent = true subscribes at the remote to the filters of local clients', async () => {
    const remote = await gatewayWith(QUIET);
    const here = await gatewayWith(`${QUIET}bridges.mqtt.t {
      server = "mqtt-tcp://127.0.0.1:${remote.port}", proto_ver = 5, clientid = t, transparent = true }`);
    await bridgeState(here, 't', 'connected');
    const local = await client(here.port, {}, 'wanted/+');
    const there = await client(remote.port);
    // The subscription takes a moment to arrive and misses messages published before then.
    const timer = setInterval(() => there.client.publish('wanted/x', 'y', { qos: 1 }), 20);
    await local.until(() => local.packets.length > 0);
    clearInterval(timer);
    expect(local.packets[0].topic).toBe('wanted/x');
  });
});

describe.for(['a gateway', title])('a transparent bridge to %s', (kind) => {
  const RULE = 'subscription = [{ remote_topic = "cmd/#", qos = 2 }]';
  test.skipIf(missing && kind === title).for<[Record<string, 0 | 1 | 2>, string]>([
    [{ 'cmd/#': 2, 'cmd/1': 2 }, ''],
    [{ 'cmd/+': 1, '+/1': 1, 'cmd/1': 2 }, ''],
    [{ 'cmd/1': 1 }, RULE],
  ])('delivers each of many equal commands once to %j %s', async ([filters, rule]) => {
    const port = kind === title ? await freePort() : (await gatewayWith(QUIET)).port;
    if (kind === title) await remoteOn(port);
    const there = await client(port);
    await there.client.publishAsync('ready', 'yes', { qos: 1, retain: true });
    const here = await gatewayWith(`${QUIET}bridges.mqtt.t {
      server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 5, clientid = t, transparent = true, ${rule} }`);
    const locals: [Inbox, number][] = [];
    for (const [filter, qos] of Object.entries(filters)) {
      const local = await client(here.port);
      await local.client.subscribeAsync(filter, { qos });
      locals.push([local, qos]);
    }
    // The bridge mirrors this filter last.
    const witness = await client(here.port, {}, 'ready');
    await witness.until(() => witness.packets.length > 0);
    for (const qos of [2, 1, 0] as const) {
      const commands = [...Array.from({ length: 30 }, (_, i) => (i % 3 === 0 ? 'off' : 'on')), 'end'];
      for (const command of commands) await there.client.publishAsync('cmd/1', command, { qos });
      for (const [local, own] of locals) {
        await local.until(() => local.texts().includes('end'));
        expect(local.texts()).toEqual(commands);
        expect(local.packets.splice(0).filter((packet) => packet.qos !== Math.min(qos, own))).toEqual([]);
      }
    }
  });

  test.skipIf(missing && kind === title).for([
    ['cmd/1', 'cmd/#'],
    ['cmd/#', 'cmd/1'],
  ])('follows the retained value, although a rule for %s overlaps %s', async ([ruled, filter]) => {
    const port = kind === title ? await freePort() : (await gatewayWith(QUIET)).port;
    if (kind === title) await remoteOn(port);
    const there = await client(port);
    for (const topic of ['ready', 'cmd/1']) await there.client.publishAsync(topic, 'off', { qos: 1, retain: true });
    const here = await gatewayWith(`${QUIET}bridges.mqtt.t { server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 5
      clientid = t, transparent = true, subscription = [{ remote_topic = "${ruled}", qos = 1 }] }`);
    const local = await client(here.port, {}, filter, 'ready');
    await local.until(() => local.packets.some(({ topic }) => topic === 'ready'));
    for (const value of ['on', '']) {
      await there.client.publishAsync('cmd/1', value, { qos: 1, retain: true });
      await there.client.publishAsync('ready', `after ${value}`, { qos: 1 });
      await local.until(() => local.texts().includes(`after ${value}`));
      const late = await client(here.port, {}, filter, 'ready');
      await late.until(() => late.packets.some(({ topic }) => topic === 'ready'));
      expect(late.texts().slice(0, -1).join()).toBe(value);
    }
  });
});

test('a transparent bridge keeps a filter at QoS 0, whose messages then take no room in the remote queue', async () => {
  const there = await gatewayWith(QUIET);
  const here = await gatewayWith(`${QUIET}bridges.mqtt.t {
    server = "mqtt-tcp://127.0.0.1:${there.port}", proto_ver = 5, clientid = t, transparent = true }`);
  await (await client(here.port)).client.subscribeAsync({ 'a/#': { qos: 0 }, 'a/cmd': { qos: 2 } });
  const mirrored = () => [...there.gateway.broker.subscriptions()].map((one) => `${one.topicFilter} ${one.qos}`);
  await expect.poll(mirrored).toEqual(['a/# 0', 'a/cmd 2']);
});

test.skipIf(missing)(`a transparent bridge to ${title} delivers an equal command under the next filter`, async () => {
  const port = await freePort();
  await remoteOn(port);
  await (await client(port)).client.publishAsync('cmd/1', 'on', { qos: 2, retain: true });
  const here = await gatewayWith(`${QUIET}bridges.mqtt.t {
    server = "mqtt-tcp://127.0.0.1:${port}", proto_ver = 5, clientid = t, transparent = true }`);
  for (const filter of ['cmd/#', 'cmd/1']) {
    const local = await client(here.port, { protocolVersion: 5 });
    await local.client.subscribeAsync(filter, { qos: 2, rh: 2 });
    await local.until(() => local.packets.length > 0);
    expect(local.texts()).toEqual(['on']);
    await local.client.endAsync();
  }
});
