// Safely reads a whole file named in the configuration. A named pipe or device could block startup or a reload forever,
// or exhaust memory, so every read is bounded, and only readBounded() takes a pipe. Symbolic links are followed.

import { closeSync, constants, fstatSync, openSync, readFileSync, readSync, type Stats } from 'node:fs';
import { open } from 'node:fs/promises';

/** Revocation lists of large CAs reach tens of megabytes. */
const LARGEST_BYTES = 256 * 1024 * 1024;

/** Throws on file system errors, and if the file is not regular or is too large. */
export function readRegularFile(path: string, maxBytes = LARGEST_BYTES): Buffer {
  const file = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const found = fstatSync(file);
    if (!found.isFile()) throw new Error(`${path} is not a regular file`);
    if (found.size > maxBytes) throw new Error(`${path} is larger than ${maxBytes} bytes`);
    return readFileSync(file);
  } finally {
    closeSync(file);
  }
}

/** As readRegularFile(), without blocking. Its own errors do not name the file. */
export async function loadRegularFile(path: string, maxBytes: number): Promise<{ bytes: Buffer; stats: Stats }> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NONBLOCK);
  try {
    const stats = await handle.stat();
    if (!stats.isFile()) throw new Error('not a regular file');
    if (stats.size > maxBytes) throw new Error(`larger than ${maxBytes} bytes`);
    return { bytes: await handle.readFile(), stats };
  } finally {
    await handle.close();
  }
}

/** Reads a file of any kind, a pipe too; null when it is longer than `limit`, and little more than that is read. */
export function readBounded(path: string, limit: number): Buffer | null {
  const fd = openSync(path, 'r');
  try {
    const chunks: Buffer[] = [];
    for (let length = 0; ; ) {
      const chunk = Buffer.allocUnsafe(65536);
      const n = readSync(fd, chunk, 0, chunk.length, null);
      if (n === 0) return Buffer.concat(chunks);
      length += n;
      if (length > limit) return null;
      chunks.push(chunk.subarray(0, n));
    }
  } finally {
    closeSync(fd);
  }
}
