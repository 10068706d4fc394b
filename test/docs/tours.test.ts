// Runs the sessions of the guides in their own network namespace and compares the output with the page.
// first-steps.test.ts has the pages that CI runs.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import path from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { PYTHON } from '../harness/samples.ts';
import { canIsolate, expectTour, FIRST_PAGES, ROOT } from './isolated-tour.ts';
import { blocksOf, matches } from './tour.ts';

const read = (name: string): string => readFileSync(path.join(ROOT, 'docs', name), 'utf8');
const runsPython = (name: string): boolean => read(name).includes('$ python3 ');

/** A page with a session sets up its own gateway from a named file. The Chinese pages have the same code. */
const pages = readdirSync(path.join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md') && !name.startsWith('zh/') && !FIRST_PAGES.includes(name))
  .filter((name) => blocksOf(read(name)).some(({ file }) => file !== null));

describe.skipIf(!canIsolate)(
  `guides${canIsolate ? '' : ' (no network of its own: unshare -rn is not allowed)'}`,
  () => {
    it.each(pages.filter((name) => !runsPython(name)))('%s produces the output it shows', (name) => {
      expectTour(read(name));
    });
    it.skipIf(PYTHON === undefined).each(pages.filter(runsPython))(
      '%s produces the output it shows (needs pynng)',
      (name) => {
        expectTour(read(name), `${ROOT}/.python/bin:${process.env.PATH}`);
      },
    );
  },
);

describe('a session in a page', () => {
  it('is compared line by line, with ... for any text and, alone, for any lines', () => {
    expect(matches(['a', 'b ... d'], ['a', 'b c d'])).toBe(true);
    expect(matches(['...', 'b'], ['x', 'y', 'b'])).toBe(true);
    expect(matches(['...', 'b'], ['x', 'b', 'y'])).toBe(false);
    expect(matches(['a'], ['a', 'b'])).toBe(false);
    expect(matches(['a'], [])).toBe(false);
    expect(matches(['a...'], ['ba'])).toBe(false);
  });

  it('ends its commands when it is ended, also those that ignore Ctrl-C', async () => {
    const listener = createServer().listen(0, '127.0.0.1');
    onTestFinished(() => void listener.close());
    await once(listener, 'listening');
    const command = `trap '' INT TERM; cat </dev/tcp/127.0.0.1/${(listener.address() as AddressInfo).port}`;
    const folder = tempFolder({ 'page.md': `\`\`\`console\n$ ${command}\n\`\`\`\n` });
    const words = ['--import', 'tsx', 'test/docs/tour.ts', path.join(folder, 'page.md'), folder];
    const tour = spawn(process.execPath, words, { cwd: ROOT, stdio: 'ignore' });
    const [socket] = (await once(listener, 'connection')) as [Socket];
    onTestFinished(() => void socket.destroy());
    tour.kill('SIGTERM');
    const [[, signal]] = await Promise.all([once(tour, 'exit'), once(socket.resume(), 'close')]);
    expect(signal).toBe('SIGTERM');
  });

  it('is parsed into commands by terminal, with their output and continuation lines', () => {
    const page = '```console\n(one)$ a \\\n  b\nout\n$ c\n```\n```hocon\n# file x.conf\nk = 1\n```\n';
    expect(blocksOf(page)).toEqual([
      {
        file: null,
        commands: [
          { terminal: 'one', text: 'a \\\n  b', output: ['out'] },
          { terminal: '', text: 'c', output: [] },
        ],
      },
      { file: { name: 'x.conf', text: '# file x.conf\nk = 1\n' }, commands: [] },
    ]);
  });
});
