// Packs release/tidegate-<version>.tgz: the files of package.json, with a manifest that lists only run-time packages.
// Run by `make dist`, after `make build`. Without the development packages in it, `npm install PACKAGE` inside the
// unpacked folder installs that one package and nothing else. For each processor among the arguments, also packs
// release/tidegate-<version>-linux-<processor>.tar.gz, which contains the optional packages and so needs no npm.
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, cpSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { copyShipped } from '../build/shipped.ts';
import { installAddons } from './addons.ts';
import type { Architecture } from './bundled-node.ts';

const root = path.join(import.meta.dirname, '../..');
const release = path.join(root, 'release');

/** package.json as installed, without build and test entries. */
export function installedManifest(): string {
  const manifest = JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8'));
  for (const key of ['scripts', 'devDependencies', 'allowScripts']) delete manifest[key];
  return `${JSON.stringify(manifest, null, 2)}\n`;
}

/** Sets release permissions on files and folders, regardless of the checkout's umask. */
export function evenRights(folder: string): void {
  for (const name of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    const file = path.join(folder, name);
    chmodSync(file, (statSync(file).mode & 0o100) === 0 ? 0o644 : 0o755);
  }
}

/** The lists keep other files out, but a password may also have been typed into a file that is shipped. */
export function warnOfEdits(): void {
  const words = ['diff', '--name-only', '--relative', 'HEAD', '--', 'etc'];
  const { status, stdout } = spawnSync('git', words, { cwd: root, encoding: 'utf8' });
  if (status !== 0) return;
  for (const name of stdout.match(/.+/g) ?? [])
    console.error(`warning: ${name} has local changes, which may be packed`);
}

/** The time that npm gives to every file, so that an archive is reproducible. */
const FILE_TIME = '1985-10-26T08:15:00Z';

function packWithAddons(stage: string, version: string, arch: Architecture): void {
  rmSync(path.join(stage, 'node_modules'), { recursive: true, force: true });
  installAddons(stage, arch, false);
  evenRights(stage);
  chmodSync(stage, 0o755);
  const even = ['--sort=name', `--mtime=${FILE_TIME}`, '--owner=0', '--group=0', '--numeric-owner'];
  const archive = `tidegate-${version}-linux-${arch}.tar.gz`;
  execFileSync('tar', [...even, '-czf', archive, path.basename(stage)], { cwd: release, stdio: 'inherit' });
  console.log(archive);
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href) {
  const stage = path.join(release, 'tidegate');
  rmSync(stage, { recursive: true, force: true });
  mkdirSync(stage, { recursive: true });
  const { files, version } = JSON.parse(installedManifest()) as { files: string[]; version: string };
  warnOfEdits();
  for (const name of files) {
    const copy = statSync(path.join(root, name)).isDirectory() ? copyShipped : cpSync;
    copy(path.join(root, name), path.join(stage, name));
  }
  writeFileSync(path.join(stage, 'package.json'), installedManifest());
  evenRights(stage);
  execFileSync('npm', ['pack', '--silent', '--pack-destination', release], { cwd: stage, stdio: 'inherit' });
  for (const arch of process.argv.slice(2)) if (arch !== 'all') packWithAddons(stage, version, arch as Architecture);
  rmSync(stage, { recursive: true });
}
