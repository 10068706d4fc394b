// A private PostgreSQL server on loopback, with a replica on demand. Root runs it as `nobody`, since it refuses root.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chownSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import pg from 'pg';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';
import { until } from './wait.ts';

const ROOT = '/usr/lib/postgresql';
const NOBODY = 65_534;
export const PG_PASSWORD = 'p@ss/word';

export function program(name: string): string | undefined {
  const versions = existsSync(ROOT) ? readdirSync(ROOT).sort((a, b) => Number(b) - Number(a)) : [];
  return versions.map((version) => path.join(ROOT, version, 'bin', name)).find((file) => existsSync(file));
}

/** Why tests with PostgreSQL cannot run here, null = they can. */
export function noPostgres(): string | null {
  return program('postgres') === undefined ? 'postgresql is not installed' : null;
}

/** A URL for these loopback ports. */
export function postgresUrl(...ports: readonly number[]): string {
  const hosts = ports.map((port) => `127.0.0.1:${port}`).join();
  return `postgres://tidegate:${encodeURIComponent(PG_PASSWORD)}@${hosts}/postgres`;
}

export class TestPostgres {
  readonly port: number;
  readonly folder = tempFolder();
  private readonly data = path.join(this.folder, 'data');
  private readonly user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  private readonly settings: readonly string[];
  private child: ChildProcess | null = null;

  /** @param durable commits are synced, as a benchmark needs */
  private constructor(port: number, durable: boolean) {
    this.port = port;
    this.settings = [
      'listen_addresses=127.0.0.1',
      `unix_socket_directories=${this.folder}`,
      `fsync=${durable}`,
      `port=${port}`,
    ];
    this.own(this.folder);
  }

  static async start(durable = false): Promise<TestPostgres> {
    const server = new TestPostgres(await freePort(), durable);
    const secret = server.write('password', PG_PASSWORD);
    server.run(
      'initdb',
      '-U',
      'tidegate',
      '-A',
      'scram-sha-256',
      `--pwfile=${secret}`,
      '-N',
      '--wal-segsize=1',
      '-E',
      'UTF8',
      '--locale=C',
    );
    await server.up();
    return server;
  }

  get url(): string {
    return postgresUrl(this.port);
  }

  /** Writes a file that only the server can read; returns its path. */
  write(name: string, text: string | Buffer): string {
    const file = path.join(this.folder, name);
    writeFileSync(file, text, { mode: 0o600 });
    this.own(file);
    return file;
  }

  /** Starts a streaming replica. */
  async replica(port?: number): Promise<TestPostgres> {
    const replica = new TestPostgres(port ?? (await freePort()), false);
    replica.run('pg_basebackup', '-d', this.url, '-R', '-N', '-c', 'fast');
    await replica.up();
    return replica;
  }

  async sql<R = Record<string, unknown>>(text: string, values?: unknown[]): Promise<R[]> {
    const client = new pg.Client(this.url);
    client.on('error', () => {});
    await client.connect();
    try {
      return (await client.query(text, values)).rows;
    } finally {
      await client.end();
    }
  }

  /** A schema with its rows, as statements for sql(). */
  dump(schema: string): string {
    const args = ['-d', this.url, '-n', schema, '--inserts', '--no-owner'];
    // Without the commands that only psql knows.
    return execFileSync(program('pg_dump') ?? '', args, { encoding: 'utf8' }).replace(/^\\.*$/gm, '');
  }

  /** Changes a setting, and waits until new sessions have it. */
  async set(name: string, value: string): Promise<void> {
    await this.sql(`ALTER SYSTEM SET ${name} = '${value}'`);
    await this.sql('SELECT pg_reload_conf()');
    await until(async () => (await this.sql('SELECT current_setting($1) AS value', [name]))[0].value === value);
  }

  async up(): Promise<void> {
    const args = ['-D', this.data, ...this.settings.flatMap((setting) => ['-c', setting])];
    const child = spawn(program('postgres') ?? '', args, { ...this.user, cwd: this.folder, stdio: 'ignore' });
    this.child = child;
    while (!(await this.sql('SELECT 1').catch(() => null))) {
      if (child.exitCode !== null) throw new Error(`postgres has ended with ${child.exitCode}`);
      await pause(30);
    }
  }

  /** An immediate shutdown: the next start recovers as from a crash. */
  async crash(): Promise<void> {
    const { child } = this;
    this.child = null;
    if (child === null || child.exitCode !== null) return;
    child.kill('SIGQUIT');
    await once(child, 'exit');
  }

  async stop(): Promise<void> {
    await this.crash();
    rmSync(this.folder, { recursive: true, force: true });
  }

  private run(name: string, ...args: string[]): void {
    execFileSync(program(name) ?? '', ['-D', this.data, ...args], { ...this.user, cwd: this.folder, stdio: 'pipe' });
  }

  private own(file: string): void {
    if (this.user.uid !== undefined) chownSync(file, NOBODY, NOBODY);
  }
}

/** A way to the server that fails on demand. */
export class Wire {
  /** Nothing passes, and nothing is closed: a cable is pulled. */
  dead = false;
  /** Cuts the connection at the next batch, before the server has it or before its answer returns. */
  cutBatch: 'request' | 'answer' | null = null;
  /** How many batches were cut. */
  cuts = 0;
  /** How many statements have read the heads of blocks. */
  headReads = 0;
  /** The cable is pulled when this many bytes of the next batch have passed; negative counts from its end. */
  dieAtByte: number | null = null;
  /** The same, but the connection is closed. */
  cutAtByte: number | null = null;
  /** The length of the last batch. */
  batchBytes = 0;
  /** Connections that write batches are cut, and no new one is accepted; the others live on. */
  writerCut = false;
  private readonly sockets = new Set<Socket>();
  private readonly server;

  private constructor(target: number) {
    this.server = createServer({ noDelay: true }, (near) =>
      this.relay(near, connect({ port: target, host: '127.0.0.1', noDelay: true })),
    );
  }

  static async to(target: number): Promise<Wire> {
    const wire = new Wire(target);
    await once(wire.server.listen(0, '127.0.0.1'), 'listening');
    return wire;
  }

  get port(): number {
    return (this.server.address() as AddressInfo).port;
  }

  /** Ends all connections and lets new ones pass. */
  mend(): void {
    for (const socket of this.sockets) socket.destroy();
    this.dead = false;
  }

  /** Lets new connections pass. The server never learns that the clients of the old ones have gone. */
  orphan(): void {
    for (const socket of this.sockets) {
      socket.removeAllListeners('data').removeAllListeners('close');
      if (socket.localPort === this.port) socket.destroy();
    }
    this.dead = false;
  }

  close(): void {
    this.mend();
    this.server.close();
  }

  private relay(near: Socket, far: Socket): void {
    let doomed = false;
    if (this.writerCut) near.destroy();
    const cut = (): void => {
      this.cuts++;
      near.destroy();
    };
    near.on('data', (chunk) => {
      if (this.dead) return;
      if (chunk.includes('heads\0')) this.headReads++;
      if (chunk.includes('apply\0')) {
        this.batchBytes = chunk.length;
        if (this.writerCut) return cut();
        if (this.cutAtByte !== null) {
          far.write(chunk.subarray(0, this.cutAtByte));
          this.cutAtByte = null;
          return cut();
        }
        if (this.dieAtByte !== null) {
          far.write(chunk.subarray(0, this.dieAtByte));
          [this.dead, this.dieAtByte] = [true, null];
          return;
        }
      }
      const how = chunk.includes('apply\0') ? this.cutBatch : null;
      if (how !== null) this.cutBatch = null;
      doomed ||= how === 'answer';
      if (how === 'request') cut();
      else far.write(chunk);
    });
    far.on('data', (chunk) => {
      // ReadyForQuery follows the commit.
      if (doomed && chunk.includes('Z\0\0\0\x05')) cut();
      else if (!this.dead && !doomed) near.write(chunk);
    });
    for (const [socket, other] of [
      [near, far],
      [far, near],
    ]) {
      this.sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        this.sockets.delete(socket);
        if (!this.dead) other.destroy();
      });
    }
  }
}

const PGBOUNCER = '/usr/sbin/pgbouncer';
export const hasPgBouncer = existsSync(PGBOUNCER);

/** PgBouncer in front of a server. It hands out its server connections in turn, so no session state survives. */
export async function startPooler(server: TestPostgres, mode: string): Promise<{ port: number; stop(): void }> {
  const port = await freePort();
  const settings = `[databases]
postgres = host=127.0.0.1 port=${server.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = ${server.write('userlist', `"tidegate" "${PG_PASSWORD}"`)}
pool_mode = ${mode}
server_round_robin = 1
`;
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  const child = spawn(PGBOUNCER, [server.write('pgbouncer.ini', settings)], { ...user, stdio: 'ignore' });
  // Several at once, so that the pool has several connections.
  const ask = async (): Promise<void> => {
    const client = new pg.Client(postgresUrl(port)).on('error', () => {});
    await client.connect();
    await client.query('SELECT pg_sleep(0.2)').finally(() => client.end());
  };
  while (!(await Promise.all([ask(), ask(), ask()]).catch(() => null))) {
    if (child.exitCode !== null) throw new Error(`pgbouncer has ended with ${child.exitCode}`);
    await pause(30);
  }
  return { port, stop: () => child.kill('SIGKILL') };
}
