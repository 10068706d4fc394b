// `tidegate pub`: publishes messages, with the options of mosquitto_pub(1). Exits with 0 once every message is sent
// and, at QoS 1 and 2, acknowledged; with 1 if the broker refuses one or the connection fails.

import { open, readFile } from 'node:fs/promises';
import type { Readable } from 'node:stream';
import { buffer as readAll } from 'node:stream/consumers';
import { setTimeout as wait } from 'node:timers/promises';
import type { Command } from 'commander';
import type { IClientPublishOptions, MqttClient } from 'mqtt';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { isTopicName } from '../../../core/mqtt/topic.ts';
import type { Context, Io } from '../command.ts';
import { lines } from '../lines.ts';
import { cannotRead, usage } from '../usage.ts';
import { openClient } from './client.ts';
import { type ClientSettings, clientSettings, type MqttFlags, mqttOptions, seconds, whole } from './options.ts';

export interface PubFlags extends MqttFlags {
  readonly topic?: string;
  readonly message?: string;
  readonly file?: string;
  readonly stdinLine?: boolean;
  readonly stdinFile?: boolean;
  readonly nullMessage?: boolean;
  readonly retain?: boolean;
  readonly repeat: number;
  readonly repeatDelay: number;
  readonly maxInflight: number;
}

/** The single payload, in every mode except -l. */
async function payloadOf(flags: PubFlags, io: Io): Promise<Buffer> {
  if (flags.message !== undefined) return Buffer.from(flags.message);
  if (flags.stdinFile === true) return readAll(io.stdin);
  if (flags.file === undefined) return Buffer.alloc(0);
  try {
    return flags.file === '-' ? await readAll(io.stdin) : await readFile(flags.file);
  } catch (error) {
    throw cannotRead(flags.file, error);
  }
}

async function openLines(file: string): Promise<Readable> {
  try {
    return (await open(file)).createReadStream();
  } catch (error) {
    throw cannotRead(file, error);
  }
}

async function* payloads(flags: PubFlags, io: Io): AsyncGenerator<Buffer> {
  if (flags.stdinLine === true) {
    // -l -f FILE takes the lines of a file.
    yield* lines(flags.file === undefined ? io.stdin : await openLines(flags.file));
    return;
  }
  const payload = await payloadOf(flags, io);
  for (let n = 0; n < flags.repeat; n++) {
    if (n > 0 && flags.repeatDelay > 0) await wait(flags.repeatDelay * 1000);
    yield payload;
  }
}

function checked(flags: PubFlags, settings: ClientSettings): string {
  const topic = flags.topic ?? settings.urlTopic;
  if (topic === null) throw usage('a topic is required: -t TOPIC');
  if (!isTopicName(topic)) throw usage(`-t ${topic}: not a topic name`);
  const ways = [
    flags.message !== undefined,
    flags.stdinLine === true,
    flags.stdinFile === true,
    flags.nullMessage === true,
  ];
  if (flags.file !== undefined && flags.stdinLine !== true) ways.push(true);
  if (ways.filter((way) => way).length !== 1)
    throw usage('exactly one payload option is required: -m, -f, -l, -n or -s');
  return topic;
}

/** Keeps up to `limit` messages unacknowledged; remembers the first failure. */
class Sender {
  private readonly client: MqttClient;
  private readonly limit: number;
  private open = 0;
  private failure: Error | null = null;
  private wake: (() => void) | null = null;

  constructor(client: MqttClient, limit: number) {
    this.client = client;
    this.limit = limit;
  }

  /** The broker's Receive Maximum may be lower than the limit [MQTT-3.3.4-7]. */
  private get full(): boolean {
    return this.open >= Math.min(this.limit, this.client.serverProperties?.receiveMaximum ?? this.limit);
  }

  async send(topic: string, payload: Buffer, options: IClientPublishOptions): Promise<void> {
    while (this.full && this.failure === null) await this.change();
    if (this.failure !== null) throw this.failure;
    this.open++;
    this.client.publish(topic, payload, options, (error) => {
      this.open--;
      if (error != null) this.failure ??= new GatewayError('CLI-FAILED', `not published: ${errorText(error)}`, error);
      // After all acknowledgements of this read, so that the messages that they make room for share one write.
      if (this.wake !== null) setImmediate(this.wake);
      this.wake = null;
    });
  }

  async drain(): Promise<void> {
    while (this.open > 0 && this.failure === null) await this.change();
    if (this.failure !== null) throw this.failure;
  }

  private change(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve;
    });
  }
}

/** Runs the command. Throws CLI-USAGE and CLI-FAILED. */
export async function pub(flags: PubFlags, io: Io): Promise<number> {
  const settings = clientSettings(flags, 'tidegate-pub');
  const topic = checked(flags, settings);
  const options: IClientPublishOptions = {
    qos: flags.qos,
    retain: flags.retain === true,
    properties: settings.properties.get('publish'),
  };
  // -l may run for days, so it reconnects and resends unacknowledged messages.
  const { client, lost, close } = await openClient(settings, flags.stdinLine === true, io);
  const sender = new Sender(client, flags.maxInflight);
  const all = async (): Promise<void> => {
    for await (const payload of payloads(flags, io)) await sender.send(topic, payload, options);
    await sender.drain();
  };
  try {
    await Promise.race([all(), lost]);
    await close();
  } finally {
    client.end(true);
  }
  return 0;
}

export function registerPub(program: Command, context: Context): void {
  mqttOptions(program.command('pub'))
    .description('publish messages (options of mosquitto_pub)')
    .option('-t, --topic <topic>', 'topic')
    .option('-m, --message <text>', 'payload')
    .option('-f, --file <file>', 'the contents of a file are the payload')
    .option('-l, --stdin-line', 'each line of standard input is a message; reconnects automatically')
    .option('-s, --stdin-file', 'all of standard input is the payload')
    .option('-n, --null-message', 'an empty payload')
    .option('-r, --retain', 'the message is retained')
    .option('-M, --max-inflight <count>', 'maximum number of unacknowledged messages', whole(1, 65_535), 20)
    .option('--repeat <count>', 'send the message this many times', whole(1, 1_000_000_000), 1)
    .option('--repeat-delay <seconds>', 'wait between repeated messages', seconds, 0)
    .action(async (flags: PubFlags) => {
      context.exit(await quietly(flags, pub(flags, context.io)));
    });
}

/** --quiet: reports failures by exit code only; usage errors are always printed. */
export async function quietly(flags: MqttFlags, work: Promise<number>): Promise<number> {
  try {
    return await work;
  } catch (error) {
    if (flags.quiet === true && error instanceof GatewayError && error.code !== 'CLI-USAGE') return error.exit;
    throw error;
  }
}
