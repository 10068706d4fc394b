// What some of our users' systems lack. A test that needs such a thing tries it, and is skipped with the reason.
// scripts/test/skips.mjs prints that reason, and accepts none of them in CI.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type ListenOptions, type Socket } from 'node:net';
import { type TestContext, TestRunner } from 'vitest';
import { optionalLibc } from '../../src/core/base/system/libc.ts';
import { unreadByPeer } from '../../src/core/transport/peer/unread.ts';
import { tempFolder } from './folders.ts';

/** Whether a connection to a server at that address can be made, and passes `check`. */
async function connects(at: ListenOptions, check: (socket: Socket) => boolean = () => true): Promise<boolean> {
  const server = createServer((far) => far.on('error', () => {}).resume());
  let near: Socket | undefined;
  try {
    await once(server.listen(at), 'listening');
    near = at.path === undefined ? connect((server.address() as AddressInfo).port, at.host) : connect(at.path);
    await Promise.all([once(near, 'connect'), once(server, 'connection')]);
    return check(near);
  } catch {
    return false;
  } finally {
    near?.destroy();
    server.close();
  }
}

const isDiagnosed = (socket: Socket): boolean => unreadByPeer(socket) !== null;

const PROBES = {
  '/proc': () => existsSync('/proc/self/fd'),
  '127.0.0.2': () => connects({ host: '127.0.0.2', port: 0 }),
  'Linux and koffi': () => optionalLibc() !== null,
  // A kernel may have it for only one kind of socket.
  sock_diag: async () =>
    (await connects({ host: '127.0.0.1', port: 0 }, isDiagnosed)) &&
    connects({ path: `${tempFolder({})}/s` }, isDiagnosed),
};

/** Skips the running test if this system lacks the feature. A concurrent test must pass its context. */
export async function needs(
  feature: keyof typeof PROBES,
  context: TestContext | undefined = TestRunner.getCurrentTest()?.context,
): Promise<void> {
  if (context === undefined) throw new Error('needs() must be called in a test');
  if (await PROBES[feature]()) return;
  Object.assign(context.task.meta, { lacks: feature });
  context.skip(`needs ${feature}`);
}
