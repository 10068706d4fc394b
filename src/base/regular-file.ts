// Safely reads a whole file named in the configuration. A named pipe or device could block startup or a reload forever,
// or exhaust memory, so only regular files of bounded size are read. Symbolic links are followed.
import { closeSync, constants, fstatSync, openSync, readFileSync } from 'node:fs';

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
