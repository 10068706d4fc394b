// Changes from the desk that would lock out devices or peers, and whose a trial is.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { connectAsync } from 'mqtt';
import { describe, test } from 'vitest';
import { canMount, TestDisk } from '../../harness/mounts.ts';
import { comes, Device } from './boxes.ts';
import { given, hubFor, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

describe('a roll-out that locks out devices', SLOW, () => {
  test.for([
    ['auth.allow_anonymous=false', /cut: client "device" could not connect again: anonymous clients would be refused/],
    ['listeners.tcp.enable=false', /cut: client "device" could not connect again: nothing would listen/],
  ] as const)('with %s changes no box, unless the list is accepted', async ([setting, why], context) => {
    const { hub, box, expect } = await given(context);
    const other = await running((await hub.box('b')).configure());
    const { code, text } = await hub.run(`${ROLLOUT} --set ${setting}`);
    expect(text).toMatch(why);
    expect([code, text]).toEqual([1, expect.stringContaining('stopped: 1 failed, 1 pending')]);
    expect([await box.carries(), keptBy(box), keptBy(other)]).toEqual([true, '', '']);
    expect((await hub.run(`${ROLLOUT} --set ${setting} --allow-lockout`)).text).toContain('done: 2 changed');
  });
});

describe('a change over the uplink', SLOW, () => {
  test('is refused if a connected device could not work as before', async (context) => {
    const { box, expect } = await given(context);
    box.device({ clientId: 'second' });
    for (const [setting, why] of [
      ['mqtt.clientid_prefix=x', 'lacks the required prefix'],
      ['listeners.tcp.max_connections=1', 'max_connections'],
      ['mqtt.max_qos=0', 's/x from client "device", client "second" would no longer reach bridge "up"'],
      ['mqtt.max_payload_size=1', 'would no longer reach'],
      ['mqtt.max_packet_size=700', 'no request fits'],
    ]) {
      expect(await box.ctl(`set --keep ${setting}`)).toEqual({ code: 1, text: expect.stringContaining(why) });
      expect(await box.carries()).toBe(true);
    }
    expect(keptBy(box)).toBe('');
  });

  test('is refused if a device keeps its limits only until it connects again', async (context) => {
    const box = await running((await (await hubFor(context)).box('a')).configure());
    box.device({ protocolVersion: 5 });
    await box.carries();
    context.expect((await box.ctl('set mqtt.max_qos=0')).text).toContain('would no longer reach');
  });

  test('is refused if the uplink would fall behind', async (context) => {
    const { box, expect } = await given(context);
    const rate = async (): Promise<number> =>
      JSON.parse((await box.ctl('topics --filter s/x --json')).text)[0].messages_rate;
    // The seconds before the device connected count too.
    expect(await comes(async () => (await rate()) > 3)).toBe(true);
    expect([await box.ctl('set bridges.mqtt.up.max_message_rate=1'), await box.carries()]).toEqual([
      { code: 1, text: expect.stringContaining('bridge "up" would fall behind') },
      true,
    ]);
  });

  test('is not kept if a device, a peer or their messages stay away', async (context) => {
    const { box, expect } = await given(context, '', '8s');
    const peer = box.peer();
    await comes(() => peer.isConnected);
    for (const [words, why] of [
      ['set listeners.tcp.proxy_protocol=true', 'no client or peer has connected through listeners.tcp'],
      ['bridge disable out', 'peers of bridge "out" could not connect again'],
      ['set listeners.tcp.mount_point=elsewhere/', 'would no longer reach bridge "up"'],
    ]) {
      expect(await box.ctl(words)).toEqual({ code: 1, text: expect.stringContaining(why) });
      expect([await box.carries(), await comes(() => peer.isConnected)]).toEqual([true, true]);
    }
  });

  test.for([
    ['is closed', false, 'default = u'],
    ['never answers', true, 'default = u'],
    [
      'never answers a client that is routed by topic',
      true,
      'default = u, topics = [{ filter = "s/#", upstream = u }]',
    ],
  ] as const)('is taken back if the new server of a proxy %s', async ([, isListening, routes], context) => {
    const mute = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
    context.onTestFinished(() => void mute.close());
    await once(mute, 'listening');
    const port = isListening ? (mute.address() as AddressInfo).port : 1;
    const hub = await hubFor(context);
    const box = await hub.box('a');
    const upstream = `upstreams.u.servers = [{ addr = "127.0.0.1:${hub.port}" }]`;
    await running(box.configure(`${upstream}\nproxy.p { bind = "127.0.0.1:${box.ports.spare}", ${routes} }`));
    const device = new Device(box.ports.spare, box.folder);
    context.onTestFinished(() => device.stop());
    await box.carries();
    box.write('change', `upstreams.u.servers = [{ addr = "127.0.0.1:${port}" }]`);
    const { text } = await hub.run(`${ROLLOUT} ${box.folder}/change --confirm-within 12s`);
    context.expect([text, await box.carries()]).toEqual([context.expect.stringContaining('through proxy.p'), true]);
  });

  test.for(['default = u', 'default = u, topics = [{ filter = "s/#", upstream = u }]', 'default = u, preread = false'])(
    'is kept if the new server accepts the clients of a proxy with %s',
    async (routes, context) => {
      const hub = await hubFor(context);
      const box = await hub.box('a');
      const upstream = (host: string) => `upstreams.u.servers = [{ addr = "${host}:${hub.port}" }]`;
      await running(
        box.configure(`${upstream('127.0.0.1')}\nproxy.p { bind = "127.0.0.1:${box.ports.spare}", ${routes} }`),
      );
      const device = new Device(box.ports.spare, box.folder);
      context.onTestFinished(() => device.stop());
      await box.carries();
      box.write('change', upstream('localhost'));
      const { text } = await hub.run(`${ROLLOUT} ${box.folder}/change`);
      context.expect(text).toMatch(/of proxy\.p has to connect again.*done: 1 changed/s);
      context.expect(await box.carries()).toBe(true);
    },
  );

  test('that does no harm is kept when its command ends, and leaves the devices connected', async (context) => {
    const { box, device, expect } = await given(context, 'auth { allow_anonymous = true, password.u = right }');
    // A client that was refused before says nothing about the change.
    box.device({ clientId: 'stranger', username: 'u', password: 'wrong' });
    let closes = 0;
    device.client.on('close', () => closes++);
    const settings = 'mqtt.max_qos=1 listeners.tcp.max_connections=50 bridges.mqtt.up.keepalive=20s';
    expect(await box.ctl(`set --keep ${settings}`)).toEqual({
      code: 0,
      text: expect.stringMatching(/^set, kept in \S+\n$/),
    });
    expect(closes).toBe(0);
    // Only a new connection shows whether this one does harm.
    expect((await box.ctl('set listeners.tcp.connect_timeout=20s')).code).toBe(0);
    expect(closes).toBe(1);
    await box.reboot();
    await box.answers();
    expect(await valueAt(box, 'mqtt.max_qos')).toBe(1);
  });

  test('with a restart is kept although one device is slow to return', async (context) => {
    const { hub, box, expect } = await given(context);
    const slow = box.device({ clientId: 'slow', reconnectPeriod: 3_600_000 });
    await comes(() => slow.client.connected);
    const { text } = await hub.run(`${ROLLOUT} --restart --set log.format=json`);
    expect([text, slow.client.connected]).toEqual([expect.stringContaining('done: 1 changed'), false]);
  });
});

describe('a trial', SLOW, () => {
  test('belongs to the request that began it', async (context) => {
    const { box, expect } = await given(context);
    expect((await box.ctl('set --keep mqtt.max_mqueue_len=1 --confirm-within 1h')).code).toBe(0);
    for (const words of ['set --keep mqtt.max_mqueue_len=2 --confirm-within 1h', 'bridge disable out', 'confirm'])
      expect(await box.ctl(words, 'bob')).toEqual({ code: 1, text: expect.stringContaining('by anna is on trial') });
    expect((await box.ctl('set --keep mqtt.max_qos=1')).text).toContain('once it is confirmed');
    expect([await box.ctl('revert', 'bob'), keptBy(box)]).toEqual([{ code: 0, text: 'reverted\n' }, '']);
    await box.ctl('set --keep mqtt.max_mqueue_len=3 --confirm-within 1h --trial mine');
    expect([(await box.ctl('confirm')).code, (await box.ctl('confirm --trial mine', 'bob')).code]).toEqual([1, 0]);
    expect(keptBy(box)).toMatch(/^mqtt {\n +max_mqueue_len = "3"\n}/m);
  });

  test("outlasts a stranger at a device's address, also across a restart", async (context) => {
    const { box, expect } = await given(context, 'auth { allow_anonymous = true, password.u = right }');
    const known = box.device({ clientId: 'known', username: 'u', password: 'right' });
    await comes(() => known.client.connected);
    const will = { topic: 'a/'.repeat(5000), payload: '' };
    const survivesStranger = async (): Promise<void> => {
      for (const login of [{ will }, { username: 'u' }, { username: 'u', password: 'wrong' }]) {
        const options = { ...login, protocolVersion: 5, reconnectPeriod: 0 } as const;
        await expect(connectAsync(`mqtt://127.0.0.1:${box.ports.mqtt}`, options, false)).rejects.toThrow();
      }
      expect((await box.ctl('status')).text).not.toMatch(/is refused|taken back/);
    };
    expect((await box.ctl('set --keep auth.password.v=new log.format=json --confirm-within 1h')).code).toBe(0);
    await survivesStranger();
    await box.ctl('restart --confirm-within 1h');
    expect(await comes(() => box.output.includes('"GW-READY"') && known.client.connected)).toBe(true);
    await box.answers();
    await survivesStranger();
    expect(await comes(async () => (await box.ctl('confirm')).code === 0)).toBe(true);
  });

  test('is not begun if tokens stay, but an anonymous device would be locked out', async (context) => {
    const { box, expect } = await given(context, `auth { allow_anonymous = true, jwt.secret = ${'s'.repeat(32)} }`);
    const { code, text } = await box.ctl('set --keep auth.allow_anonymous=false');
    expect([code, text]).toEqual([1, expect.stringContaining('anonymous clients would be refused')]);
  });

  test('that fails cannot be confirmed', async (context) => {
    const { box, expect } = await given(context);
    await box.ctl('set --keep listeners.tcp.proxy_protocol=true --confirm-within 8s');
    expect([(await box.ctl('confirm')).code, await box.carries(), keptBy(box)]).toEqual([1, true, '']);
  });

  test.skipIf(!canMount())(
    'leaves no bad change in the file when the disk fills (needs loop devices)',
    async (context) => {
      const { expect } = context;
      const disk = new TestDisk(24);
      context.onTestFinished(() => disk.remove());
      const hub = await hubFor(context);
      const box = await running((await hub.box('a', undefined, disk.folder)).configure());
      await box.ctl('set --keep log.level=info');
      const before = keptBy(box);
      void box.ctl('set --keep bridges.mqtt.up.server=mqtt-tcp://127.0.0.1:1 --confirm-within 6s');
      await comes(() => box.output.includes('GW-UNCONFIRMED'));
      disk.fill();
      expect(await comes(() => box.output.includes('GW-REVERTED'))).toBe(true);
      disk.restore();
      await box.answers();
      expect([keptBy(box), (await box.ctl('reload')).code]).toEqual([before, 0]);
      // The same for a start that has to go back.
      await box.ctl('set --keep persistence.path=data/moved/site.db');
      await box.stop();
      box.write('data/moved', 'a file in the place of the folder');
      disk.fill();
      await running(box);
      expect([keptBy(box), (await box.ctl('reload')).code]).toEqual([expect.stringContaining('data/moved'), 0]);
      disk.restore();
      expect(await comes(() => keptBy(box) === before)).toBe(true);
    },
  );
});
