// `tidegate sub`: subscribes and prints messages, with the options of mosquitto_sub(1). Exits with 0 after -C messages
// or on SIGTERM or SIGINT; with 1 if refused, or if -W seconds pass first. Once connected, it reconnects indefinitely.

import type { EventEmitter } from 'node:events';
import { type Command, InvalidArgumentError } from 'commander';
import type { IPublishPacket, MqttClient } from 'mqtt';
import { systemClock, within } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { isTopicFilter, matches } from '../../../core/mqtt/topic.ts';
import type { Context, Io } from '../command.ts';
import { collect, usage } from '../usage.ts';
import { openClient, Unacknowledged } from './client.ts';
import { formatter } from './format.ts';
import { type ClientSettings, clientSettings, type MqttFlags, mqttOptions, whole } from './options.ts';
import { quietly } from './pub.ts';
import { unpacked } from './unpack.ts';

export interface SubFlags extends MqttFlags {
  readonly topic: readonly string[];
  readonly filterOut: readonly string[];
  readonly unsubscribe: readonly string[];
  readonly count?: number;
  readonly format?: string;
  readonly verbose?: boolean;
  readonly unpack?: boolean;
  readonly pretty?: boolean;
  /** commander's form of -N, --no-end: false when it is given. */
  readonly end: boolean;
  readonly timeout?: number;
  readonly exitAfterSub?: boolean;
  /** -R */
  readonly stale: boolean;
  readonly retainedOnly?: boolean;
  readonly removeRetained?: boolean;
  readonly randomFilter: number;
}

export interface SubParts {
  /** `process`, or a stand-in that emits SIGTERM and SIGINT. */
  readonly signals: EventEmitter;
  readonly tty: boolean;
  readonly now: () => number;
}

/** Exit code when -W expires. */
const TIMED_OUT = 1;
/** How long an exit waits for the PUBREL of printed messages. */
const RELEASE_MS = 2000;

function percent(text: string): number {
  const value = Number(text);
  if (!/^\d{1,3}(\.\d+)?$/.test(text) || value <= 0 || value > 100)
    throw new InvalidArgumentError('It must be above 0 and at most 100.');
  return value;
}

function filtersOf(flags: SubFlags, settings: ClientSettings): string[] {
  const filters = [...flags.topic];
  if (settings.urlTopic !== null) filters.push(settings.urlTopic);
  if (filters.length === 0 && flags.unsubscribe.length === 0) throw usage('a topic filter is required: -t FILTER');
  for (const filter of [...filters, ...flags.unsubscribe, ...flags.filterOut]) {
    if (!isTopicFilter(filter)) throw usage(`${filter}: not a topic filter`);
  }
  return filters;
}

/** Prints messages until an exit condition is met, then resolves `done`. */
class Printer {
  readonly done: Promise<void>;
  private finish: () => void = () => {};
  private over = false;
  private seen = 0;
  /** Messages of QoS 0 that were read together share a write, since nothing acknowledges them. */
  private unwritten: Buffer[] = [];
  private readonly flags: SubFlags;
  private readonly client: MqttClient;
  private readonly io: Io;
  private readonly now: () => number;
  private readonly show: (packet: IPublishPacket, timeMs: number) => Buffer;

  constructor(flags: SubFlags, client: MqttClient, io: Io, now: () => number, show: Printer['show']) {
    this.flags = flags;
    this.client = client;
    this.io = io;
    this.now = now;
    this.show = show;
    this.done = new Promise((resolve) => {
      this.finish = resolve;
    });
  }

  /** Returns false once an exit condition is met: the message must stay unacknowledged, for the next run. */
  take(packet: IPublishPacket): boolean {
    if (this.flags.retainedOnly === true && !packet.retain) this.end();
    if (this.over) return false;
    if (packet.retain && !this.flags.stale) return true;
    // A batch is acknowledged as a whole, so all its messages are printed, even beyond -C.
    const packets = this.flags.unpack === true ? unpacked(packet, (text) => this.warn(text)) : [packet];
    for (const one of packets) this.print(one, one === packet);
    if (packet.qos > 0 || this.flags.removeRetained === true) this.flush();
    return true;
  }

  private flush(): void {
    if (this.unwritten.length > 0) this.io.stdout.write(Buffer.concat(this.unwritten));
    this.unwritten = [];
  }

  private warn(text: string): void {
    if (this.flags.quiet !== true) this.io.stderr.write(`tidegate: ${text}\n`);
  }

  /** @param own the broker has sent it as a message of its own, not in a batch */
  private print(packet: IPublishPacket, own: boolean): void {
    const { flags } = this;
    if (flags.filterOut.some((filter) => matches(filter, packet.topic))) return;
    if (flags.removeRetained === true && own && packet.retain)
      this.client.publish(packet.topic, '', { retain: true, qos: 1 });
    if (flags.randomFilter < 100 && Math.random() * 100 >= flags.randomFilter) return;
    try {
      if (this.unwritten.push(this.show(packet, this.now())) === 1) setImmediate(() => this.flush());
    } catch (error) {
      this.warn(errorText(error));
      return;
    }
    this.seen++;
    if (flags.count !== undefined && this.seen >= flags.count) this.end();
  }

  end(): void {
    this.over = true;
    this.flush();
    // The message is acknowledged after this returns, so defer the close.
    setImmediate(this.finish);
  }
}

/**
 * Prints each message before acknowledging it. The mqtt package would send PUBREC at once and hand over at PUBREL, so
 * QoS 2 messages that arrive before an exit would be acknowledged and never printed. Returns a function that stops the
 * printing, and resolves once the exchanges of all printed messages are complete.
 */
function printBeforeAcknowledging(client: MqttClient, printer: Printer): () => Promise<void> {
  /** Packet Identifiers between PUBREC and PUBREL: the broker may send these again. */
  const printed = new Set<number | undefined>();
  let completed = (): void => {};
  client.options.customHandleAcks = (_topic, _payload, packet, acknowledge) => {
    const { qos, messageId } = packet;
    if (qos === 2 && !printed.has(messageId) && !printer.take(packet)) return acknowledge(new Unacknowledged());
    if (qos === 2) printed.add(messageId);
    acknowledge(0);
  };
  client.handleMessage = (packet, done) => {
    if (packet.qos === 2) printed.delete(packet.messageId);
    done(packet.qos === 2 || printer.take(packet) ? undefined : new Unacknowledged());
    if (printed.size === 0) completed();
  };
  client.on('packetreceive', (packet) => {
    if (packet.cmd === 'connack' && !packet.sessionPresent) printed.clear();
  });
  return async () => {
    printer.end();
    if (printed.size > 0) await within(systemClock, RELEASE_MS, new Promise<void>((resolve) => (completed = resolve)));
  };
}

async function subscribe(
  client: MqttClient,
  filters: readonly string[],
  flags: SubFlags,
  settings: ClientSettings,
): Promise<void> {
  const unsubscribed = [...flags.unsubscribe];
  const ofUnsubscribe = settings.properties.get('unsubscribe');
  if (unsubscribed.length > 0)
    await client.unsubscribeAsync(unsubscribed, ofUnsubscribe === undefined ? {} : { properties: ofUnsubscribe });
  if (filters.length === 0) return;
  const rh = flags.stale || settings.protocol < 5 ? 0 : 2;
  let granted: { topic: string; qos: number }[];
  try {
    granted = await client.subscribeAsync([...filters], {
      qos: flags.qos,
      rh,
      properties: settings.properties.get('subscribe'),
    });
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `not subscribed: ${errorText(error)}`, error);
  }
  for (const { topic, qos: code } of granted) {
    if (code > 2)
      throw new GatewayError('CLI-FAILED', `not subscribed to ${topic}: reason code 0x${code.toString(16)}`);
  }
}

/** Resolves at the first signal. */
function untilSignal(signals: EventEmitter): { fired: Promise<number>; off: () => void } {
  let fire = (): void => {};
  const fired = new Promise<number>((resolve) => {
    fire = () => resolve(0);
  });
  signals.once('SIGTERM', fire).once('SIGINT', fire);
  return { fired, off: () => signals.off('SIGTERM', fire).off('SIGINT', fire) };
}

/** Subscribes and prints. Throws CLI-USAGE and CLI-FAILED. */
export async function sub(flags: SubFlags, io: Io, parts: SubParts): Promise<number> {
  const settings = clientSettings(flags, 'tidegate-sub');
  const filters = filtersOf(flags, settings);
  // Report an invalid format before connecting.
  const { format = null, verbose = false, pretty = false } = flags;
  const show = formatter({ format, verbose, pretty, noEnd: !flags.end, tty: parts.tty });
  const signal = untilSignal(parts.signals);
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<number>((resolve) => {
    if (flags.timeout !== undefined) timer = setTimeout(() => resolve(TIMED_OUT), flags.timeout * 1000);
  });
  const interrupted = Promise.race([signal.fired, late]);
  const report = (code: number): number => {
    if (code === TIMED_OUT && !settings.quiet) io.stderr.write('tidegate: timed out\n');
    return code;
  };
  let cut = (): void => {};
  try {
    let finished: Promise<unknown> = Promise.resolve();
    let finish = async (): Promise<void> => {};
    const prepare = (client: MqttClient): void => {
      const printer = new Printer(flags, client, io, parts.now, show);
      finish = printBeforeAcknowledging(client, printer);
      cut = () => client.end(true);
      if (flags.exitAfterSub !== true) finished = printer.done;
    };
    const opened = await Promise.race([openClient(settings, true, io, prepare), interrupted]);
    if (typeof opened === 'number') return report(opened);
    const { client, lost, close } = opened;
    const again = (error: unknown): void => void io.stderr.write(`tidegate: ${errorText(error)}\n`);
    client.on('connect', () => subscribe(client, filters, flags, settings).catch(again));
    const early = await Promise.race([subscribe(client, filters, flags, settings), interrupted, lost]);
    // close() would wait for the SUBACK.
    if (typeof early === 'number') return report(early);
    const code = report(await Promise.race([finished.then(() => 0), interrupted, lost]));
    await finish();
    await close();
    return code;
  } finally {
    cut();
    clearTimeout(timer);
    signal.off();
  }
}

export function registerSub(program: Command, context: Context): void {
  mqttOptions(program.command('sub'))
    .description('subscribe and print messages (options of mosquitto_sub)')
    .option('-t, --topic <filter>', 'topic filter; may be repeated', collect, [])
    .option('-T, --filter-out <filter>', 'do not print messages on these topics; may be repeated', collect, [])
    .option('-U, --unsubscribe <filter>', 'unsubscribe first; may be repeated', collect, [])
    .option('-C, --count <messages>', 'exit after this many messages', whole(1, 4_294_967_295))
    .option('-W, --timeout <seconds>', 'exit after this many seconds', whole(1, 2_000_000))
    .option('-v, --verbose', 'print the topic before the payload')
    .option(
      '-F, --format <format>',
      'output format: %t topic, %p payload, %x hex, %q %r %m %l, %j JSON, %I time, %P user properties ...',
    )
    .option('--unpack', "print the messages of a bridge's batch in its place")
    .option('--pretty', 'JSON on several lines')
    .option('-N, --no-end', 'do not print a newline after each message')
    .option('-E, --exit-after-sub', 'exit when the subscriptions are acknowledged')
    .option('-R, --no-stale', 'do not print retained messages')
    .option('--retained-only', 'print retained messages only, exit at the first live message')
    .option('--remove-retained', 'clear each retained message received')
    .option('--random-filter <percent>', 'print only this percentage of the messages', percent, 100)
    .action(async (flags: SubFlags) => {
      const parts: SubParts = { signals: process, tty: process.stdout.isTTY === true, now: Date.now };
      context.exit(await quietly(flags, sub(flags, context.io, parts)));
    });
}
