// Checks a Node.js distribution before it goes into a Debian package: its version against `engines`, its processor
// against the package's. Called by deb.ts. Sources: the layout of the archives on nodejs.org; elf(5).
import { closeSync, openSync, readFileSync, readSync } from 'node:fs';
import path from 'node:path';

export type Architecture = 'amd64' | 'arm64' | 'armhf';

/** e_machine of the ELF header. */
const MACHINES: Readonly<Record<Architecture, number>> = { amd64: 62, arm64: 183, armhf: 40 };
const MACHINE_OFFSET = 18;

/**
 * Returns the version of the unpacked distribution in `folder`. Throws if it is too old or for another processor.
 * @param oldest major.minor
 */
export function checkNode(folder: string, arch: Architecture, oldest: string): string {
  const header = readFileSync(path.join(folder, 'include/node/node_version.h'), 'utf8');
  const [major, minor, patch] = ['MAJOR', 'MINOR', 'PATCH'].map((part) =>
    Number(new RegExp(`#define NODE_${part}_VERSION (\\d+)`).exec(header)?.[1]),
  );
  const version = `${major}.${minor}.${patch}`;
  const [oldestMajor, oldestMinor] = oldest.split('.').map(Number);
  if (!(major > oldestMajor || (major === oldestMajor && minor >= oldestMinor)))
    throw new Error(`Node.js ${version} is older than ${oldest}, which package.json requires`);
  if (!isBuiltFor(path.join(folder, 'bin/node'), arch))
    throw new Error(`this Node.js ${version} is not built for ${arch}`);
  return version;
}

export function isBuiltFor(program: string, arch: Architecture): boolean {
  const machine = Buffer.alloc(2);
  const file = openSync(program, 'r');
  try {
    readSync(file, machine, 0, machine.length, MACHINE_OFFSET);
  } finally {
    closeSync(file);
  }
  return machine.readUInt16LE() === MACHINES[arch];
}
