// The invariants of the flow of messages, checked on what a script has observed. Knows the configuration's meaning from
// the documentation alone, and uses none of the gateway's policies.
import { matches } from '../../../../src/core/mqtt/topic.ts';
import type { Copy } from './device.ts';
import type { Observed, Sent } from './rig.ts';
import { type FlowSettings, PAYLOAD_LIMIT } from './script.ts';

export interface Breach {
  readonly invariant: 'once' | 'rights' | 'limits' | 'progress' | 'refused' | 'books' | 'log';
  readonly text: string;
}

const CLIENTS = ['v4', 'v5', 'tenant', 'temp', 'will'];

function idOf({ payload }: Copy): number {
  return Number(/\d+/.exec(payload)?.[0]);
}

/** The topic under which subscribers see it. */
function topicOf({ from, topic }: Sent, { rewrite }: FlowSettings): string {
  const rewritten = rewrite && CLIENTS.includes(from) ? topic.replace(/^old\//, 'd/') : topic;
  return from === 'tenant' ? `t/${rewritten}` : rewritten;
}

function mayPublish({ from, revoked }: Sent, topic: string): boolean {
  if (from === 'api') return true;
  return from === 'tenant'
    ? /^t\/(ok|d)\//.test(topic)
    : /^(ok|d|alarm)\//.test(topic) && !(from === 'temp' && revoked);
}

function fitsLimits(payload: string, topic: string, { checked = [], smallPayloads }: FlowSettings): boolean {
  if (smallPayloads && payload.length > PAYLOAD_LIMIT) return false;
  return !payload.startsWith('n/a') || !checked.some((filter) => matches(filter, topic));
}

/** Whether the gateway has taken on the duty to deliver a good message. */
function isOwed({ from, delayed, message, storeFull }: Sent, { settings, storeWasFull }: Observed): boolean {
  // The room for delayed messages may have been taken, or `temp` may have lost its rights meanwhile [exception 5].
  if (delayed && (settings.delayed === 1 || from === 'temp' || storeWasFull)) return false;
  if (from === 'will') return true;
  if (from === 'api' || from === 'nng') return !storeFull || message.qos === 0;
  if (from === 'v5' && settings.quota && message.qos === 0) return false; // [exception 2]
  return message.answer !== undefined && message.answer < 0x80;
}

function* sources(observed: Observed): Generator<Breach> {
  const { settings, received, storeWasFull } = observed;
  let missing = observed.strays;
  for (const [id, sent] of observed.sent.entries()) {
    const { from, message } = sent;
    const topic = topicOf(sent, settings);
    const what = `message ${id} from ${from} on ${message.topic} at QoS ${message.qos}`;
    const copies = (on: string): number => received.live.filter((one) => idOf(one) === id && one.topic === on).length;
    const arrived = copies(topic) > 0;
    const [allowed, fits] = [mayPublish(sent, topic), fitsLimits(message.payload, topic, settings)];
    if (arrived && !allowed) yield { invariant: 'rights', text: `${what} was not allowed, but arrived` };
    if (arrived && !fits) yield { invariant: 'limits', text: `${what} is too large or not JSON, but arrived` };
    if (arrived && (message.answer ?? 0) >= 0x80)
      yield { invariant: 'refused', text: `${what} was refused, but arrived` };
    if (!arrived && allowed && fits && isOwed(sent, observed))
      yield { invariant: 'progress', text: `${what} never came` };
    const answers = from !== 'api' && from !== 'nng' && from !== 'will';
    if (answers && message.qos > 0 && message.answer === undefined)
      yield { invariant: 'progress', text: `${what} was never acknowledged` };
    if (!arrived && from !== 'will' && (!answers || message.answer !== undefined)) missing++;
    if (!settings.rule || !topic.startsWith('d/')) continue;
    const output = topic.replace(/^d/, 'alarm');
    const passes = arrived && fitsLimits(message.payload, output, settings);
    if (copies(output) > 0 && !passes) yield { invariant: 'limits', text: `the rule's output for ${what} arrived` };
    // A full store may drop the output of a message whose publisher cannot be refused [exception 2].
    if (copies(output) === 0 && passes && !(storeWasFull && message.qos === 0))
      yield { invariant: 'progress', text: `the rule's output for ${what} never came` };
    if (copies(output) === 0 && arrived) missing++;
  }
  if (observed.books.dropped < missing)
    yield {
      invariant: 'books',
      text: `${missing} messages were lost, but the total of drops is ${observed.books.dropped}`,
    };
}

/** The filter that limits what each receiver may get; null = nothing. */
const READS: Readonly<Record<string, string | null>> = {
  some: 'ok/#',
  pre: 'ok/#',
  first: 'ok/#',
  nng: 'ok/#',
  remote: 'alarm/#',
  second: null,
};

function* receivers({ settings, received, sent, late }: Observed): Generator<Breach> {
  const live = new Set(received.live.map((copy) => `${copy.topic} ${copy.payload}`));
  for (const [name, copies] of Object.entries(received)) {
    const seen = new Set<string>();
    const reads = READS[name] === undefined ? '#' : READS[name];
    for (const copy of copies) {
      const key = `${name === 'tenant' ? 't/' : ''}${copy.topic} ${copy.payload}`;
      if (seen.has(key) && sent[idOf(copy)].message.qos !== 1)
        yield { invariant: 'once', text: `${name} got "${key}" from ${sent[idOf(copy)].from} again` };
      seen.add(key);
      if (reads === null || !matches(reads, copy.topic) || !live.has(key))
        yield { invariant: 'rights', text: `${name} got "${key}"` };
    }
  }
  for (const copy of late) {
    const { from } = sent[idOf(copy)];
    if (settings.noRetain) yield { invariant: 'limits', text: `a message from ${from} was retained` };
    if (copy.revoked && from === 'temp')
      yield { invariant: 'rights', text: 'a retained message left by a bridge after its publisher had lost the right' };
  }
}

/** QoS 1 may come again after a reconnect. */
function distinct(copies: readonly Copy[]): number {
  return new Set(copies.map(({ topic, payload }) => `${topic} ${payload}`)).size;
}

/** What `live` got tells what each other receiver was offered. */
function* books({ settings, received, dropped, sent, books, nngForwarded }: Observed): Generator<Breach> {
  const offered = (filter: string): number => received.live.filter(({ topic }) => matches(filter, topic)).length;
  const accounts: [string, string, number][] = [
    ['kept', 'client:kept', offered(settings.keptFilter ?? '#')],
    ['some', 'client:some', offered('ok/#')],
    ['tenant', 'client:tenant', offered('t/#')],
  ];
  if (settings.preset) accounts.push(['pre', 'client:pre', offered('ok/#') + offered('d/#')]);
  if (settings.nngOut) accounts.push(['nng', 'nng:out', offered('ok/#')]);
  if (settings.remote) accounts.push(['remote', 'mqtt:up', offered('alarm/#')]);
  for (const [name, party, count] of accounts) {
    const [got, lost] = [distinct(received[name]), dropped.get(party) ?? 0];
    if (got + lost !== count)
      yield {
        invariant: 'books',
        text: `${name} was offered ${count}, got ${got}, and ${lost} are reported as dropped`,
      };
  }
  for (const { receiver, offered: all, delivered, queued, dropped: lost } of books.receivers) {
    if (all !== delivered + queued + lost)
      yield { invariant: 'books', text: `${receiver}: ${all} offered, but ${delivered} + ${queued} + ${lost}` };
  }
  const copies = Object.values(received).reduce((sum, list) => sum + distinct(list), 0);
  if (books.delivered !== copies)
    yield { invariant: 'books', text: `${copies} copies arrived, but the total of deliveries is ${books.delivered}` };
  const fromNng = sent.filter(
    (one, id) =>
      one.from === 'nng' && received.live.some((copy) => idOf(copy) === id && copy.topic === topicOf(one, settings)),
  );
  if (nngForwarded !== fromNng.length)
    yield { invariant: 'books', text: `the NNG bridge reports ${nngForwarded} forwarded; ${fromNng.length} arrived` };
}

export function judgeFlow(observed: Observed): Breach[] {
  const errors = observed.errors.map((text): Breach => ({ invariant: 'log', text }));
  return [...errors, ...receivers(observed), ...sources(observed), ...books(observed)];
}
