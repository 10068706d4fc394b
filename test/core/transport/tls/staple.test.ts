// OCSP stapling with responses that OpenSSL makes and verifies; revocation lists at the console; invalid files.
import { execFile, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { get } from 'node:https';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { staplerOf } from '../../../../src/core/transport/tls/staple.ts';
import { Authority, hasOpenssl, type KeyPair, serverTls } from '../../../harness/certificates.ts';
import { testGateway } from '../../../harness/gateway.ts';

describe.skipIf(!hasOpenssl())('a TLS server (openssl)', () => {
  let root: Authority;
  let own: KeyPair;
  beforeAll(() => {
    root = new Authority();
    own = root.issue({ name: 'localhost', alt: ['IP:127.0.0.1'] });
  });
  afterAll(() => root.remove());

  function respond({ cert }: KeyPair): string {
    const words = 'ocsp -index index.txt -CA ca.pem -rsigner ca.pem -rkey ca.key -issuer ca.pem -no_nonce -ndays 1';
    execFileSync('openssl', [...words.split(' '), '-cert', cert, '-noverify', '-respout', `${cert}.ocsp`], {
      cwd: root.folder,
    });
    return `${cert}.ocsp`;
  }

  async function serve(keys: string, more = '') {
    const tls = `keyfile = "${own.key}", certfile = "${own.cert}", ${keys}`;
    const running = await testGateway(`listeners.ssl { bind = "127.0.0.1:0", fail_if_no_peer_cert = false, ${tls} }
      persistence.enable = false\nhttp_server { port = 0, tls { ${tls} } }\n${more}`);
    onTestFinished(() => running.stop());
    return { ...running, web: String(running.messages.find(({ id }) => id === 'WEB-UP')?.fields?.address) };
  }

  function status(address: string, ...more: string[]): Promise<string> {
    return new Promise((resolve) => {
      execFile('openssl', ['s_client', '-status', '-connect', address, ...more], (_, text) =>
        resolve(/Cert Status: (\w+)|no response sent/.exec(text)?.[0] ?? text),
      ).stdin?.end();
    });
  }

  it('staples for its own certificate, takes a new response at a reload, and sends none that has expired', async () => {
    const other = root.issue({ name: 'other' });
    const named = `listeners.ssl.certificates = [{ servername = other, keyfile = "${other.key}", certfile = "${other.cert}" }]`;
    const { port, web, gateway } = await serve(`ocsp_file = "${respond(own)}"`, named);
    const mqtt = `127.0.0.1:${port}`;
    const all = async () => [...new Set([await status(mqtt), await status(mqtt, '-tls1_2'), await status(web)])];
    expect(await all()).toEqual(['Cert Status: good']);
    expect(await status(mqtt, '-servername', 'other')).toBe('no response sent');
    root.revoke(own);
    respond(own);
    await gateway.reload();
    expect(await all()).toEqual(['Cert Status: revoked']);
    vi.setSystemTime(Date.now() + 25 * 3_600_000);
    onTestFinished(() => void vi.useRealTimers());
    expect(await all()).toEqual(['no response sent']);
  });

  it('refuses a response for another certificate, and a file that is not a response', () => {
    const ocspFile = respond(root.issue({ name: 'stranger' }));
    expect(() => staplerOf(serverTls(own, { ocspFile }))).toThrow('another certificate');
    expect(() => staplerOf(serverTls(own, { ocspFile: own.cert }))).toThrow('not a successful OCSP response');
  });

  it('of the console needs only the revocation list of the issuing authority', async () => {
    const plant = new Authority('Plant', root);
    onTestFinished(() => plant.remove());
    const [good, lost] = [plant.issue({ name: 'good' }), plant.issue({ name: 'lost' })];
    const { web } = await serve(
      `verify_peer = true, cacertfile = "${root.together(plant)}", crlfile = "${plant.revoke(lost)}"`,
    );
    const ask = (pair: KeyPair) =>
      new Promise((resolve) => {
        const [ca, cert, key] = [root.ca, pair.cert, pair.key].map((file) => readFileSync(file));
        get(`https://${web}/healthz`, { ca, cert, key, agent: false }, (answer) =>
          resolve(answer.resume().statusCode),
        ).on('error', () => resolve('closed'));
      });
    expect([await ask(good), await ask(lost)]).toEqual([200, 'closed']);
  });

  it('does not wait for a named pipe in the place of a file, nor does a payload check', async () => {
    const pipe = `${root.folder}/pipe`;
    execFileSync('mkfifo', [pipe]);
    await expect(serve(`cacertfile = "${pipe}", verify_peer = true`)).rejects.toThrow('not a regular file');
    await expect(serve('', `validation.v { topics = "#", content = json, schema_file = "${pipe}" }`)).rejects.toThrow(
      'not a regular file',
    );
  });
});
