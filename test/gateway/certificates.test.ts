// Configured certificates: the relevant keys, logging, metrics and reloads.
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { Fields, Level } from '../../src/core/base/log/log.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import { CERTIFICATE_METRICS, CertificateWatch, certificatesOf } from '../../src/gateway/certificates.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { checkCertificates, expiryWarnings } from '../../src/tools/cli/doctor/certificates.ts';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { FakeClock } from '../harness/clock.ts';

const DAY_MS = 86_400_000;

describe.skipIf(!hasOpenssl())('certificates of a configuration', () => {
  let authority: Authority;
  let good: { cert: string; key: string };
  beforeAll(() => {
    authority = new Authority();
    good = authority.issue({ name: 'gateway', alt: ['DNS:gateway.example'] });
  });
  afterAll(() => authority.remove());

  const tree = (conf: string) => loadConfig({ text: { text: conf, dialect: 'hocon' } }).tree;
  const ssl = (more = '') =>
    `listeners.ssl { bind = "127.0.0.1:0", certfile = "${good.cert}", keyfile = "${good.key}"${more} }\n`;

  it('are found under every key, pasted texts too, but not where a block is off', () => {
    const bridge = (enable: boolean, ca: string): string =>
      `bridges.mqtt.b${enable} { enable = ${enable}, server = "mqtts://b", ssl { cacertfile = ${JSON.stringify(ca)} } }\n`;
    const text = readFileSync(authority.ca, 'utf8');
    const found = certificatesOf(tree(`${ssl()}${bridge(true, text)}${bridge(false, authority.ca)}`), '/', Date.now());
    expect(found.map(({ key, own, file }) => [key, own, file])).toEqual([
      ['listeners.ssl.certfile', true, good.cert],
      ['bridges.mqtt.btrue.ssl.cacertfile', false, ''],
    ]);
    expect(found[0]).toMatchObject({ names: ['gateway.example'], issuer: 'CN=Test Authority' });
  });

  it('that cannot be read say why', () => {
    const [found] = certificatesOf(tree(ssl().replace(good.cert, '/none.pem')), '/', Date.now());
    expect(found).toMatchObject({ key: 'listeners.ssl.certfile', error: expect.stringContaining('no such file') });
  });

  describe('include a revocation list', () => {
    const key = 'listeners.ssl.crlfile';
    const withList = (file: string, verifies = true): string =>
      ssl(`, cacertfile = "${authority.ca}", verify_peer = ${verifies}, fail_if_no_peer_cert = ${verifies}
        crlfile = ${JSON.stringify(file)}`);
    const listOf = (conf: string) => certificatesOf(tree(conf), '/', Date.now()).find((one) => one.key === key);
    const daysOf = (...files: string[]): number[] => {
      const view = listOf(withList(authority.lists(...files)));
      return [view?.validFrom, view?.validTo].map((ms) => Math.round((Number(ms) - Date.now()) / DAY_MS));
    };

    it('whose period is that of the authority that runs out first', () => {
      const other = new Authority('Other');
      const [old, current] = [authority.listFor(-9, -5), authority.listFor(-2, 40)];
      expect(daysOf(current, old)).toEqual([-2, 40]);
      expect(daysOf(current, authority.listFor(39, 80))).toEqual([-2, 80]);
      expect(daysOf(old, authority.listFor(3, 80))).toEqual([-9, -5]);
      expect(daysOf(current, other.listFor(-1, 10))).toEqual([-1, 10]);
      expect(daysOf(current, other.listFor(5, 90))).toEqual([5, 90]);
      expect(daysOf(authority.listFor(-350, 10), other.listFor(-1, 6))).toEqual([-350, 10]);
      expect(daysOf(authority.listFor(-13, -6), authority.listFor(-7, 1), authority.listFor(-1, 6))).toEqual([-1, 6]);
      other.remove();
    });

    it('also as pasted text, and only where clients are asked for a certificate', () => {
      const list = authority.listFor(-9, -5);
      expect(listOf(withList(readFileSync(list, 'utf8')))?.validTo).toBeLessThan(Date.now());
      expect(() => tree(withList(list, false))).toThrow('crlfile: has no effect');
      expect(listOf(withList(authority.ca))?.error).toContain('revocation list');
    });

    it.each([
      [-9, -5, 'fail', /expired on .* all clients of its authority are refused/],
      [2, 90, 'fail', /is valid from/],
      [-80, 10.5, 'warn', /expires in 10 days/],
      [-1, 29, 'ok', /is valid until/],
      [-4, 3, 'ok', /is valid until/],
      [-5.5, 1.5, 'warn', /expires in 1 day/],
      [-1, 90, 'ok', /is valid until/],
    ])('which doctor judges: from day %d to day %d is %s', (from, until, state, text) => {
      const loaded = loadConfig({ text: { text: withList(authority.listFor(from, until)), dialect: 'hocon' } });
      const findings = checkCertificates(loaded, '/').filter((one) => one.text.startsWith(key));
      expect(findings).toEqual([expect.objectContaining({ state, text: expect.stringMatching(text) })]);
    });

    describe('of several authorities', () => {
      const cas: Record<string, Authority> = {};
      const lists: Record<string, string> = {};
      beforeAll(() => {
        cas.Root = new Authority('Root/emailAddress=pki@example.org');
        Object.assign(cas, { Devices: new Authority('Devices', cas.Root), Other: new Authority('Other') });
        // The same name with another key.
        cas.Twin = new Authority('Other');
        // It has issued the listener's certificate.
        cas.Own = authority;
        for (const [name, one] of Object.entries(cas))
          Object.assign(lists, { [name]: one.listFor(-1, 90), [`old-${name}`]: one.listFor(-9, -5) });
      });

      it.each([
        ['Root Other', 'Root Other', 'ok', null],
        ['Root Devices', 'Devices', 'ok', null],
        ['Root', 'Root Devices', 'ok', null],
        ['Root Devices', 'Devices old-Root', 'warn', null],
        // Nothing in these files says which authority issues the certificates of clients.
        ['Own Other', 'Other', 'warn', 'Test Authority'],
        ['Own', 'Devices', 'warn', 'Test Authority'],
        ['Root Other', 'Root old-Other', 'warn warn', 'Other'],
        ['Root', 'Devices', 'warn', 'Root'],
        ['Root', 'old-Root Devices', 'warn warn', 'Root'],
        ['Root', 'Other old-Devices', 'warn warn', 'Root, Devices'],
        ['Root Devices', 'Root', 'warn', 'Devices'],
        ['Root', 'Root old-Devices', 'warn warn', 'Devices'],
        ['Root Devices Other', 'old-Root Devices', 'warn warn', 'Other'],
        // No client can get in.
        ['Other', 'Twin', 'fail', 'Other'],
        ['Root Other', 'old-Root old-Other', 'fail', null],
      ])('that trusts %s and has the lists %s, doctor says %s and names %s', (trusted, listed, states, name) => {
        const [first, ...others] = trusted.split(' ').map((one) => cas[one]);
        const file = first.lists(...listed.split(' ').map((one) => lists[one]));
        const text = withList(file).replace(authority.ca, first.together(...others));
        const loaded = loadConfig({ text: { text, dialect: 'hocon' } });
        const findings = checkCertificates(loaded, '/').filter((one) => one.text.startsWith(key));
        expect(findings.map(({ state }) => state).join(' ')).toBe(states);
        const named = (line: string): string[] => /no current list of (.*), whose/.exec(line)?.slice(1) ?? [];
        const names = name === null ? [] : [name];
        expect(findings.flatMap((one) => named(one.text))).toEqual(names);
        expect(findings.some(({ text }) => text.includes('whose clients are all refused'))).toBe(listed === 'Twin');
        expect(expiryWarnings(loaded, '/').flatMap((one) => named(one.message))).toEqual(names);
      });
    });

    it('which is logged and has the metric', () => {
      const [metrics, now] = [new Metrics(), tree(withList(authority.listFor(-9, -5)))];
      const lines: unknown[] = [];
      const log = (level: Level, id: string, fields?: Fields) => lines.push([level, id, fields?.key]);
      new CertificateWatch({ clock: new FakeClock(Date.now()), metrics, log, tree: () => now, cwd: '/' }).look();
      expect(lines).toContainEqual(['error', 'TLS-EXPIRES', key]);
      const series = metrics.all().flatMap((one) => [...one.series.values()]);
      expect(series.find(({ labels }) => labels.key === key)?.read()).toBeLessThan(Date.now() / 1000);
    });
  });

  it('are logged daily within 30 days of expiry, and have a metric until a reload removes them', () => {
    const clock = new FakeClock(Date.now());
    const metrics = new Metrics();
    const lines: { level: Level; id: string; fields?: Fields }[] = [];
    let now = tree(ssl());
    const watch = new CertificateWatch({
      clock,
      metrics,
      log: (level, id, fields) => lines.push({ level, id, fields }),
      tree: () => now,
      cwd: '/',
    });
    watch.start();
    watch.look();
    expect(lines).toEqual([
      { level: 'warn', id: 'TLS-EXPIRES', fields: expect.objectContaining({ key: 'listeners.ssl.certfile', days: 1 }) },
    ]);
    const { name } = CERTIFICATE_METRICS.expires;
    const key = 'listeners.ssl.certfile';
    const value = metrics
      .all()
      .find(({ spec }) => spec.name === name)
      ?.series.values()
      .next().value;
    expect(value?.labels).toEqual({ key });
    expect(Math.abs(Number(value?.read()) * 1000 - (Date.now() + 2 * DAY_MS))).toBeLessThan(DAY_MS);
    clock.advance(3 * DAY_MS);
    expect(lines.at(-1)?.level).toBe('error');
    now = tree('');
    watch.look();
    watch.stop();
    expect(metrics.all().find(({ spec }) => spec.name === name)?.series.size).toBe(0);
  });
});
