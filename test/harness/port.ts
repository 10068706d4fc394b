// Ports for programs that cannot bind port 0 and report the result. They are below the ephemeral range (from 32768 on
// Linux), so the system cannot assign one to another connection before the program binds it.
import { createServer } from 'node:net';

const FIRST = 10_240;
const END = 32_768;
/** Test files run in several processes; each starts at a different port and counts up. */
let next = FIRST + Math.floor(Math.random() * (END - FIRST));

/** Holds an abstract socket named after the port until this process ends, so that no other test file picks the port. */
function reserve(port: number): Promise<boolean> {
  if (process.platform !== 'linux') return Promise.resolve(true);
  return new Promise((resolve) => {
    const lock = createServer().unref();
    lock.on('error', () => resolve(false)).listen(`\0tidegate-test-port-${port}`, () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().on('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** A free port on 127.0.0.1, never one that another running test file has got. */
export async function freePort(): Promise<number> {
  // Another process may hold thousands in a row.
  for (let tries = 0; tries < END - FIRST; tries++) {
    const port = next;
    next = next + 1 === END ? FIRST : next + 1;
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
  throw new Error('no free port');
}
