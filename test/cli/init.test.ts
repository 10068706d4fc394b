// `tidegate init`: the generated configuration passes the checks and starts.
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { check } from '../../src/cli/check.ts';
import { runCli } from '../../src/cli/cli.ts';
import { KINDS } from '../../src/cli/init/drafts.ts';
import { tempFolder } from '../harness/folders.ts';
import { fakeIo } from '../harness/io.ts';

let folder: string;
beforeAll(() => {
  folder = tempFolder();
});

async function run(...argv: string[]) {
  const io = fakeIo();
  const code = await runCli(argv, io);
  return { code, out: io.stdout.text(), err: io.stderr.text() };
}

describe('tidegate init', () => {
  it.each(KINDS)('%s is a configuration that check accepts, readable only by its owner', async (kind) => {
    const file = path.join(folder, `${kind}.conf`);
    expect(await run('init', kind, '-o', file)).toMatchObject({ code: 0, err: '' });
    expect(statSync(file).mode & 0o777).toBe(0o600);
    for (const name of ['passwd', 'postgres.password', 'ca.pem', 'hub.pem', 'hub.key'])
      writeFileSync(path.join(folder, name), '');
    const io = fakeIo();
    const env = { CENTRAL_USER: 'u', CENTRAL_PASSWORD: 'p' };
    expect(await check({ config: file }, io, { env, cwd: folder })).toBe(0);
    expect(io.stderr.text()).toBe('');
    expect(await check({ config: file }, fakeIo(), { env: {}, cwd: folder })).toBe(0);
  });

  it('prints without -o and does not overwrite an existing file', async () => {
    const file = path.join(folder, 'own.conf');
    writeFileSync(file, '# mine\n');
    expect((await run('init', 'local')).out).toContain('listeners.tcp');
    expect(await run('init', 'local', '-o', file)).toMatchObject({ code: 1, err: expect.stringContaining('--force') });
    expect(readFileSync(file, 'utf8')).toBe('# mine\n');
    expect((await run('init', 'local', '-o', file, '--force')).code).toBe(0);
  });

  it.each(['central', 'rabbitmq', 'nats'])('%s with a server without TLS has no warning', async (kind) => {
    const file = path.join(folder, `plain-${kind}.conf`);
    const { out } = await run('init', kind, '-o', file, '--server', 'mqtt-tcp://b.local:1883');
    expect(out).toContain(`in ${file}: clientid, topics`);
    const io = fakeIo();
    expect(await check({ config: file }, io, { env: {}, cwd: folder })).toBe(0);
    expect(io.stderr.text()).toBe('');
  });

  it('accepts the address of a central broker, and refuses other arguments', async () => {
    expect((await run('init', 'central', '--server', 'tls+mqtt-tcp://b.local:8883')).out).toContain(
      'server    = "tls+mqtt-tcp://b.local:8883"',
    );
    expect((await run('init', 'central', '--server', 'x"y')).code).toBe(64);
    expect((await run('init', 'local', '--server', 'mqtt://b')).code).toBe(64);
    expect((await run('init', 'nothing')).code).toBe(64);
  });
});
