// The desk at brokers with rules and limits of their own.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import net, { type AddressInfo } from 'node:net';
import tls from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { Site } from '../../gateway/site.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { fakeIo } from '../../harness/io.ts';
import { Mosquitto, programPath } from '../../harness/mosquitto.ts';
import { Fleet, PATIENT, reportOf } from './fleet.ts';

const namesOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `box-${i}`);
const reportsOf = (count: number) => Object.fromEntries(namesOf(count).map((name) => [name, reportOf()]));

describe('the desk', () => {
  test('connects with a given client id, and over WebSocket', async () => {
    const fleet = await Fleet.start('mqtt.clientid_prefix = x-, listeners.ws.bind = "127.0.0.1:0/path"');
    await fleet.site('x-a');
    const web = `--broker ws://127.0.0.1:${fleet.hub.gateway.bound[1].port}/path`;
    expect((await fleet.run(`sites ${web}`)).code).toBe(1);
    expect((await fleet.run(`sites ${web} --client-id x-desk`)).text).toContain('1 ok');
    expect((await fleet.run(`ctl --site x-a status ${web} --client-id x-desk`)).code).toBe(0);
  });

  test.skipIf(!hasOpenssl())('names an ALPN protocol (needs openssl)', async () => {
    const [fleet, authority] = [await Fleet.start(), new Authority()];
    const pair = authority.issue({ name: 'hub', alt: ['IP:127.0.0.1'] });
    const [key, cert] = [pair.key, pair.cert].map((file) => readFileSync(file));
    const server = tls.createServer({ key, cert, ALPNProtocols: ['x-amzn-mqtt-ca'] }, (socket) => {
      const inner = net.connect(fleet.hub.gateway.bound[0].port, '127.0.0.1').on('error', () => {});
      if (socket.on('error', () => {}).alpnProtocol) socket.pipe(inner).pipe(socket);
      else for (const one of [socket, inner]) one.destroy();
    });
    onTestFinished(() => void server.close());
    onTestFinished(() => authority.remove());
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const words = `sites --broker mqtts://127.0.0.1:${(server.address() as AddressInfo).port} --cafile ${authority.ca}`;
    await fleet.simulate(reportsOf(1));
    expect((await fleet.run(words)).code).toBe(1);
    expect((await fleet.run(`${words} --tls-alpn x-amzn-mqtt-ca`)).text).toContain('1 ok');
  });

  test('names 100 sites with 50 subscriptions', async () => {
    const fleet = await Fleet.start('mqtt.max_subscriptions = 50');
    await fleet.simulate(reportsOf(99));
    await fleet.site('a');
    const only = `--only a,${namesOf(99)}`;
    expect((await fleet.run(`sites ${only}`)).text).toContain('100 sites, 100 ok');
    expect((await fleet.run(`sites rollout ${only} --dry-run --set log.level=info`)).text).toContain('1 pending');
  });

  test('waits for 300 sites that do not answer side by side', async () => {
    const fleet = await Fleet.start();
    await fleet.simulate(reportsOf(300));
    const startMs = performance.now();
    expect((await fleet.run('sites rollout --dry-run --set log.level=info')).text).toContain('300 offline');
    expect(performance.now() - startMs).toBeLessThan(60_000);
  });
});

describe.skipIf(programPath('mosquitto') === null)('at mosquitto (needs it)', { timeout: 240_000 }, () => {
  async function started(line: string) {
    const mosquitto = await Mosquitto.start(['allow_anonymous true'], {}, [line]);
    onTestFinished(() => mosquitto.stop());
    return { fleet: await Fleet.start(), address: `127.0.0.1:${mosquitto.port}` };
  }

  test('a backup passes message_size_limit', async () => {
    const { fleet, address } = await started('message_size_limit 16384');
    const site = new Site();
    onTestFinished(() => site.remove());
    const more = `bridges.mqtt.up.server = "mqtt-tcp://${address}", persistence { enable = true, path = "{dir}/a.db" }`;
    await site.start(fleet.conf('a', more));
    const device = await fleet.client(`mqtt://127.0.0.1:${site.gateway.bound[0].port}`);
    await device.publishAsync('big', Buffer.alloc(500_000), { qos: 1, retain: true });
    const ctl = (words: string) => fleet.run(`ctl --site a --broker mqtt://${address} ${words}`);
    await expect.poll(async () => (await ctl('status')).code, PATIENT).toBe(0);
    expect(await ctl(`store backup ${site.folder}/copy.db`)).toMatchObject({ code: 0 });
    expect(await runCli(['store', 'check', `${site.folder}/copy.db`], fakeIo())).toBe(0);
  });

  test('the list has all of 4,000 sites', async () => {
    const { fleet, address } = await started('max_queued_messages 1000');
    await fleet.simulate(reportsOf(4000), `mqtt://${address}`);
    expect((await fleet.run(`sites --broker mqtt://${address}`)).text).toContain('\n4000 sites, 4000 ok\n');
  });
});
