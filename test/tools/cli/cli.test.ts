// The program itself: commands, usage errors, exit codes, output streams.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

async function run(...argv: string[]) {
  const io = fakeIo();
  const code = await runCli(argv, io);
  return { code, out: io.stdout.text(), err: io.stderr.text() };
}

describe('tidegate', () => {
  it.each([[['--help']], [['start', '--help']], [['help', 'start']]])(
    '%j shows help on standard output and exits with 0',
    async (argv) => {
      const { code, out, err } = await run(...argv);
      expect(code).toBe(0);
      expect(out).toContain('Usage: tidegate');
      expect(err).toBe('');
    },
  );

  it.each(['reload', 'restart'])("NanoMQ's command %s is a usage error that names ours", async (word) => {
    expect(await run(word, '--conf', 'x')).toMatchObject({
      code: 64,
      err: expect.stringContaining(`"tidegate ctl ${word}"`),
    });
  });

  it('--version shows the version and exits with 0', async () => {
    const { code, out } = await run('--version');
    expect(code).toBe(0);
    expect(out).toMatch(/^\d+\.\d+\.\d+\n$/);
  });

  it.each([
    [[]],
    [['bogus']],
    [['start', '--bogus']],
    [['start', 'extra']],
    [['start', '-c']],
    [['start', '--set', 'novalue']],
  ])('%j is a usage error: 64, and a hint on standard error', async (argv) => {
    const { code, out, err } = await run(...argv);
    expect(code).toBe(64);
    expect(out).toBe('');
    expect(err).toMatch(/\S/);
  });

  it.each([
    [['nng', 'pub'], 'tidegate nng pub --help'],
    [['ctl', 'bridge', 'add'], 'tidegate ctl bridge add --help'],
    [['bogus'], 'tidegate --help'],
  ])('%j points to the help of the innermost command', async (argv, hint) => {
    const { code, err } = await run(...argv);
    expect(code).toBe(64);
    expect(err).toContain(`see "${hint}"`);
  });

  it.each([
    [['pub', '-t', 'a', '-l', '-f', '/nonexistent', '-h', '127.0.0.1', '-p', '1']],
    [['ctl', '--url', 'https://127.0.0.1:1', '--cafile', '/nonexistent', 'status']],
    [['passwd', '/nonexistent', 'alice']],
    [['pub', '-t', 'a', '-m', 'x', '--capath', '/nonexistent']],
  ])('%j with a missing file fails with one line', async (argv) => {
    const { code, err } = await run(...argv);
    expect(code).toBe(1);
    expect(err.trim().split('\n')).toHaveLength(1);
  });

  it('help shows no empty lists as defaults', async () => {
    for (const name of ['start', 'sub', 'ctl']) expect((await run(name, '--help')).out).not.toContain('[])');
  });

  it('start with a missing file exits with 78 and names it', async () => {
    const { code, err } = await run('start', '-c', '/nonexistent/x.conf');
    expect(code).toBe(78);
    expect(err).toContain('/nonexistent/x.conf');
    expect(err).not.toContain('    at ');
  });

  it('start with an invalid file exits with 78 and reports file, line, column and key', async () => {
    const file = path.join(tempFolder(), 'a.conf');
    writeFileSync(file, 'mqtt {\n  max_qos = banana\n}\n');
    const { code, err } = await run('start', '-c', file);
    expect(code).toBe(78);
    expect(err).toMatch(/a\.conf:2:\d+: mqtt\.max_qos: /);
  });
});
