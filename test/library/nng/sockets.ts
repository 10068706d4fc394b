// Sockets of `tidegate/nng` and addresses that end with their test.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { onTestFinished } from 'vitest';
import * as nng from '../../../src/library/nng/nng.ts';

const closing = (open: typeof nng.dial): typeof nng.dial => {
  return async (...args) => {
    const socket = await open(...args);
    onTestFinished(() => socket.close({ timeoutMs: 0 }));
    return socket;
  };
};

export const [dial, listen] = [closing(nng.dial), closing(nng.listen)];

export function ipcUrl(): string {
  const folder = mkdtempSync(`${tmpdir()}/nng-`);
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return `ipc://${folder}/a`;
}
