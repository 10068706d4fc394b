// Ports for programs that cannot bind port 0 and report the result. They are below the ephemeral range (from 32768 on
// Linux), so the system cannot assign one to another connection before the program binds it.
import { createServer } from 'node:net';

const FIRST = 10_240;
const END = 32_768;
/** Test files run in several processes; each starts at a different port and counts up. */
let next = FIRST + Math.floor(Math.random() * (END - FIRST));

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** A free port on 127.0.0.1, never the same twice in one process. */
export async function freePort(): Promise<number> {
  for (let tries = 0; tries < 1000; tries++) {
    const port = next;
    next = next + 1 === END ? FIRST : next + 1;
    if (await isFree(port)) return port;
  }
  throw new Error('no free port');
}
