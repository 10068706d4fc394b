// The control socket: the REST API over a Unix socket, for a local `tidegate ctl`. It needs no address or password, and
// only the gateway's user and root can write to its folder. Connecting requires write permission on the socket file
// (mode 0600); a process that has it could also read the passwords in the configuration. Source: unix(7), "Pathname
// socket ownership and permissions". It only accepts connections, so a gateway that is never asked loads no HTTP code.
import { chmodSync, lstatSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, type Stats } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { SOCKET_NAME } from '../../../core/base/system/run-folder.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';

/** Enough for local scripts, each making one call at a time. */
const MAX_CONNECTIONS = 64;

export class ControlSocket {
  readonly path: string;
  private readonly folder: string;
  private readonly sockets = new Set<Socket>();
  private server: Server | null = null;
  private made: Stats | null = null;

  /** @param mark see markOf(); null for a gateway with http_server, which `ctl -c` reaches by its address */
  constructor(folder: string, mark: string | null) {
    this.folder = folder;
    this.path = join(folder, `${process.pid}${mark === null ? '' : `-${mark}`}.sock`);
  }

  /** Binds. Throws an Error with the reason on failure. @param serve gets each connection, paused */
  async start(serve: (socket: Socket) => void): Promise<void> {
    const { folder, sockets } = this;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const unsafe = unsafeFolder(lstatSync(folder));
    if (unsafe !== null) throw new Error(`${folder} ${unsafe}`);
    await sweep(folder);
    const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }, (socket) => {
      sockets.add(socket.on('error', () => {}).on('close', () => sockets.delete(socket)));
      serve(socket);
    });
    server.maxConnections = MAX_CONNECTIONS;
    // Bind in a private folder, so that the socket is unreachable until its mode is set. join() would drop the dot.
    const hidden = mkdtempSync(`${folder}/.`);
    try {
      await listen(server, join(hidden, 's'));
      this.server = server;
      chmodSync(join(hidden, 's'), 0o600);
      renameSync(join(hidden, 's'), this.path);
      this.made = lstatSync(this.path);
    } finally {
      rmSync(hidden, { recursive: true, force: true });
    }
  }

  async stop(): Promise<void> {
    const { server, made } = this;
    this.server = null;
    if (server === null) return;
    const now = lstatSync(this.path, { throwIfNoEntry: false });
    if (made !== null && now?.ino === made.ino && now.dev === made.dev) rmSync(this.path, { force: true });
    await new Promise<void>((resolve) => {
      server.close(() => resolve());
      for (const socket of this.sockets) socket.destroy();
    });
  }
}

/** Why another user could place sockets in the folder; null if it is safe. */
function unsafeFolder(stats: Stats, uid: number = process.getuid?.() ?? -1): string | null {
  if (!stats.isDirectory()) return 'is not a folder';
  if (stats.uid !== uid && stats.uid !== 0) return 'belongs to another user';
  return (stats.mode & 0o022) === 0 ? null : 'can be changed by other users';
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', (error) => reject(new Error(`${path}: ${systemErrorText(error)}`)));
    server.listen({ path }, () => {
      server.removeAllListeners('error');
      // Keep accepting after an error.
      server.on('error', () => {});
      resolve();
    });
  });
}

/** Removes stale sockets left by killed gateways. */
async function sweep(folder: string): Promise<void> {
  for (const name of readdirSync(folder)) {
    const path = join(folder, name);
    if (SOCKET_NAME.test(name) && lstatSync(path, { throwIfNoEntry: false })?.isSocket() && (await isDead(path)))
      rmSync(path, { force: true });
  }
}

/** Whether nothing is listening on a socket file. */
function isDead(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    socket.once('connect', () => {
      socket.destroy();
      resolve(false);
    });
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code === 'ECONNREFUSED'));
  });
}
