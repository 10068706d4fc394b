// No Debian package gets a Node.js that the gateway does not support.
import { expect, it } from 'vitest';
import { checkNode } from '../../scripts/release/bundled-node.ts';
import { tempFolder } from '../harness/folders.ts';

const ARM = 40;

function distribution(version: string, machine: number): string {
  const program = Buffer.alloc(64);
  program.writeUInt16LE(machine, 18);
  const [major, minor, patch] = version.split('.');
  const header = `#define NODE_MAJOR_VERSION ${major}\n#define NODE_MINOR_VERSION ${minor}\n#define NODE_PATCH_VERSION ${patch}\n`;
  return tempFolder({ 'bin/node': program, 'include/node/node_version.h': header });
}

it.each(['20.19.0', '22.1.3'])('takes Node.js %s', (version) => {
  expect(checkNode(distribution(version, ARM), 'armhf', '20.19')).toBe(version);
});

it.each(['20.11.0', '18.20.4'])('refuses Node.js %s', (version) => {
  expect(() => checkNode(distribution(version, ARM), 'armhf', '20.19')).toThrow(`${version} is older than 20.19`);
});

it('refuses a Node.js for another processor', () => {
  expect(() => checkNode(distribution('22.1.3', ARM), 'arm64', '20.19')).toThrow('not built for arm64');
});
