// README.md must be accurate: its configurations load, and the files, targets and commands it names exist.
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describe, expect, it } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { runCli } from '../../src/tools/cli/cli.ts';
import { tempFolder } from '../harness/folders.ts';
import { fakeIo } from '../harness/io.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const README = readFileSync(path.join(ROOT, 'README.md'), 'utf8');

function blocks(language: string): string[] {
  return [...README.matchAll(new RegExp(`\`\`\`${language}\n([\\s\\S]*?)\`\`\``, 'g'))].map((match) => match[1]);
}

describe('README.md', () => {
  it.each([
    ['hocon', 'conf'],
    ['toml', 'toml'],
  ])('shows %s that loads without a warning', (language, extension) => {
    expect(blocks(language).length).toBeGreaterThan(0);
    for (const text of blocks(language)) {
      const file = path.join(tempFolder(), `a.${extension}`);
      writeFileSync(file, text);
      expect(loadConfig({ file, env: {}, cwd: ROOT }).warnings).toEqual([]);
    }
  });

  it('links to files that exist', () => {
    const links = [...README.matchAll(/\]\(([^)#:]+)\)/g)].map((match) => match[1]);
    expect(links.filter((link) => !existsSync(path.join(ROOT, link)))).toEqual([]);
  });

  it('names targets of the Makefile', () => {
    const makefile = readFileSync(path.join(ROOT, 'Makefile'), 'utf8');
    const targets = [...README.matchAll(/`?make ((?:[a-z]+ ?)+)/g)].flatMap((match) => match[1].trim().split(' '));
    const real = targets.filter((target) => new RegExp(`^${target}:`, 'm').test(makefile));
    expect(real).toEqual(
      expect.arrayContaining(['start', 'test', 'build', 'check', 'bench', 'search', 'docs', 'dist']),
    );
  });

  it('names commands that exist', async () => {
    const io = fakeIo();
    await runCli(['--help'], io);
    const names = [...README.matchAll(/`tidegate ([a-z]+)/g)].map((match) => match[1]);
    expect(names.filter((name) => !new RegExp(`^  ${name} `, 'm').test(io.stdout.text()))).toEqual([]);
  });
});
