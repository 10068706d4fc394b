// Private servers of InfluxDB 1 and VictoriaMetrics, on loopback and without usage reports.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';
import { until } from './wait.ts';

const INFLUXD = '/usr/bin/influxd';
const VICTORIA = '/usr/bin/victoria-metrics';
const ADMIN = { u: 'boss', p: 'boss-Pw' };

export const hasInflux = existsSync(INFLUXD);
export const hasVictoria = existsSync(VICTORIA);

abstract class LineServer {
  readonly origin: string;
  protected readonly folder = tempFolder();
  private child: ChildProcess | null = null;

  protected constructor(port: number, host = '127.0.0.1') {
    this.origin = `http://${host}:${port}`;
  }

  protected abstract get command(): readonly string[];

  async up(): Promise<void> {
    const [program, ...args] = this.command;
    const child = spawn(program, args, { cwd: this.folder, stdio: 'ignore' });
    this.child = child;
    await until(async () => {
      if (child.exitCode !== null) throw new Error(`${program} has ended with ${child.exitCode}`);
      return (await fetch(`${this.origin}/ping`).catch(() => null))?.ok;
    });
  }

  async crash(): Promise<void> {
    const { child } = this;
    this.child = null;
    if (child === null || child.exitCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  async stop(): Promise<void> {
    await this.crash();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

interface InfluxAnswer {
  readonly error?: string;
  readonly results?: { readonly error?: string; readonly series?: { columns: string[]; values: unknown[][] }[] }[];
}

/** It has the database plant, to which the user writer may write with the password s3cret. */
export class TestInflux extends LineServer {
  static async start(at?: { readonly host: string; readonly port: number }): Promise<TestInflux> {
    const { host, port } = at ?? { host: '127.0.0.1', port: await freePort() };
    const server = new TestInflux(port, host);
    const conf = `reporting-enabled = false
      bind-address = "127.0.0.1:${await freePort()}"
      [meta]
      dir = "meta"
      [data]
      dir = "data"
      wal-dir = "wal"
      [monitor]
      store-enabled = false
      [http]
      bind-address = "${host}:${port}"
      auth-enabled = true
      log-enabled = false\n`;
    writeFileSync(`${server.folder}/influx.conf`, conf);
    await server.up();
    await server.query(`CREATE USER ${ADMIN.u} WITH PASSWORD '${ADMIN.p}' WITH ALL PRIVILEGES`);
    await server.query(
      "CREATE DATABASE plant; CREATE USER writer WITH PASSWORD 's3cret'; GRANT WRITE ON plant TO writer",
    );
    return server;
  }

  get url(): string {
    return `${this.origin.replace('//', '//writer:s3cret@')}/write?db=plant`;
  }

  /** With a user who may also read. */
  get readerUrl(): string {
    return `${this.origin.replace('//', `//${ADMIN.u}:${ADMIN.p}@`)}/write?db=plant`;
  }

  protected get command(): readonly string[] {
    return [INFLUXD, '-config', 'influx.conf'];
  }

  /** The rows of the first result. Times are ISO 8601, with up to nine decimal places. */
  async query(q: string): Promise<Record<string, unknown>[]> {
    const response = await fetch(`${this.origin}/query?${new URLSearchParams({ db: 'plant', ...ADMIN, q })}`, {
      method: 'POST',
    });
    const { error, results = [] } = (await response.json()) as InfluxAnswer;
    const problem = error ?? results.find((one) => one.error)?.error;
    if (problem !== undefined) throw new Error(problem);
    return (results[0]?.series ?? []).flatMap(({ columns, values }) =>
      values.map((row) => Object.fromEntries(columns.map((name, i) => [name, row[i]]))),
    );
  }
}

export interface VictoriaSeries {
  readonly metric: Readonly<Record<string, string>>;
  readonly values: readonly number[];
}

export class TestVictoria extends LineServer {
  static async start(): Promise<TestVictoria> {
    const server = new TestVictoria(await freePort());
    await server.up();
    return server;
  }

  protected get command(): readonly string[] {
    return [
      VICTORIA,
      `-httpListenAddr=${new URL(this.origin).host}`,
      '-storageDataPath=data',
      '-memory.allowedBytes=64MB',
    ];
  }

  async allSeries(): Promise<VictoriaSeries[]> {
    await fetch(`${this.origin}/internal/force_flush`);
    const response = await fetch(`${this.origin}/api/v1/export?${new URLSearchParams({ 'match[]': '{db="plant"}' })}`);
    return (await response.text()).split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)));
  }
}
