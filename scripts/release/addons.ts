// Installs the optional packages that a release ships, for one processor, in the versions of package-lock.json. The
// Debian packages, the archives and, through them, the image all get theirs here. Needs the npm registry.
import { execFileSync } from 'node:child_process';
import { chmodSync, cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { OPTIONAL_FEATURES, type OptionalFeature } from '../../src/core/base/system/packages.ts';
import { bundledPackages, extendNotices } from '../build/notices.ts';
import { type Architecture, isBuiltFor } from './bundled-node.ts';

const root = path.join(import.meta.dirname, '../..');
const CPUS: Readonly<Record<Architecture, string>> = { amd64: 'x64', arm64: 'arm64', armhf: 'arm' };
/** What runs, and its licences. */
const KEPT = /\.(?:[cm]?js|json|node|lua)$|\/(?:licen[cs]e|copying|notice)[^/]*$/i;
/** Hidden files, tests, and addons for a C library that Debian does not use. */
const LEFT_OUT = /\/\.|\/(?:tests?|examples?|benchmarks?|docs?)(?:\/|$)|musl/;

/** @param hasSqlite the release brings a Node.js with node:sqlite */
export function shippedPackages(hasSqlite: boolean): string[] {
  const features = Object.values<OptionalFeature>(OPTIONAL_FEATURES).filter(
    (feature) => !feature.isCompiled && !(hasSqlite && feature === OPTIONAL_FEATURES.sqlite),
  );
  return [...new Set(features.flatMap(({ packages }) => packages))];
}

/**
 * Fills `folder`/node_modules, and adds its packages to the notices and the bill of materials in `folder`/dist. Throws
 * if a package is for another processor or not of its locked version.
 */
export function installAddons(folder: string, arch: Architecture, hasSqlite: boolean): void {
  if (!Object.hasOwn(CPUS, arch)) throw new Error(`choose from: ${Object.keys(CPUS).join(', ')}`);
  const stage = mkdtempSync(path.join(tmpdir(), 'tidegate-addons-'));
  try {
    const ranges = readJson(root, 'package.json').optionalDependencies;
    // As optional dependencies, npm would skip them silently.
    const dependencies = Object.fromEntries(shippedPackages(hasSqlite).map((name) => [name, ranges[name]]));
    writeFileSync(path.join(stage, 'package.json'), JSON.stringify({ name: 'tidegate', dependencies }));
    cpSync(path.join(root, 'package-lock.json'), path.join(stage, 'package-lock.json'));
    const platform = ['--os=linux', '--libc=glibc', `--cpu=${CPUS[arch]}`];
    const quiet = ['--ignore-scripts', '--no-bin-links', '--no-audit', '--no-fund', '--prefer-offline'];
    const words = ['install', '--loglevel=error', ...platform, ...quiet];
    execFileSync('npm', words, { cwd: stage, stdio: ['ignore', 'ignore', 'inherit'] });
    checkVersions(stage);
    const from = path.join(stage, 'node_modules');
    const shipped: string[] = [];
    for (const name of readdirSync(from, { recursive: true, encoding: 'utf8' })) {
      const file = path.join(from, name);
      if (LEFT_OUT.test(`/${name}`) || !KEPT.test(`/${name}`) || !statSync(file).isFile()) continue;
      if (isCommand(file)) continue;
      if (name.endsWith('.node') && !isBuiltFor(file, arch)) throw new Error(`${name} is not built for ${arch}`);
      // Some addons come as executable, which Debian forbids for a shared library.
      chmodSync(file, 0o644);
      cpSync(file, path.join(folder, 'node_modules', name));
      shipped.push(path.join('node_modules', name));
    }
    extendNotices(path.join(root, 'dist'), path.join(folder, 'dist'), bundledPackages(shipped, stage));
  } finally {
    rmSync(stage, { recursive: true, force: true });
  }
}

/** A package's build scripts and benchmarks. The gateway runs none, and a Debian package must not ship them. */
function isCommand(file: string): boolean {
  return readFileSync(file).toString('latin1', 0, 2) === '#!';
}

function checkVersions(stage: string): void {
  const locked = readJson(root, 'package-lock.json').packages;
  const installed = readJson(stage, 'node_modules/.package-lock.json').packages;
  for (const [place, { version }] of Object.entries<{ version: string }>(installed))
    if (locked[place]?.version !== version) throw new Error(`${place} ${version} is not in package-lock.json`);
}

function readJson(folder: string, name: string): ReturnType<typeof JSON.parse> {
  return JSON.parse(readFileSync(path.join(folder, name), 'utf8'));
}
