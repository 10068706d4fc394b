// A change is a transaction: addresses, certificates, previews, and what a start that fails leaves behind.
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, renameSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import net from 'node:net';
import path from 'node:path';
import tls from 'node:tls';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Part } from '../../src/gateway/lifecycle.ts';
import { Authority, hasOpenssl, type KeyPair } from '../harness/certificates.ts';
import { freePort } from '../harness/port.ts';
import { HELLO, RawSp } from '../harness/raw-sp.ts';
import { Site } from './site.ts';

const MEMORY = 'persistence.enable = false\nauth.allow_anonymous = true\n';
const tcp = (port: number, host = '127.0.0.1'): string => `listeners.tcp.bind = "${host}:${port}"\n`;
const pub = (url: string, more = ''): string =>
  `bridges.nng.pub.out { enable = true, pub_url = "${url}", forwards = [{ local_topic = t }]\n${more} }\n`;

async function given(conf: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(conf);
  return site;
}

async function busyPort(host = '127.0.0.1', port = 0): Promise<number> {
  const server = net.createServer().listen(port, host);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return (server.address() as net.AddressInfo).port;
}

function refused(message: RegExp): object {
  return { ok: false, problems: [{ message: expect.stringMatching(message) }] };
}

async function speaksMqtt(site: Site, port: number): Promise<boolean> {
  return (await site.wire(port).connect(`probe-${port}`)).startsWith('0 ');
}

async function greeting(port: number): Promise<string> {
  const peer = new RawSp(port);
  onTestFinished(() => peer.destroy());
  return peer.take(8);
}

describe('addresses', () => {
  test.each([
    ['listeners.tcp', (port: number) => tcp(port)],
    ['bridges.nng.pub.out', (port: number) => pub(`tcp://127.0.0.1:${port}`)],
    ['proxy.edge', (port: number) => `proxy.edge { bind = "127.0.0.1:${port}", default = local }`],
  ])('moving %s to a busy port is refused, and everything serves on', async (key, moved) => {
    const [mqtt, nng, proxy] = [await freePort(), await freePort(), await freePort()];
    const conf = `${MEMORY}${tcp(mqtt)}${pub(`tcp://127.0.0.1:${nng}`)}proxy.edge { bind = "127.0.0.1:${proxy}", default = local }\n`;
    const site = await given(conf);
    expect(await site.reload(conf + moved(await busyPort()))).toMatchObject(refused(new RegExp(`^${key}: .*in use`)));
    expect([await speaksMqtt(site, mqtt), await speaksMqtt(site, proxy)]).toEqual([true, true]);
    expect(await greeting(nng)).toBe(HELLO.pub);
  });

  test('a listener and a bridge can swap their ports', async () => {
    const [one, other] = [await freePort(), await freePort()];
    const site = await given(MEMORY + tcp(one) + pub(`tcp://127.0.0.1:${other}`));
    expect(await site.reload(MEMORY + tcp(other) + pub(`tcp://127.0.0.1:${one}`))).toMatchObject({ ok: true });
    await expect.poll(() => site.gateway.bridges.list()[0].state).toBe('listening');
    expect([await speaksMqtt(site, other), await greeting(one)]).toEqual([true, HELLO.pub]);
  });

  test('a listener can widen its address; where it cannot, it gets the old one back', async () => {
    const [port, blocked] = [await freePort(), await freePort()];
    const second = (host: string): string => `listeners.tcp.second.bind = "${host}:${blocked}"\n`;
    const site = await given(MEMORY + tcp(port) + second('127.0.0.1'));
    await busyPort('127.0.0.2', blocked);
    const wide = MEMORY + tcp(port, '0.0.0.0');
    expect(await site.reload(wide + second('0.0.0.0'))).toMatchObject(refused(/^listeners.tcp.second: .*in use/));
    expect([await speaksMqtt(site, port), await speaksMqtt(site, blocked)]).toEqual([true, true]);
    expect(await site.wire(port, '127.0.0.2').connect('far')).toBe('closed');
    expect(await site.reload(wide, { dryRun: true })).toMatchObject({ ok: true });
    expect(await site.reload(wide)).toMatchObject({ ok: true });
    expect(await site.wire(port, '127.0.0.2').connect('far')).toMatch(/^0 /);
  });

  test('a socket file keeps its mode if the change fails, and gets the new one if not', async () => {
    const unix = (more: string): string => `${MEMORY}listeners.unix { path = "{dir}/m.sock", ${more} }`;
    const site = await given(unix('mode = "0600"'));
    const mode = (): number => statSync(path.join(site.folder, 'm.sock')).mode & 0o777;
    expect(await site.reload(unix('mode = "0660", group = no-such-group'))).toMatchObject(refused(/no group/));
    expect(mode()).toBe(0o600);
    expect(await site.reload(unix('mode = "0660"'))).toMatchObject({ ok: true });
    expect(mode()).toBe(0o660);
  });

  test('a bridge whose port was busy at the start is degraded, and stands in the way of no reload', async () => {
    const conf = MEMORY + tcp(0) + pub(`tcp://127.0.0.1:${await busyPort()}`);
    const site = await given(conf);
    expect(site.gateway.faults()).toEqual([{ part: 'bridges.nng.pub.out', problem: expect.stringMatching(/in use/) }]);
    expect(await site.reload(`${conf}mqtt.max_qos = 1`)).toMatchObject({ ok: true });
  });

  test('a reload and its dry run warn of a new bridge that has to wait for its port', async () => {
    const site = await given(MEMORY + tcp(0));
    const conf = MEMORY + tcp(0) + pub(`tcp://127.0.0.1:${await busyPort()}`);
    const waits = [expect.stringMatching(/^bridges.nng.pub.out waits for its address: .*in use/)];
    const warnings = expect.arrayContaining(waits);
    for (const dryRun of [true, false])
      expect(await site.reload(conf, { dryRun })).toMatchObject({ ok: true, report: { warnings } });
  });

  test('a new bridge waits for a busy port, a listening one is not moved there; a kept one is shown', async () => {
    const site = await given(`${MEMORY}${tcp(0)}http_server.port = 0`);
    const bridge = (pub_url: string) => ({ type: 'pub', name: 'new', enable: true, pub_url });
    const busy = bridge(`tcp://127.0.0.1:${await busyPort()}`);
    expect((await site.call('POST', '/nng/bridges', busy)).status).toBe(201);
    expect(site.gateway.bridges.list()).toMatchObject([{ state: 'error', lastError: expect.stringMatching(/in use/) }]);
    expect((await site.call('PUT', '/nng/bridges/new', bridge(`tcp://127.0.0.1:${await freePort()}`))).status).toBe(
      200,
    );
    expect((await site.call('PUT', '/nng/bridges/new', busy)).status).toBe(400);
    expect(site.gateway.bridges.list()).toMatchObject([{ state: 'listening' }]);
    expect((await site.call('DELETE', '/nng/bridges/new')).status).toBe(200);
    expect((await site.call('POST', '/nng/bridges?keep=true', bridge('inproc://new'))).status).toBe(201);
    expect((await site.call('GET', '/config')).data.bridges.nng.pub.new.pub_url).toEqual(['inproc://new']);
    expect((await site.call('POST', '/reload')).data.changed).toEqual([]);
  });
});

test("a mistyped key of the console's tokens is refused", async () => {
  const site = new Site();
  onTestFinished(() => site.remove());
  site.write('key.pem', String(generateKeyPairSync('ed25519').publicKey.export({ type: 'spki', format: 'pem' })));
  const conf = (file: string): string =>
    `${MEMORY}${tcp(0)}http_server { port = 0, auth_type = jwt, jwt.public.keyfile = "{dir}/${file}" }`;
  await site.start(conf('key.pem'));
  expect(await site.reload(conf('kye.pem'))).toMatchObject(refused(/jwt.public.keyfile .*kye.pem/));
});

test('a commit that fails is undone by a change back to the previous configuration', async () => {
  const site = await given(MEMORY + tcp(0));
  const part = site.gateway.parts.findLast(({ name }) => name === 'log') as Part;
  const { prepare } = part;
  part.prepare = () => {
    part.prepare = prepare;
    return { commit: () => Promise.reject(new Error('injected')) };
  };
  const added = await freePort();
  const more = `${MEMORY}${tcp(0)}listeners.tcp.more.bind = "127.0.0.1:${added}"\nmqtt.max_qos = 1`;
  expect(await site.reload(more)).toMatchObject(refused(/injected/));
  expect(await speaksMqtt(site, added)).toBe(false);
  expect(await site.wire().connect('a')).not.toContain('maximumQoS');
});

test('a dry run names what would restart and who would be disconnected, and changes nothing', async () => {
  const [port, added] = [await freePort(), await freePort()];
  const base = `persistence.enable = false\nhttp_server { port = 0, auth_type = no_auth }\n${tcp(port)}`;
  const site = await given(`${base}auth.password { ann = pw-ann, bob = pw-bob }\n${pub('inproc://a')}`);
  const [ann, bob] = [site.wire(), site.wire()];
  await Promise.all([ann.connect('a', 'ann'), bob.connect('b', 'bob')]);
  const more = `listeners.tcp.max_connections = 9\nlisteners.tcp.more.bind = "127.0.0.1:${added}"\n`;
  site.write('site.conf', `${base}${more}auth.password { ann = pw-ann }\n${pub('inproc://b')}`);
  const foreseen = {
    restarts: ['bridges.nng.pub.out', 'listeners.tcp'],
    clients_dropped: 1,
    disconnects: [{ client_id: 'b', reason: expect.any(String) }],
  };
  expect((await site.call('POST', '/reload?dry_run=true')).data).toMatchObject({ ...foreseen, dry_run: true });
  expect([await ann.ping(), await bob.ping(), await speaksMqtt(site, added)]).toEqual([true, true, false]);
  expect(site.logged.filter(({ id }) => id.startsWith('GW-RELOAD'))).toEqual([]);
  expect((await site.call('POST', '/reload')).data).toMatchObject(foreseen);
  expect([await ann.ping(), await bob.ping()]).toEqual([true, false]);
});

test('a start that fails leaves stored queues, sessions and retained messages as they were', async () => {
  const base = `persistence.path = "{dir}/site.db"\n${tcp(0)}`;
  const bridge = `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${await freePort()}"
    forwards = [{ local_topic = t, remote_topic = t, qos = 1 }] }`;
  const site = await given(base + bridge);
  const away = site.wire();
  await away.connect('away', null, true);
  await away.subscribe('t');
  await away.end();
  const sender = site.wire();
  await sender.connect('sender');
  for (const payload of ['1', '2', '3']) await sender.publish('t', payload, true);
  const wrong = `${base}${tcp(await busyPort())}mqtt { max_mqueue_len = 1, max_session_expiry = 1s }`;
  await expect(site.start(wrong)).rejects.toMatchObject({ code: 'TRANSPORT-BIND' });
  await site.start(base + bridge);
  expect(site.gateway.bridges.list()[0].remote?.queued).toBe(3);
  expect([...site.gateway.broker.retained('t')]).toHaveLength(1);
  const back = site.wire();
  await back.connect('away', null, true);
  expect(await site.drain(back, 'away')).toEqual(['t 1 1', 't 2 1', 't 3 1']);
});

describe.skipIf(!hasOpenssl())('certificates (needs openssl)', () => {
  async function shownBy(port: number): Promise<string> {
    const socket = tls.connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
    await once(socket, 'secureConnect');
    const name = String(socket.getPeerCertificate().subject.CN);
    socket.destroy();
    return name;
  }

  function authority(): Authority {
    const made = new Authority();
    onTestFinished(() => made.remove());
    return made;
  }

  test('a mistyped certfile is refused, and the listener serves on', async () => {
    const { cert, key } = authority().issue({ name: 'first' });
    const port = await freePort();
    const conf = (file: string): string =>
      `${MEMORY}listeners.ssl { bind = "127.0.0.1:${port}", certfile = "${file}", keyfile = "${key}" }`;
    const site = await given(conf(cert));
    expect(await site.reload(conf(`${cert}x`))).toMatchObject(refused(/^listeners.ssl: .*ENOENT/));
    expect(await shownBy(port)).toBe('first');
  });

  test('a swap of symbolic links reaches every server and the webhook, without a reload', async () => {
    const ca = authority();
    const [cert, key] = ['live.pem', 'live.key'].map((name) => path.join(ca.folder, name));
    const swap = (pair: KeyPair): void => {
      for (const [target, link] of [
        [pair.cert, cert],
        [pair.key, key],
      ]) {
        symlinkSync(target, `${link}.new`);
        renameSync(`${link}.new`, link);
      }
    };
    swap(ca.issue({ name: 'first' }));
    const far = ca.issue({ name: 'far', alt: ['IP:127.0.0.1'] });
    const callers: string[] = [];
    const material = { cert: readFileSync(far.cert), key: readFileSync(far.key), ca: readFileSync(ca.ca) };
    const hook = https.createServer({ ...material, requestCert: true }, (request, response) => {
      callers.push(String((request.socket as tls.TLSSocket).getPeerCertificate().subject.CN));
      request.resume().on('end', () => response.end());
    });
    onTestFinished(() => hook.close().closeAllConnections());
    await once(hook.listen(0, '127.0.0.1'), 'listening');
    const ports = [await freePort(), await freePort(), await freePort(), await freePort(), await freePort()];
    const files = `certfile = "${cert}", keyfile = "${key}"`;
    const site = await given(`${MEMORY}${tcp(0)}listeners.ssl { bind = "127.0.0.1:${ports[0]}", ${files} }
      listeners.wss.bind = "127.0.0.1:${ports[1]}"
      proxy.edge { bind = "127.0.0.1:${ports[2]}", tls { ${files} }, default = local }
      http_server { port = ${ports[3]}, tls { ${files} } }
      ${pub(`tls+tcp://127.0.0.1:${ports[4]}`, `tls { ${files} }`)}
      webhook { enable = true, url = "https://127.0.0.1:${(hook.address() as net.AddressInfo).port}/"
        tls { ca = "${ca.ca}", cert = "${cert}", key = "${key}" }, events = [{ event = on_message_publish }] }`);
    const sender = site.wire();
    await sender.connect('sender');
    const names = async (): Promise<string[]> => {
      await sender.publish('t', '');
      await expect.poll(() => callers).toHaveLength(1);
      return [...(await Promise.all(ports.map(shownBy))), ...callers.splice(0)];
    };
    expect(await names()).toEqual(Array(6).fill('first'));
    const second = ca.issue({ name: 'second' });
    swap(second);
    expect(await names()).toEqual(Array(6).fill('second'));
    writeFileSync(second.key, 'half written');
    expect(await names()).toEqual(Array(6).fill('second'));
    await expect.poll(() => site.gateway.faults().map(({ part }) => part)).toContain('listeners.ssl');
  });
});
