// Writes the lists of shipped files (build/shipped.ts) and .dockerignore from the files that git tracks. Run by
// `make docs`, and with --check by `make check`. The lists are committed, so they also hold in a tree without git.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { LIST, listText, shippedFiles } from './build/shipped.ts';

const root = path.join(import.meta.dirname, '..');
/** What the image's build reads besides the shipped files. */
const SOURCES = [
  ...['.npmrc', 'package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'],
  ...['README.md', 'CHANGELOG.md', 'SECURITY.md', 'LICENSE', 'scripts/**/*.ts', 'src/**/*.ts'],
  ...['scripts/site/*.css', 'scripts/site/*.js'],
  'src/**/*.tsx',
  ...['**/*.css', 'icon.svg', 'index.html', 'tsconfig.json'].map((name) => `src/tools/console/${name}`),
];
/** buildah does not look for a pattern's files in an excluded folder, so only the files of these are excluded. */
const FOLDERS = ['!scripts', 'scripts/**/*.*', '!src', 'src/**/*.*'];

function tracked(folder: string): string[] {
  if (!existsSync(path.join(root, '.git'))) return shippedFiles(folder);
  // During a merge, git names a file once for each side.
  const names = new Set(execFileSync('git', ['ls-files', '-z'], { cwd: folder, encoding: 'utf8' }).split('\0'));
  return [...names].filter((name) => name !== '' && name !== LIST && existsSync(path.join(folder, name)));
}

function update(name: string, text: string): void {
  const file = path.join(root, name);
  if (!process.argv.includes('--check')) writeFileSync(file, text);
  else if (!existsSync(file) || readFileSync(file, 'utf8') !== text) {
    console.error(`${name} does not list the files that git tracks: run \`git add\` for new ones, then \`make docs\``);
    process.exitCode = 1;
  }
}

const context = [...SOURCES];
for (const folder of ['docs', 'etc']) {
  const names = tracked(path.join(root, folder));
  update(`${folder}/${LIST}`, listText(names, 'docs'));
  context.push(...[LIST, ...names].map((name) => `${folder}/${name}`));
}
const head = '# Only these files enter the build of an image. Written by `make docs`.';
update('.dockerignore', `${[head, '*', ...FOLDERS, ...context.map((name) => `!${name}`)].join('\n')}\n`);
