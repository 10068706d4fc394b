// A gateway with all kinds of files, and the commands on it, for the tests of `backup` and `restore`.
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { existsSync, lstatSync, mkdirSync, readdirSync, readFileSync, readlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { onTestFinished } from 'vitest';
import { MANIFEST, type Manifest, manifestText, readManifest } from '../../../src/features/backup/manifest.ts';
import { TestClient } from '../../harness/client.ts';
import { tempFolder } from '../../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../../harness/kill-gateway.ts';
import { poll } from '../../harness/wait.ts';

export const MAIN_FILE = 'kill.conf';
/** No FAT takes this name, and it differs from its neighbour only in case. */
export const ODD = 'my "rights"/a:c\nl?.';
export const CONF = `listeners.tcp.bind = "127.0.0.1:0"
persistence.path = "data/t.db"
auth.acl_file = ${JSON.stringify(ODD)}
include "parts/tables.conf"
log.level = info
`;
const FILES = {
  [ODD]: 'topic readwrite #\n',
  'parts/tables.conf': 'tables.rows.path = "data/rows.db"\nrules.store { from = ["sensor/#"], to_table = rows }\n',
  'tidegate.d/10-record.conf': 'record.topics = ["sensor/#"]\n',
};

export interface CommandOutcome {
  /** The signal, if one has ended it. */
  readonly code: number | string;
  readonly stdout: string;
  readonly stderr: string;
}

export interface CommandPlace {
  readonly cwd?: string;
  readonly env?: NodeJS.ProcessEnv;
}

export class Plant {
  readonly gateway: KillGateway;
  readonly folder: string;
  /** Does not exist at first. */
  readonly backup = path.join(tempFolder(), 'monday');
  private readonly env: { readonly TIDEGATE_RUN: string };
  private readonly main: string;

  private constructor(program: Awaited<ReturnType<typeof gatewayProgram>>, conf: string, env: Record<string, string>) {
    this.main = program.main;
    this.env = { TIDEGATE_RUN: env.TIDEGATE_RUN ?? tempFolder() };
    this.gateway = new KillGateway(program, conf, { env: { ...this.env, ...env } });
    this.folder = this.gateway.folder;
    for (const [name, text] of Object.entries(FILES)) this.write(name, text);
  }

  /** @param env of the gateway, and not of the commands */
  static async create(conf = CONF, env: Record<string, string> = {}): Promise<Plant> {
    const plant = new Plant(await gatewayProgram(), conf, env);
    onTestFinished(() => plant.gateway.kill());
    return plant;
  }

  /** It has stored the reading 1, been backed up, stored the reading 2, and been killed. */
  static async afterCrash(): Promise<Plant> {
    const plant = await Plant.create();
    await plant.start();
    await plant.publish('1');
    await plant.save();
    await plant.publish('2');
    await plant.gateway.kill();
    return plant;
  }

  /** The threads of the table and the recording open their files after the gateway is ready. */
  async start(): Promise<void> {
    await this.gateway.start();
    await poll(() => ['rows', 't-archive'].every((name) => existsSync(this.at(`data/${name}.db-shm`))));
  }

  at(name: string): string {
    return path.join(this.folder, name);
  }

  write(name: string, text: string): void {
    mkdirSync(path.dirname(this.at(name)), { recursive: true });
    writeFileSync(this.at(name), text);
  }

  run(words: readonly string[], { cwd = this.folder, env }: CommandPlace = {}): Promise<CommandOutcome> {
    const options = { cwd, env: { ...process.env, ...this.env, ...env } };
    return new Promise((resolve) => {
      execFile(process.execPath, [this.main, ...words], options, (error, stdout, stderr) =>
        resolve({ code: error?.signal ?? error?.code ?? 0, stdout, stderr }),
      );
    });
  }

  save(place?: CommandPlace, folder = this.backup): Promise<CommandOutcome> {
    return this.run(['backup', '-c', this.at(MAIN_FILE), folder], place);
  }

  restore(...words: string[]): Promise<CommandOutcome> {
    return this.run(['restore', this.backup, ...words], { cwd: '/' });
  }

  /** Retained, so that it is in the store too. */
  async publish(reading: string): Promise<void> {
    const client = await this.client();
    const answer = await client.publish('sensor/a', reading, true);
    client.destroy();
    if (answer !== 'puback 0') throw new Error(answer);
  }

  async client(id = 'guest', isKept = false): Promise<TestClient> {
    const client = new TestClient(this.gateway.port);
    onTestFinished(() => client.destroy());
    await client.connect(id, null, isKept);
    return client;
  }

  /** In a process of its own, since libsql keeps a file open. */
  rows(): Promise<string[]> {
    const code = `const db = new (require('libsql'))(process.argv[1]);
      console.log(db.prepare('SELECT payload FROM rows ORDER BY rowid').raw().all().join(' '))`;
    return new Promise((resolve) => {
      execFile(process.execPath, ['-e', code, this.at('data/rows.db')], (_, stdout) =>
        resolve(stdout.match(/\S+/g) ?? []),
      );
    });
  }

  copyOf(ending: string): string {
    return path.join(this.backup, readdirSync(this.backup).find((name) => name.endsWith(ending)) ?? 'none');
  }

  /** Changes the list as someone would who knows its checksum. */
  forge(change: (manifest: Manifest) => void): void {
    const manifest = readManifest(this.backup);
    change(manifest);
    writeFileSync(path.join(this.backup, MANIFEST), manifestText(manifest));
  }
}

/** Each file below the folder with its checksum, and each link with its target. */
export function contentsOf(folder: string, below = ''): Record<string, string> {
  const entries = readdirSync(path.join(folder, below)).flatMap((inner) => {
    const name = path.join(below, inner);
    const file = path.join(folder, name);
    const stats = lstatSync(file);
    if (stats.isDirectory()) return Object.entries(contentsOf(folder, name));
    return [[name, stats.isFile() ? hash('sha256', readFileSync(file)) : `-> ${readlinkSync(file)}`]];
  });
  return Object.fromEntries(entries);
}
