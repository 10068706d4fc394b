// Name lookups beside `getent ahosts`, and a gateway whose name servers are silent, in namespaces of their own.
import { execFile, spawnSync } from 'node:child_process';
import { readlinkSync } from 'node:fs';
import { promisify } from 'node:util';
import { describe, expect, it } from 'vitest';
import { noPostgres } from '../harness/postgres.ts';
import { bundledScript } from '../harness/script.ts';
import type { Row } from './names.ts';

/** Root needs no user namespace, in which PostgreSQL would have no user to run as. */
const isRoot = process.geteuid?.() === 0;
const NAMESPACES = isRoot ? '-nm' : '-rnm';
const isolated = spawnSync('unshare', [NAMESPACES, 'ip', 'link', 'set', 'lo', 'up']).status === 0;

const program = isolated ? await bundledScript(`${import.meta.dirname}/names.ts`) : '';

/** Resolves only once the program has ended by itself. */
async function play(scene: string, rows: readonly Row[] = []): Promise<unknown> {
  const words = [scene, JSON.stringify(rows), readlinkSync('/proc/self/ns/mnt')];
  const script = [program, ...words];
  const { stdout } = await promisify(execFile)('unshare', [NAMESPACES, process.execPath, ...script], {
    timeout: 80_000,
  });
  return JSON.parse(stdout);
}

const A = ['127.0.1.1'];
const host = 'broker.a.test';
const brief = 'options timeout:1 attempts:1';

/** What both must find, or our error where the system finds nothing. */
const TABLE: readonly (readonly [Row, readonly string[] | string])[] = [
  [{ host }, A],
  [{ host: 'Broker.A.Test.' }, A],
  [{ host: 'both.test' }, ['127.0.1.4', '::1']],
  [{ host: 'both.test', servers: ['lateAaaa'] }, ['127.0.1.4', '::1']],
  [{ host, servers: ['failing', 'good'] }, A],
  [{ host, servers: ['refusing', 'closed', 'good'] }, A],
  [{ host, servers: ['silent', 'good'], resolv: 'options timeout:1' }, A],
  [{ host, servers: ['slow'], resolv: 'options timeout:30' }, A],
  // Its lookup of both families outlasts the row, and a later row with the same name would share it.
  [{ host: 'broker.b.test', servers: ['noAaaa'], resolv: 'options timeout:1' }, ['127.0.1.2']],
  [{ host, servers: ['failing', 'refusing', 'closed', 'good'] }, 'EAI_AGAIN'],
  [{ host, servers: ['silent'], resolv: brief }, 'EAI_AGAIN'],
  [{ host: 'nobody.test' }, 'ENOTFOUND'],
  [{ host: 'no..name' }, 'ENOTFOUND'],
  [{ host: 'broker', resolv: 'search c.test b.test a.test' }, ['127.0.1.2']],
  [{ host: 'broker', resolv: 'search b.test\ndomain a.test' }, A],
  [{ host: 'broker.', resolv: 'search a.test' }, 'ENOTFOUND'],
  [{ host, resolv: 'search b.test\noptions ndots:5' }, ['127.0.1.3']],
  [{ host: 'printer.local' }, ['127.0.1.5']],
  [{ host: 'lab.invalid' }, ['127.0.1.6']],
  [{ host: 'under_score.test' }, ['127.0.1.7']],
  [{ host: 'Plc', hosts: '# 127.0.2.1 plc\n127.0.2.2\tplc.site PLC # old', servers: ['silent'] }, ['127.0.2.2']],
  [{ host, hosts: `127.0.2.3 ${host}` }, ['127.0.2.3']],
  [{ host, hosts: `127.0.2.3 ${host}`, sources: 'dns files' }, A],
  [{ host, sources: 'files [NOTFOUND=return] dns' }, 'ENOTFOUND'],
  [{ host: 'app.localhost', hosts: '127.0.2.4 app.localhost' }, ['127.0.2.4']],
  [{ host: '127.1' }, ['127.0.0.1']],
  [{ host: '0x7f000002' }, ['127.0.0.2']],
];

describe.skipIf(!isolated).concurrent('names (needs namespaces)', () => {
  it('resolve as they do for getent, while the files in /etc change', async () => {
    const rows = TABLE.map(([row]) => row);
    const seen = (await play('table', rows)) as object[];
    expect(rows.map((row, i) => ({ row, ...seen[i] }))).toEqual(
      TABLE.map(([row, found]) => ({ row, found, system: typeof found === 'string' ? [] : found })),
    );
  });

  it('resolve for a later attempt if the name servers are too slow for any one', async () => {
    expect(await play('late')).toEqual(['EAI_AGAIN', A]);
  });

  it('lead to a remote that only IPv6 reaches, although AAAA comes late', async () => {
    expect(await play('lateAaaa')).toBe('::1');
  });

  it.for(['crashing', 'hanging'])('resolve with a helper that is %s at its start, and none is left', async (scene) => {
    expect(await play(scene)).toEqual({ found: [A, A], running: [false] });
  });

  it('resolve whatever signal the helper gets', async () => {
    expect(await play('signalled')).toEqual({ found: [A, A, A, A, A], running: [false, false, true] });
  });

  it.skipIf(!isRoot || noPostgres() !== null)(
    'let a standby take over and a fresh gateway start while the first name server is dead (root, postgresql)',
    async () => {
      expect(await play('standby')).toEqual([0, 0]);
    },
  );

  it('resolve in a program that cannot start Node.js', async () => {
    expect(await play('withoutHelper')).toEqual([A, A]);
  });

  it('that get no answer hold up neither HTTP logins on this machine nor the exit', async () => {
    expect(await play('silent')).toEqual([0, 0, 0, 0]);
  });

  it('of SRV targets are asked of the `resolver` that gave the records', async () => {
    expect(await play('srv')).toBe('connected');
  });
});
