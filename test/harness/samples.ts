// Runs the programs of etc/examples as they are, but for their addresses: Python with pynng, C with libnng, and
// TypeScript on `dist/nng.js`. What a test has started ends with that test.
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { transformSync } from 'esbuild';
import mqtt, { type MqttClient } from 'mqtt';
import { onTestFinished } from 'vitest';
import { tempFolder } from './folders.ts';
import { type TestGateway, testGateway } from './gateway.ts';
import { nngOptions, ON_NEWER_NNG } from './libnng.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const OWN_PYTHON = path.join(ROOT, '.python/bin/python');
const FINDS_MODULES = `import importlib.util as u, sys; sys.exit(not all(map(u.find_spec, ["pynng", "numpy", "paho"])))`;

/** A Python that has the libraries of the samples, such as the one of `make peers`. */
export const PYTHON = [OWN_PYTHON, 'python3'].find((python) => spawnSync(python, ['-c', FINDS_MODULES]).status === 0);

export function hasNanomsg(): boolean {
  try {
    createRequire(import.meta.url).resolve('nanomsg');
    return true;
  } catch {
    return false;
  }
}

/** By file extension: what its samples need, and whether this machine lacks it. */
export const LANGUAGES = [
  { extension: 'py', needs: 'needs pynng, numpy and paho-mqtt', missing: PYTHON === undefined },
  {
    extension: 'c',
    needs: 'needs libnng and a compiler',
    missing: !existsSync('/usr/include/nng/nng.h') || spawnSync('gcc', ['--version']).status !== 0,
  },
  { extension: 'mts', needs: 'with tidegate/nng', missing: false },
] as const;

export const sampleText = (name: string): string => readFileSync(path.join(ROOT, 'etc/examples', name), 'utf8');

/** What a faulty device may send in place of a number. */
export const BAD_PAYLOADS = [
  '',
  ' ',
  'warm',
  '21,5',
  '4\u00002',
  'nan',
  'Infinity',
  '1e999',
  '#:{"',
  'x'.repeat(100_000),
]
  .map((text) => Buffer.from(text))
  .concat([Buffer.of(0xff, 0xfe, 0)]);
/** Equal values, more than the default queue of an NNG socket holds. */
export const burstOf = <T>(value: T): T[] => new Array(500).fill(value);

/** To be run in the checkout, where the package's name leads to its build. */
export function typeScriptCommand(source: string): string[] {
  return [process.execPath, '--input-type=module', '-e', transformSync(source, { loader: 'ts' }).code];
}

export interface SampleProcess {
  readonly child: ChildProcess;
  /** Its standard output so far. */
  readonly lines: string[];
  /** Resolves with the exit code. */
  readonly ended: Promise<number | null>;
}

export class SampleSite {
  readonly gateway: TestGateway;
  readonly client: MqttClient;
  /** Takes the place of /tmp in addresses. */
  readonly folder: string;

  /** Starts a gateway with this configuration, less its console, and connects a client. */
  static async start(conf: string): Promise<SampleSite> {
    const folder = tempFolder();
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const here = conf.replaceAll('ipc:///tmp', `ipc://${folder}`).replace(':1883', ':0');
    const gateway = await testGateway(here.replace(/^http_server.*$/m, '').replace('"data/', `"${folder}/`));
    onTestFinished(() => gateway.stop());
    const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
    onTestFinished(() => client.endAsync(true));
    return new SampleSite(gateway, client, folder);
  }

  private constructor(gateway: TestGateway, client: MqttClient, folder: string) {
    this.gateway = gateway;
    this.client = client;
    this.folder = folder;
  }

  /** The messages on `filter` from now on; the list grows. */
  async watch(filter: string): Promise<{ topic: string; text: string }[]> {
    const seen: { topic: string; text: string }[] = [];
    const watcher = await mqtt.connectAsync(`mqtt://127.0.0.1:${this.gateway.port}`);
    onTestFinished(() => watcher.endAsync(true));
    watcher.on('message', (topic, payload) => seen.push({ topic, text: String(payload) }));
    await watcher.subscribeAsync(filter, { qos: 1 });
    return seen;
  }

  /** Publishes all of them at once, at QoS 1. */
  async burst(topic: string, payloads: readonly (Buffer | string)[]): Promise<void> {
    await Promise.all(payloads.map((payload) => this.client.publishAsync(topic, payload, { qos: 1 })));
  }

  /** @param name its path in etc/examples */
  run(name: string, ...args: string[]): SampleProcess {
    return this.runText(path.extname(name), sampleText(name), args);
  }

  runText(extension: string, text: string, args: readonly string[] = []): SampleProcess {
    const source = text.replaceAll('ipc:///tmp', `ipc://${this.folder}`).replace('1883', String(this.gateway.port));
    const [program, ...first] = this.command(extension, source);
    // Without the variable, numpy starts a thread for each core.
    const env = { ...process.env, OPENBLAS_NUM_THREADS: '1', ...(program === OWN_PYTHON && ON_NEWER_NNG) };
    const child = spawn(program, [...first, ...args], { cwd: ROOT, env, stdio: ['ignore', 'pipe', 'inherit'] });
    const lines: string[] = [];
    createInterface(child.stdout).on('line', (line) => lines.push(line));
    onTestFinished(() => void child.kill('SIGKILL'));
    return { child, lines, ended: new Promise((resolve) => child.once('close', resolve)) };
  }

  private command(extension: string, source: string): string[] {
    if (extension === '.py') return [PYTHON ?? 'python3', '-c', source];
    if (extension !== '.c') return typeScriptCommand(source);
    const program = path.join(mkdtempSync(`${this.folder}/`), 'sample');
    const words = ['-Wall', '-Werror', ...nngOptions(), '-o', program, '-x', 'c', '-', '-lnng'];
    execFileSync('gcc', words, { input: source });
    return [program];
  }
}
