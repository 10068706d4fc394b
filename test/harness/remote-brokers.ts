// A real RabbitMQ, nats-server, ActiveMQ or NanoMQ with MQTT on a free loopback port, as remotes for bridges.
// Everything they write is in a temporary folder. Tests that need them are skipped if they are not installed.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tempFolder } from './folders.ts';
import { programPath } from './mosquitto.ts';
import { freePort } from './port.ts';

/** Debian's command in /usr/sbin is a wrapper that switches to the service's user and folders. */
const RABBITMQ = '/usr/lib/rabbitmq/bin/rabbitmq-server';
const ACTIVEMQ = '/usr/share/activemq/lib';
/** Debian's ActiveMQ needs these for MQTT. They are in the package libmqtt-client-java and its dependencies. */
const MQTT_JARS = ['mqtt-client', 'hawtdispatch', 'hawtdispatch-transport'].map(
  (name) => `/usr/share/java/${name}.jar`,
);

/** Below the time limit of a test, after which nobody would stop the server. */
const START_MS = 160_000;

export const hasRabbitmq = (): boolean => existsSync(RABBITMQ);
export const hasActivemq = (): boolean => existsSync(ACTIVEMQ) && existsSync(MQTT_JARS[0]);
export const hasNanomq = (): boolean => programPath('nanomq') !== null;
export const hasNats = (): boolean => programPath('nats-server') !== null;

export interface RemoteBroker {
  readonly port: number;
  stop(): Promise<void>;
}

/** Processes that end together, with their folder. */
class Servers {
  readonly folder = tempFolder();
  private readonly children: ChildProcess[] = [];
  private readonly startMs: number;

  constructor(startMs = START_MS) {
    this.startMs = startMs;
  }

  /** Resolves when the output matches `ready`; if the program ends or hangs before that, stops all and rejects. */
  async run(command: string, args: readonly string[], ready: RegExp, env: NodeJS.ProcessEnv = {}): Promise<void> {
    const child = spawn(command, args, {
      cwd: this.folder,
      env: { ...process.env, HOME: this.folder, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    this.children.push(child);
    let text = '';
    let timer: NodeJS.Timeout | undefined;
    await new Promise<void>((resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`${command} has not started in time: ${text}`)), this.startMs);
      for (const stream of [child.stdout, child.stderr]) {
        stream.on('data', (chunk: Buffer) => {
          text = (text + chunk.toString()).slice(-20_000);
          if (ready.test(text)) resolve();
        });
      }
      child.once('error', reject);
      child.once('exit', (code) => reject(new Error(`${command} exited ${code}: ${text}`)));
    })
      .finally(() => clearTimeout(timer))
      .catch(async (error: unknown) => {
        await this.stop();
        throw error;
      });
  }

  async stop(): Promise<void> {
    for (const child of this.children.splice(0).reverse()) {
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) continue;
      const gone = once(child, 'exit');
      // RabbitMQ's start script passes this signal on, and waits for the server.
      child.kill('SIGTERM');
      await gone;
    }
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

export async function startNats(): Promise<RemoteBroker> {
  const servers = new Servers();
  const port = await freePort();
  const conf = `server_name: test\nlisten: "127.0.0.1:-1"\njetstream { store_dir: "store" }\nmqtt { listen: "127.0.0.1:${port}" }\n`;
  writeFileSync(join(servers.folder, 'nats.conf'), conf);
  await servers.run(programPath('nats-server') ?? 'nats-server', ['-c', 'nats.conf'], /Server is ready/);
  return { port, stop: () => servers.stop() };
}

export async function startActivemq(): Promise<RemoteBroker> {
  const servers = new Servers();
  const port = await freePort();
  const broker = `broker:(mqtt://127.0.0.1:${port})?useJmx=false&persistent=false`;
  writeFileSync(join(servers.folder, 'log4j.properties'), LOG4J);
  const classes = ['.', `${ACTIVEMQ}/*`, `${ACTIVEMQ}/optional/*`, ...MQTT_JARS].join(':');
  const command = ['org.apache.activemq.console.command.ShellCommand', 'start', broker];
  await servers.run('java', ['-XX:TieredStopAtLevel=1', '-cp', classes, ...command], /Connector mqtt.* started/);
  return { port, stop: () => servers.stop() };
}

const LOG4J = `log4j.rootLogger=INFO, out
log4j.appender.out=org.apache.log4j.ConsoleAppender
log4j.appender.out.layout=org.apache.log4j.SimpleLayout
`;

export async function startNanomq(): Promise<RemoteBroker> {
  const servers = new Servers();
  const port = await freePort();
  const conf = `listeners.tcp { bind = "127.0.0.1:${port}" }\nmqtt { retry_interval = 1s }\nlog { to = [console], level = warn }\n`;
  writeFileSync(join(servers.folder, 'nanomq.conf'), conf);
  await servers.run(
    'stdbuf',
    ['-oL', programPath('nanomq') ?? 'nanomq', 'start', '--conf', 'nanomq.conf'],
    /started successfully/,
  );
  return { port, stop: () => servers.stop() };
}

/** Anonymous clients are the user guest. */
export async function startRabbitmq(startMs = START_MS): Promise<RemoteBroker> {
  const servers = new Servers(startMs);
  const [port, mapper, distribution] = [await freePort(), await freePort(), await freePort()];
  const file = (name: string, text = ''): string => {
    writeFileSync(join(servers.folder, name), text);
    return join(servers.folder, name);
  };
  const conf = `listeners.tcp = none\nmqtt.listeners.tcp.1 = 127.0.0.1:${port}\ndistribution.listener.interface = 127.0.0.1\n`;
  const env = {
    ERL_EPMD_PORT: String(mapper),
    ERL_EPMD_ADDRESS: '127.0.0.1',
    RABBITMQ_NODENAME: 'test@localhost',
    RABBITMQ_DIST_PORT: String(distribution),
    RABBITMQ_CONFIG_FILE: file('rabbitmq.conf', conf),
    RABBITMQ_CONF_ENV_FILE: file('rabbitmq-env.conf'),
    RABBITMQ_ENABLED_PLUGINS_FILE: file('plugins', '[rabbitmq_mqtt].\n'),
    RABBITMQ_MNESIA_BASE: join(servers.folder, 'data'),
    RABBITMQ_LOG_BASE: join(servers.folder, 'log'),
    // One scheduler that does not spin, for a busy machine.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '+S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none',
  };
  // Otherwise Erlang starts a port mapper that stays behind as a daemon.
  await servers.run('epmd', ['-d'], /epmd running/, env);
  await servers.run(RABBITMQ, [], /completed with \d+ plugins/, env);
  return { port, stop: () => servers.stop() };
}
