// Runs the sessions of the guides in their own network namespace and compares the output with the page.
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { blocksOf, matches } from './tour.ts';

const ROOT = path.join(import.meta.dirname, '../..');
/** A page with a session sets up its own gateway from a named file. The Chinese pages have the same code. */
const pages = readdirSync(path.join(ROOT, 'docs'), { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.md') && !name.startsWith('zh/'))
  .filter((name) => blocksOf(readFileSync(path.join(ROOT, 'docs', name), 'utf8')).some(({ file }) => file !== null));
const isolated = spawnSync('unshare', ['-rn', 'ip', 'link', 'set', 'lo', 'up']).status === 0;

describe.skipIf(!isolated)(`guides${isolated ? '' : ' (no network of its own: unshare -rn is not allowed)'}`, () => {
  it.each(pages)('%s produces the output it shows', (name) => {
    const script = 'ip link set lo up && exec node --import tsx test/docs/tour.ts "$0" "$1"';
    const place = tempFolder();
    const words = ['-rn', 'sh', '-c', script, path.join(ROOT, 'docs', name), place];
    const { stdout, stderr, status } = spawnSync('unshare', words, { cwd: ROOT, encoding: 'utf8', timeout: 170_000 });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    expect(stdout).toMatch(/everything is as the page shows\n$/);
  });
});

describe('a session in a page', () => {
  it('is compared line by line, with ... for any text and, alone, for any lines', () => {
    expect(matches(['a', 'b ... d'], ['a', 'b c d'])).toBe(true);
    expect(matches(['...', 'b'], ['x', 'y', 'b'])).toBe(true);
    expect(matches(['...', 'b'], ['x', 'b', 'y'])).toBe(false);
    expect(matches(['a'], ['a', 'b'])).toBe(false);
    expect(matches(['a'], [])).toBe(false);
    expect(matches(['a...'], ['ba'])).toBe(false);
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
