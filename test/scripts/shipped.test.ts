// What a checkout gathers in use must reach neither a release nor the build of an image.
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { copyShipped, LIST, listText, shippedFiles } from '../../scripts/build/shipped.ts';
import { tempFolder } from '../harness/folders.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const STRAYS = [
  ...['tidegate.d/50-console.conf', 'server.key', 'my.conf', 'README.md', '.env', 'docker/password.txt'],
  ...['docker/secrets/site', 'examples/mine.conf', 'examples/tidegate.conf', 'zh/notes.md', 'console/mine.webp'],
];

/** A tree without git, with stray files in each shipped folder, and the files that should ship from those. */
function usedTree(): { root: string; wanted: string[] } {
  const root = tempFolder({});
  const put = (name: string, text: string): void => {
    mkdirSync(path.dirname(path.join(root, name)), { recursive: true });
    writeFileSync(path.join(root, name), text);
  };
  const { name, version, files } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8'));
  put('package.json', JSON.stringify({ name, version, files }));
  cpSync(path.join(ROOT, '.gitignore'), path.join(root, '.gitignore'));
  const wanted: string[] = [];
  for (const top of files.filter((one: string) => /^[a-z]+$/.test(one))) {
    const names = /^(?:etc|docs)$/.test(top) ? shippedFiles(path.join(ROOT, top)) : ['main.js', 'web/index.html'];
    put(`${top}/${LIST}`, listText(names, 'docs'));
    for (const one of [...names, ...STRAYS]) put(`${top}/${one}`, '');
    wanted.push(...names.map((one) => `${top}/${one}`));
  }
  return { root, wanted: wanted.sort() };
}

test('npm packs the listed files and no others', () => {
  const { root, wanted } = usedTree();
  const report = execFileSync('npm', ['pack', '--dry-run', '--json', '--offline'], { cwd: root, stdio: 'pipe' });
  const [{ files }] = Object.values<{ files: { path: string }[] }>(JSON.parse(String(report)));
  expect(wanted).toContain('etc/tidegate.conf');
  expect(files.map((file) => file.path).sort()).toEqual([...wanted, 'package.json']);
});

test('the other releases copy the listed files and no others', () => {
  const { root, wanted } = usedTree();
  const to = tempFolder({});
  copyShipped(path.join(root, 'etc'), path.join(to, 'etc'));
  const copied = readdirSync(to, { recursive: true, encoding: 'utf8' });
  const files = copied.filter((name) => statSync(path.join(to, name)).isFile());
  expect(files.sort()).toEqual(wanted.filter((name) => name.startsWith('etc/')));
});

test('the build of an image gets only source code and single files', () => {
  const [first, ...others] = readFileSync(path.join(ROOT, '.dockerignore'), 'utf8').match(/^[^#\n].*/gm) ?? [];
  expect(first).toBe('*');
  const names = others.filter((line) => !/^!?(?:src|scripts)\b/.test(line));
  expect(names.filter((line) => !statSync(path.join(ROOT, line.slice(1))).isFile())).toEqual([]);
});

test('a name that would act as a pattern is refused', () => {
  expect(() => listText(['*.conf'], 'docs')).toThrow('*.conf');
});
