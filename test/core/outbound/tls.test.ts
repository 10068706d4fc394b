// Which servers a client trusts without a CA file, and how a failed handshake is named.
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { isUntrusted, SYSTEM_TLS } from '../../../src/core/base/net/system-tls.ts';
import { dial } from '../../../src/core/transport/dial.ts';
import { Authority, clientTls, hasOpenssl } from '../../harness/certificates.ts';
import { onLoopback } from '../../harness/loopback.ts';

const target = (port: number) => ({ kind: 'tls', host: '127.0.0.1', port, tls: SYSTEM_TLS }) as const;

describe.skipIf(!hasOpenssl())("a company's CA (needs openssl)", () => {
  async function company(): Promise<{ authority: Authority; port: number }> {
    const authority = new Authority('Company');
    onTestFinished(() => {
      authority.remove();
      vi.unstubAllEnvs();
    });
    const { key, cert } = authority.issue({ name: 'broker', alt: ['IP:127.0.0.1'] });
    return { authority, port: await onLoopback(createTlsServer({ key: readFileSync(key), cert: readFileSync(cert) })) };
  }

  it.each(['SSL_CERT_FILE', 'SSL_CERT_DIR', 'NODE_EXTRA_CA_CERTS'])('is trusted once it is in %s', async (variable) => {
    const { authority, port } = await company();
    expect(await dial(target(port)).catch(isUntrusted)).toBe(true);
    const bundle = join(authority.folder, 'bundle');
    const damaged = '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n';
    writeFileSync(bundle, damaged + readFileSync(authority.ca));
    copyFileSync(authority.ca, join(authority.folder, '0123abcd.0'));
    vi.stubEnv(variable, variable === 'SSL_CERT_DIR' ? authority.folder : bundle);
    const connection = await dial(target(port));
    expect(connection.tls?.peer?.commonName).toBe('broker');
    connection.destroy();
  });

  it('in the system is not trusted by a client with its own CA file, nor for another name', async () => {
    const { authority, port } = await company();
    const other = new Authority('Other');
    onTestFinished(() => other.remove());
    vi.stubEnv('SSL_CERT_FILE', authority.ca);
    for (const tls of [clientTls(other.ca), { ...SYSTEM_TLS, serverName: 'other.test' }])
      expect(await dial({ ...target(port), tls }).catch(isUntrusted)).toBe(true);
  });
});

it.each<[string, (socket: Socket) => void]>([
  ['closed at once', (socket) => socket.end()],
  ['reset', (socket) => socket.once('data', () => socket.resetAndDestroy())],
  ['closed within a record', (socket) => socket.once('data', () => socket.end(Buffer.from('160303007a02', 'hex')))],
])('a handshake that is %s is a network failure', async (_, cut) => {
  const failed = dial(target(await onLoopback(createServer(cut))));
  await expect(failed).rejects.toMatchObject({ code: 'TRANSPORT-DIAL' });
  await expect(failed).rejects.toThrow('closed during the TLS handshake');
});

it('a peer that does not speak TLS is not called untrusted', async () => {
  const port = await onLoopback(createServer((socket) => socket.write('220 mail.test ready\r\n')));
  const error = await dial(target(port)).catch((thrown) => thrown);
  expect([error.code, isUntrusted(error)]).toEqual(['TRANSPORT-TLS', false]);
});
