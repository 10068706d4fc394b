// certificates.sh of etc/examples/site: a first set, a second plant, a renewal, and what it refuses.
import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import { hasOpenssl } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';

const SCRIPT = path.join(import.meta.dirname, '../../etc/examples/site/certificates.sh');

function script(cwd: string, words: string, days = ''): number | null {
  return spawnSync('sh', [SCRIPT, ...words.split(' ')], { cwd, env: { ...process.env, DAYS: days } }).status;
}

/** Fails unless the certificate passes the checks that Python 3.13 asks for. */
function verified(cwd: string, file: string, purpose: 'sslserver' | 'sslclient'): X509Certificate {
  const words = ['verify', '-x509_strict', '-purpose', purpose, '-CAfile', 'ca.pem', file];
  expect(spawnSync('openssl', words, { cwd, encoding: 'utf8' }).stdout).toBe(`${file}: OK\n`);
  return new X509Certificate(readFileSync(path.join(cwd, file)));
}

describe.skipIf(!hasOpenssl())('certificates.sh', () => {
  test('issues for a second plant and renews under the same authority, with the same names and keys', () => {
    const folder = tempFolder();
    expect(script(folder, 'hub.example,::1 10.0.0.7')).toBe(0);
    expect(script(folder, '--plant plant-8 gateway.example')).toBe(0);
    const all = (): X509Certificate[] => [
      ...['hub.pem', 'site.pem', 'plant-8/site.pem'].map((file) => verified(folder, file, 'sslserver')),
      ...['plant-7.pem', 'plant-8/plant-8.pem'].map((file) => verified(folder, file, 'sslclient')),
    ];
    const identity = ({ subject, subjectAltName }: X509Certificate) => [subject, subjectAltName?.split(', ').sort()];
    const first = all();
    expect(first.map(identity)).toEqual([
      ['CN=hub', ['DNS:hub.example', 'IP Address:0:0:0:0:0:0:0:1']],
      ['CN=site', ['DNS:10.0.0.7', 'IP Address:10.0.0.7']],
      ['CN=site', ['DNS:gateway.example']],
      ['CN=plant-7', undefined],
      ['CN=plant-8', undefined],
    ]);
    for (const key of ['ca.key', 'plant-8/site.key']) expect(statSync(path.join(folder, key)).mode & 0o77).toBe(0);
    expect(
      script(folder, '--renew ca.pem hub.pem site.pem plant-7.pem plant-8/site.pem plant-8/plant-8.pem', '730'),
    ).toBe(0);
    for (const [i, renewed] of all().entries()) {
      expect(identity(renewed)).toEqual(identity(first[i]));
      expect(renewed.publicKey.equals(first[i].publicKey)).toBe(true);
      expect(Date.parse(renewed.validTo) - Date.parse(first[i].validTo)).toBeGreaterThan(364 * 86_400_000);
    }
  });

  test('keeps the use of a certificate that it has not made, and refuses a subject that it would cut', () => {
    const folder = tempFolder({ ext: 'subjectAltName=DNS:plant-9\nextendedKeyUsage=clientAuth\n' });
    expect(script(folder, 'a b')).toBe(0);
    const signing = 'openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 9 -extfile ext -out plant-7.pem';
    const issue = (subject: string) =>
      spawnSync('sh', ['-c', `openssl req -new -key plant-7.key -subj ${subject} | ${signing}`], { cwd: folder })
        .status;
    expect([issue('/CN=plant-9'), script(folder, '--renew plant-7.pem')]).toEqual([0, 0]);
    expect(verified(folder, 'plant-7.pem', 'sslclient').subjectAltName).toBe('DNS:plant-9');
    for (const subject of ['/O=works/CN=plant-9', '/CN=plant-9/O=works'])
      expect([issue(subject), script(folder, '--renew plant-7.pem')]).toEqual([0, 1]);
  });

  test('issues and renews a wildcard name, whatever files the folder has', () => {
    const folder = tempFolder({ 'a.example.com': '' });
    for (const words of ['*.example.com,example.com gw', '--renew hub.pem']) {
      expect(script(folder, words)).toBe(0);
      const names = verified(folder, 'hub.pem', 'sslserver').subjectAltName;
      expect(names?.split(', ').sort()).toEqual(['DNS:*.example.com', 'DNS:example.com']);
    }
  });

  test('refuses a mistake, and leaves nothing in the way of the next attempt', () => {
    const folder = tempFolder();
    for (const words of ['a', 'a:8883 b', 'a b/c', 'a 10.0.0.777', '* b', 'a*.b c', '--renew site.pem'])
      expect(script(folder, words), words).toBe(1);
    expect(script(folder, 'a b')).toBe(0);
    const contents = () => readdirSync(folder).map((name) => [name, readFileSync(path.join(folder, name), 'utf8')]);
    const before = contents();
    const plants = ['plant-7 c', 'backend c', '../x c', 'x 10.0.0.777'].map((words) => `--plant ${words}`);
    for (const words of ['a b', '--renew', '--renew ca.pem', '--renew none.pem', ...plants])
      expect(script(folder, words), words).toBe(1);
    expect(contents()).toEqual(before);
  });
});
