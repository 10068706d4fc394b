// RSA keys below 2,048 bits, and devices that cannot use a listener's kind of key. Only Node.js 24 and later refuse
// such keys by default.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { secure } from '../../../../src/core/outbound/tls.ts';
import type { TlsClientOptions } from '../../../../src/core/transport/transport.ts';
import { clientTls, hasOpenssl } from '../../../harness/certificates.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { testGateway } from '../../../harness/gateway.ts';
import { MqttPeer } from '../../../search/releases/peers.ts';

const STRICT = 'DEFAULT:@SECLEVEL=2';

describe.skipIf(!hasOpenssl())('keys of certificates (needs openssl)', () => {
  let cwd: string;
  beforeAll(() => {
    cwd = tempFolder();
    const [ec, rsa] = ['ec -pkeyopt ec_paramgen_curve:P-256', 'rsa:1024'];
    for (const [name, key, by] of [
      ['ec', ec],
      ['strong', 'rsa:2048'],
      ['weak', rsa],
      ['by-weak', ec, 'weak'],
      ['weak-leaf', rsa, 'ec'],
      ['sha1-leaf', `${ec} -sha1`, 'strong'],
      ['sha256-leaf', ec, 'strong'],
      ['sha1-root', `${ec} -sha1`],
      ['by-sha1-root', ec, 'sha1-root'],
    ]) {
      const line = `req -x509 -nodes -newkey ${key} -keyout ${name}.key -out ${name} -subj /CN=${name}`;
      execFileSync('openssl', `${line}${by ? ` -CA ${by} -CAkey ${by}.key` : ''}`.split(' '), { cwd, stdio: 'pipe' });
    }
  });

  const own = (name: string) => `certfile = "${cwd}/${name}", keyfile = "${cwd}/${name}.key"`;
  const trusts = (name: string, required = false) =>
    `cacertfile = "${cwd}/${name}", verify_peer = true, fail_if_no_peer_cert = ${required}`;
  const shows = (name: string) => ({ cert: `${cwd}/${name}`, key: `${cwd}/${name}.key` });

  async function visit(keys: string, ca: string, more: Partial<TlsClientOptions> = {}) {
    const { port, messages, stop } = await testGateway(
      `log.level = info, listeners.ssl { bind = "127.0.0.1:0", ${keys} }`,
    );
    const socket = connect(port, '127.0.0.1');
    onTestFinished(() => socket.destroy() && stop());
    await once(socket, 'connect');
    const outcome = await secure(socket, clientTls(`${cwd}/${ca}`, { verifyName: false, ...more }), {
      host: 'a.example',
    }).then((secured) => {
      new MqttPeer(secured).connect('device');
      return new Promise((resolve) => secured.on('data', () => resolve('in')).on('close', () => resolve('out')));
    }, String);
    return { port, outcome, logged: (wanted: string) => messages.find(({ id }) => id === wanted)?.fields };
  }

  test('a weak one that is configured works on both sides, with a warning', async () => {
    for (const { outcome, logged } of [
      await visit(own('weak'), 'weak'),
      await visit(`${own('weak')}, ciphers = TLS_AES_128_GCM_SHA256`, 'weak'),
      await visit(`${own('strong')}, certificates = [{ servername = a.example, ${own('weak')} }]`, 'weak'),
      await visit(`${own('by-weak')}, ${trusts('weak')}`, 'weak', shows('by-weak')),
    ])
      expect([outcome, logged('TLS-WEAK-KEY')?.bits]).toEqual(['in', 1024]);
  });

  test.each([true, false])('a refusal names the size and a setting that helps (required: %s)', async (required) => {
    const keys = `${own('ec')}, ${trusts('ec', required)}`;
    const { logged } = await visit(`${keys}, ciphers = "${STRICT}"`, 'ec', shows('weak-leaf'));
    await expect.poll(() => logged('CON-REFUSED')?.hint).toContain('1024 bits');
    const setting = /ciphers = .*/.exec(String(logged('CON-REFUSED')?.hint));
    expect((await visit(`${keys}, ${setting}`, 'ec', shows('weak-leaf'))).outcome).toBe('in');
  });

  test("with the default ciphers, Node.js 24 refuses a device's own weak key", async () => {
    const { outcome, logged } = await visit(`${own('ec')}, ${trusts('ec')}`, 'ec', shows('weak-leaf'));
    const isStrict = Number.parseInt(process.versions.node, 10) >= 24;
    expect([outcome === 'in', logged('TLS-WEAK-KEY')]).toEqual([!isStrict, undefined]);
    if (isStrict) await expect.poll(() => logged('CON-REFUSED')?.hint).toMatch(/1024 bits.*@SECLEVEL=1/);
  });

  test.each([true, false])('a signature with SHA-1 is named, with a setting (required: %s)', async (required) => {
    const keys = `${own('ec')}, ${trusts('strong', required)}`;
    const device = { ...shows('sha1-leaf'), ciphers: 'DEFAULT:@SECLEVEL=0' };
    const { logged } = await visit(keys, 'ec', device);
    await expect.poll(() => logged('CON-REFUSED')?.hint).toMatch(/SHA-1.*renew it with SHA-256/);
    const setting = /ciphers = .*/.exec(String(logged('CON-REFUSED')?.hint));
    expect((await visit(`${keys}, ${setting}`, 'ec', device)).outcome).toBe('in');
  });

  test('so is that of a server', async () => {
    const server = `${own('sha1-leaf')}, ciphers = "DEFAULT:@SECLEVEL=0"`;
    const [, ciphers] = /SHA-1.*ciphers = "(.*)"/.exec(String((await visit(server, 'strong')).outcome)) ?? [];
    expect((await visit(server, 'strong', { ciphers: ciphers ?? STRICT })).outcome).toBe('in');
  });

  test('SHA-1 is not blamed in a trusted root, nor for a certificate of another authority', async () => {
    expect((await visit(`${own('ec')}, ${trusts('sha1-root')}`, 'ec', shows('by-sha1-root'))).outcome).toBe('in');
    const { logged } = await visit(`${own('ec')}, ${trusts('ec')}`, 'ec', shows('sha256-leaf'));
    await expect.poll(() => logged('CON-REFUSED')).toBeDefined();
    expect(String(logged('CON-REFUSED')?.hint)).not.toContain('SHA-1');
  });

  test('the refusal of a server names both too', async () => {
    const { outcome } = await visit(own('weak-leaf'), 'ec', { ciphers: STRICT });
    const [, ciphers] = /1024 bits.*ciphers = "(.*)"/.exec(String(outcome)) ?? [];
    expect((await visit(own('weak-leaf'), 'ec', { ciphers: ciphers ?? STRICT })).outcome).toBe('in');
  });

  test.each([
    ['ec', /^(?!.*DEFAULT).*needs an RSA certificate/],
    ['strong', /ciphers = "DEFAULT"/],
  ])('an old device that speaks only RSA meets the certificate "%s"', async (name, hint) => {
    const { port, logged } = await visit(own(name), name);
    connectTls({ host: '127.0.0.1', port, maxVersion: 'TLSv1.2', ciphers: 'AES128-SHA' }).on('error', () => {});
    await expect.poll(() => logged('CON-REFUSED')?.hint).toMatch(hint);
  });
});
