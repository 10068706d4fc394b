// Compiles the C programs that must outlive a gateway's crash. They use the NNG 1.11 that `make peers` puts into .nng/
// where it can, or else the system's libnng, whose fault dead-socket.h describes.
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const NEWER = join(import.meta.dirname, '../../.nng');

/** Throws if gcc or libnng is missing. */
export function compileWorker(source: string, program: string): void {
  const hasNewer = existsSync(`${NEWER}/include/nng/nng.h`);
  const library = hasNewer ? [`-I${NEWER}/include`, `-L${NEWER}/lib`, `-Wl,-rpath,${NEWER}/lib`] : [];
  const own = ['-O1', '-D_GNU_SOURCE', `-I${import.meta.dirname}`];
  execFileSync('gcc', [...own, ...library, '-o', program, source, '-lnng'], { stdio: 'pipe' });
}
