// One broker under measurement: a process on free ports, its start-up time, its memory and processor time. Used by
// run.ts and check.ts for the built gateway, the bare loop and mosquitto. Stops only its own processes.
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { buildSync } from 'esbuild';
import { tempFolder } from '../harness/folders.ts';
import { freePort } from '../harness/port.ts';

const READY_MS = 60_000;

/** Free loopback ports, all different: they are held until the last one is known. */
async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  return ports;
}

function withPorts(conf: string, ports: Readonly<Record<string, number>>): string {
  return Object.entries(ports).reduce((text, [name, port]) => text.replaceAll(`{${name}}`, String(port)), conf);
}

function connects(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = net.connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}

export class Server {
  readonly name: string;
  readonly port: number;
  /** SP ports of the gateway's bridges; 0 for a broker without. */
  readonly outPort: number;
  readonly inPort: number;
  readonly pairOutPort: number;
  readonly pairInPort: number;
  /** Ports of the TLS and WebSocket listeners, if configured. */
  readonly tlsPort: number;
  readonly wsPort: number;
  startMs = 0;
  readonly folder = tempFolder();
  private readonly command: string;
  private readonly args: readonly string[];
  private child: ChildProcess | null = null;

  private constructor(name: string, ports: readonly number[], command: string, args: (folder: string) => string[]) {
    this.name = name;
    [this.port, this.outPort = 0, this.inPort = 0, this.pairOutPort = 0, this.pairInPort = 0] = ports;
    [this.tlsPort = 0, this.wsPort = 0] = ports.slice(5);
    this.command = command;
    this.args = args(this.folder);
  }

  /**
   * `more` is appended to the configuration; {pairOut}, {pairIn}, {tls} and {ws} in it are free ports; `files` are
   * written beside it, {dir} stands for their folder.
   */
  static async gateway(
    root: string,
    nodeArgs: readonly string[],
    more = '',
    files: Readonly<Record<string, string>> = {},
  ): Promise<Server> {
    const ports = await freePorts(7);
    const [port, out, into, pairOut, pairIn, tls, ws] = ports;
    const conf = `listeners.tcp { bind = "127.0.0.1:${port}" }
persistence { enable = false }
auth { allow_anonymous = true }
log { level = warn, to = [console], format = json }
bridges.nng {
  pub.out { enable = true, pub_url = "tcp://127.0.0.1:${out}", mode = listen, send_buffer = 16MB
            forwards = [ { local_topic = "tonng/#", remote_topic = "out", nng_delimiter = ":" } ] }
  sub.in { enable = true, sub_url = "tcp://127.0.0.1:${into}", mode = listen
           subscription = [ { remote_topic = "in", nng_delimiter = ":", local_topic = "fromnng/t", qos = 0 },
                            { remote_topic = "each/", nng_delimiter = ":", local_topic = "", qos = 0 } ] }
}
${withPorts(more, { pairOut, pairIn, tls, ws })}
`;
    return new Server('tidegate', ports, process.execPath, (folder) => {
      writeFileSync(path.join(folder, 'bench.conf'), conf.replaceAll('{dir}', folder));
      for (const [name, text] of Object.entries(files)) writeFileSync(path.join(folder, name), text);
      return [...nodeArgs, path.join(root, 'dist/main.js'), 'start', '-c', path.join(folder, 'bench.conf')];
    });
  }

  /** The lower bound: bare.ts. It is bundled like the gateway, or the TypeScript loader would count as its memory. */
  static async bare(root: string): Promise<Server> {
    const port = await freePort();
    return new Server('bare loop', [port], process.execPath, (folder) => {
      const outfile = path.join(folder, 'bare.mjs');
      const entryPoints = [path.join(root, 'test/bench/bare.ts')];
      buildSync({ entryPoints, outfile, bundle: true, format: 'esm', platform: 'node', external: ['koffi'] });
      // The optional package is looked up from the bundle's folder.
      symlinkSync(path.join(root, 'node_modules'), path.join(folder, 'node_modules'));
      return [outfile, String(port)];
    });
  }

  /** mosquitto at its fastest: no in-flight or queue limits, and Nagle's algorithm off. */
  static async mosquitto(program: string, more = ''): Promise<Server> {
    const [port, tls] = await freePorts(2);
    const conf = `listener ${port} 127.0.0.1
allow_anonymous true
set_tcp_nodelay true
max_inflight_messages 1000
max_queued_messages 0
log_type none
${withPorts(more, { tls })}
`;
    return new Server('mosquitto', [port, 0, 0, 0, 0, tls], program, (folder) => {
      writeFileSync(path.join(folder, 'bench.conf'), conf.replaceAll('{dir}', folder));
      return ['-c', path.join(folder, 'bench.conf')];
    });
  }

  /** NanoMQ with its defaults. `more` is appended to its configuration, and {dir} in it stands for its folder. */
  static async nanomq(program: string, more: string): Promise<Server> {
    const port = await freePort();
    const conf = `listeners.tcp { bind = "127.0.0.1:${port}" }
mqtt { max_packet_size = 8MB }
log { to = [console], level = error }
${more}
`;
    return new Server('NanoMQ', [port], program, (folder) => {
      writeFileSync(path.join(folder, 'bench.conf'), conf.replaceAll('{dir}', folder));
      return ['start', '--conf', path.join(folder, 'bench.conf')];
    });
  }

  /** Any other broker; {port} in the command line becomes its MQTT port. Words are split at spaces. */
  static async command(name: string, line: string): Promise<Server> {
    const port = await freePort();
    return Server.program(name, port, withPorts(line, { port }).trim().split(/ +/));
  }

  /** Any program. With port 0, start() does not wait for it. */
  static program(name: string, port: number, [program, ...args]: readonly string[]): Server {
    return new Server(name, [port], program, () => args);
  }

  async start(): Promise<void> {
    const begin = performance.now();
    // As `make start`, the service and the image set it. 0 is glibc's default.
    const env = this.name === 'tidegate' ? { MALLOC_ARENA_MAX: '1', ...process.env } : process.env;
    const child = spawn(this.command, this.args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
    this.child = child;
    while (this.port !== 0 && !(await connects(this.port))) {
      if (child.exitCode !== null) throw new Error(`${this.name} ended with ${child.exitCode}`);
      if (performance.now() - begin > READY_MS) throw new Error(`${this.name} does not listen`);
      await new Promise((resolve) => setTimeout(resolve, 2));
    }
    this.startMs = performance.now() - begin;
  }

  /** Megabytes of resident memory, now or at its peak; 0 if unavailable. */
  rssMb(field: 'VmRSS' | 'VmHWM' = 'VmRSS'): number {
    const file = `/proc/${this.child?.pid}/status`;
    if (!existsSync(file)) return 0;
    return Number(new RegExp(`${field}:\\s+(\\d+)`).exec(readFileSync(file, 'utf8'))?.[1] ?? 0) / 1024;
  }

  /** CPU seconds so far, all threads; 0 if unavailable. */
  cpuSeconds(): number {
    const file = `/proc/${this.child?.pid}/stat`;
    if (!existsSync(file)) return 0;
    const text = readFileSync(file, 'utf8');
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    // utime and stime are fields 14 and 15 of the whole line, in ticks of 10 ms (proc(5)).
    return (Number(fields[11]) + Number(fields[12])) / 100;
  }

  /** Seconds of processor time of the event loop's thread alone. Linux only. */
  loopSeconds(): number {
    return Number.parseInt(readFileSync(`/proc/${this.child?.pid}/schedstat`, 'utf8'), 10) / 1e9;
  }

  /** Seconds of processor time of the threads that are alive; finer than cpuSeconds(). Linux only. */
  threadSeconds(): number {
    const folder = `/proc/${this.child?.pid}/task`;
    const nsOf = (thread: string): number => Number.parseInt(readFileSync(`${folder}/${thread}/schedstat`, 'utf8'), 10);
    return readdirSync(folder).reduce((sum, thread) => sum + nsOf(thread), 0) / 1e9;
  }

  /** Megabytes written to files and sockets so far. Linux only. */
  writtenMb(): number {
    return Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${this.child?.pid}/io`, 'utf8'))?.[1]) / 2 ** 20;
  }

  /** Bytes that it has sent to the disk so far. Linux only. */
  diskBytes(): number {
    return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${this.child?.pid}/io`, 'utf8'))?.[1]);
  }

  get isRunning(): boolean {
    return this.child !== null && this.child.exitCode === null && this.child.signalCode === null;
  }

  reload(): void {
    this.child?.kill('SIGHUP');
  }

  /** Ends the process at once; start() may follow. */
  async kill(): Promise<void> {
    const gone = new Promise((resolve) => this.child?.once('exit', resolve));
    this.child?.kill('SIGKILL');
    await gone;
  }

  async stop(): Promise<void> {
    const child = this.child;
    if (child !== null && this.isRunning) {
      const gone = new Promise((resolve) => child.once('exit', resolve));
      child.kill('SIGTERM');
      const late = setTimeout(() => child.kill('SIGKILL'), 5000);
      await gone;
      clearTimeout(late);
    }
    rmSync(this.folder, { recursive: true, force: true });
  }
}
