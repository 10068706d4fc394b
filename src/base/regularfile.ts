// Reads a file that the configuration names, whole. A named pipe or a device in its place would block the start or a
// reload for ever, or fill the memory, so only regular files of bounded size are read. Symbolic links are followed.
import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs';

/** The revocation lists of large authorities have tens of megabytes. */
const LARGEST_BYTES = 256 * 1024 * 1024;

/** Throws what the file system says, and for a file that is not regular or is too large. */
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
