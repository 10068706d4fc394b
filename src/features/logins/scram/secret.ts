// A gateway secret that survives restarts, used for SCRAM's decoy salts. Kept in a file next to the store if there is
// one; otherwise derived from the machine id; otherwise random. Sources: machine-id(5), which must only be used through
// a keyed hash.

import { createHmac, randomBytes } from 'node:crypto';
import { closeSync, openSync, writeSync } from 'node:fs';
import { textOrEmpty } from '../../../core/base/system/optional-files.ts';

const BYTES = 32;
const MACHINE_IDS = ['/etc/machine-id', '/var/lib/dbus/machine-id'] as const;
const PURPOSE = 'tidegate scram salts';

/** @param path file to keep it in, in an existing folder; null = none */
export function stableSecret(path: string | null, machineIds: readonly string[] = MACHINE_IDS): Buffer {
  return (path === null ? null : keptSecret(path)) ?? machineSecret(machineIds) ?? randomBytes(BYTES);
}

/** Reads the secret file, or creates it; null if neither works. */
function keptSecret(path: string): Buffer | null {
  const known = Buffer.from(textOrEmpty(path), 'base64');
  if (known.length === BYTES) return known;
  const made = randomBytes(BYTES);
  try {
    const file = openSync(path, 'wx', 0o600);
    writeSync(file, made.toString('base64'));
    closeSync(file);
    return made;
  } catch {
    return null;
  }
}

function machineSecret(paths: readonly string[]): Buffer | null {
  for (const path of paths) {
    const id = textOrEmpty(path).trim();
    if (/^[0-9a-f]{32}$/.test(id) && !/^0+$/.test(id)) return createHmac('sha256', id).update(PURPOSE).digest();
  }
  return null;
}
