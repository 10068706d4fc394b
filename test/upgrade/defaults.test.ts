// Four defaults are stricter than in 0.1.0. The log line of each refusal names a key, and that key admits the client.
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import mqtt, { type IClientOptions } from 'mqtt';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { testGateway } from '../harness/gateway.ts';

const OPEN = 'persistence.enable = false\nauth.allow_anonymous = true\n';
const TCP = 'listeners.tcp.bind = "127.0.0.1:0"\n';
const SECRET = 's'.repeat(40);

/** Connects the clients in turn, without and with `key = value`; only the last is refused, and only without. */
async function expectRestoredBy(
  block: string,
  setting: string,
  conf: string,
  ...clients: IClientOptions[]
): Promise<void> {
  for (const restored of [false, true]) {
    const { port, messages, stop } = await testGateway(`${OPEN}${conf}\n${restored ? block + setting : ''}`);
    onTestFinished(stop);
    const admitted: boolean[] = [];
    for (const options of clients) {
      const connecting = mqtt.connectAsync(
        `${options.protocol ?? 'mqtt'}://127.0.0.1:${port}${options.path ?? ''}`,
        { reconnectPeriod: 0, ...options },
        false,
      );
      admitted.push(
        await connecting.then(
          (client) => client.endAsync().then(() => true),
          () => false,
        ),
      );
    }
    expect(admitted).toEqual(clients.map((_, i) => restored || i < clients.length - 1));
    const hint = () => messages.find(({ id }) => id === 'CON-REFUSED')?.fields?.hint;
    if (!restored) await expect.poll(hint).toContain(setting);
  }
}

it('a page of another host is admitted by origins', () =>
  expectRestoredBy('listeners.ws.', 'origins = "*"', 'listeners.ws.bind = "127.0.0.1:0/mqtt"', {
    protocol: 'ws',
    path: '/mqtt',
    wsOptions: { origin: 'https://app.example' },
  }));

it('a token without exp is admitted by require_expiry', () => {
  const input = ['{"alg":"HS256"}', '{"sub":"ann"}'].map((part) => Buffer.from(part).toString('base64url')).join('.');
  const password = `${input}.${createHmac('sha256', SECRET).update(input).digest('base64url')}`;
  return expectRestoredBy('', 'auth.jwt.require_expiry = false', `${TCP}auth.jwt.secret = ${SECRET}`, {
    username: 'ann',
    password,
  });
});

it('a device with another user name is admitted by session_owner', () => {
  const devices = ['ann', 'bob'].map((username) => ({ username, clientId: 'dev', clean: false }));
  return expectRestoredBy('', 'auth.session_owner = "client_id"', TCP, ...devices);
});

describe.skipIf(!hasOpenssl())('a TLS 1.2 device that knows only CBC (openssl)', () => {
  let authority: Authority;
  afterAll(() => authority.remove());

  it('is admitted by ciphers', () => {
    authority = new Authority();
    const { cert, key } = authority.issue({ name: 'gateway', alt: ['IP:127.0.0.1'] });
    const conf = `listeners.ssl { bind = "127.0.0.1:0", certfile = "${cert}", keyfile = "${key}" }`;
    const tls = {
      ca: readFileSync(authority.ca),
      maxVersion: 'TLSv1.2',
      ciphers: 'ECDHE-ECDSA-AES128-SHA256',
      sigalgs: 'ECDSA+SHA256',
    };
    return expectRestoredBy('listeners.ssl.', 'ciphers = "DEFAULT"', conf, { protocol: 'mqtts', ...tls });
  });
});
