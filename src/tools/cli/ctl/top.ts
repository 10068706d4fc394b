// `tidegate ctl top`: live counters from the gateway's event stream. On a terminal it redraws every two seconds;
// otherwise it prints one line (or JSON document) per sample.

import type { StatsJson } from '../../admin/event-feed.ts';
import type { Io } from '../command.ts';
import type { CtlClient } from './client.ts';
import { sentEvents } from './event-stream.ts';
import { durationText, facts, printableLines, sizeText } from './table.ts';
import { busiest } from './topics.ts';

export interface TopOptions {
  readonly json: boolean;
  readonly tty: boolean;
  /** Samples shown, 0 = until interrupted. */
  readonly count: number;
  /** Topics shown on a terminal. */
  readonly topics: number;
}

type Counter = 'received' | 'sent' | 'dropped';

/** Change of a counter per second between two samples. */
function rate(before: StatsJson | null, now: StatsJson, key: Counter): number {
  if (before === null || now.time <= before.time) return 0;
  return Math.max(0, (now[key] - before[key]) / ((now.time - before.time) / 1000));
}

function screen(address: string, before: StatsJson | null, now: StatsJson): string {
  const each = (key: Counter): string => `${Math.round(rate(before, now, key))}/s, ${now[key]} in all`;
  return facts([
    ['gateway', `${address}, up ${durationText(now.uptime_ms / 1000)}`],
    ['clients', now.clients],
    ['sessions', now.sessions],
    ['subscriptions', now.subscriptions],
    ['retained', now.retained],
    ['received', each('received')],
    ['sent', each('sent')],
    ['dropped', each('dropped')],
    ['processor', `${(now.cpu * 100).toFixed(1)} %`],
    ['memory', sizeText(now.memory)],
    ['latency p99', `${(now.latency_p99 * 1000).toFixed(2)} ms`],
    ['event loop p99', `${(now.lag_p99 * 1000).toFixed(1)} ms`],
  ]);
}

function lineOf(before: StatsJson | null, now: StatsJson): string {
  const per = (key: Counter): string => `${key} ${Math.round(rate(before, now, key))}/s`;
  const { clients, subscriptions } = now;
  const use = `processor ${(now.cpu * 100).toFixed(1)} %  memory ${sizeText(now.memory)}`;
  return (
    `clients ${clients}  subscriptions ${subscriptions}  ` +
    `${per('received')}  ${per('sent')}  ${per('dropped')}  ${use}\n`
  );
}

/** Shows samples until `count` or the end of the stream. Throws GatewayError CLI-FAILED if it cannot be opened. */
export async function top(client: CtlClient, options: TopOptions, io: Io): Promise<void> {
  let before: StatsJson | null = null;
  let seen = 0;
  for await (const { data: text } of sentEvents(await client.stream('GET /events', { kinds: 'stats' }))) {
    const sample: StatsJson = JSON.parse(text);
    const now = { ...sample, dropped: sample.dropped - (sample.kept ?? 0) };
    if (options.json) io.stdout.write(`${JSON.stringify(sample)}\n`);
    // Cursor home, draw, then clear the rest: avoids flicker.
    else if (options.tty) {
      const drawn = screen(client.address, before, now) + (await busiest(client, options.topics));
      io.stdout.write(`\x1b[H${printableLines(drawn).replaceAll('\n', '\x1b[K\n')}\x1b[J`);
    } else io.stdout.write(printableLines(lineOf(before, now)));
    before = now;
    if (++seen === options.count) return;
  }
}
