// Gives the tests' programs the NNG 1.11 that `make peers` puts into .nng/ where it can. Otherwise they use an older
// libnng, whose fault dead-socket.h describes.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const NEWER = join(import.meta.dirname, '../../.nng');
const NEWER_LIBRARY = `${NEWER}/lib/libnng.so.1`;

/** For the environment of conda-forge's pynng. Its NNG 1.6 hangs in nng_close() in about 3 of 100 busy runs. */
export const ON_NEWER_NNG = existsSync(NEWER_LIBRARY) ? { LD_PRELOAD: NEWER_LIBRARY } : {};

/** The options with which gcc finds libnng. NNG_PREFIX names another installation, such as one of NNG 2. */
export function nngOptions(): string[] {
  const prefix = process.env.NNG_PREFIX ?? NEWER;
  if (!existsSync(`${prefix}/include/nng/nng.h`)) return [];
  return [`-I${prefix}/include`, `-L${prefix}/lib`, `-Wl,-rpath,${prefix}/lib`];
}

/** For a C program that must outlive a gateway's crash. Throws if gcc or libnng is missing. */
export function compileWorker(source: string, program: string): void {
  const own = ['-O1', '-D_GNU_SOURCE', `-I${import.meta.dirname}`];
  execFileSync('gcc', [...own, ...nngOptions(), '-o', program, source, '-lnng'], { stdio: 'pipe' });
}
