// The results that rules have made and not yet sent, as rows of the store: the summaries of closed windows, and the
// messages that a throttle holds.
//
// Invariants:
//   1. A posted result leaves only after its row is committed, so a crash cannot change what it says.
//   2. A row is deleted in the commit that queues its result. A crash can neither lose the result nor queue it twice.
//      It can only repeat one that has left at QoS 0 or 1 in the moment before that commit.
//   3. A row says where its result goes, so the next start sends it even if the rule has changed or is gone.
//
//   key    a number, ascending in the order of the results
//   value  a JSON object with the members of Row

import type { Timer } from '../../core/base/clock.ts';
import type { Flushable } from '../../core/base/flow/turn.ts';
import type { ClaimedTable } from '../../core/broker/broker.ts';
import { type ArrivalTime, packTime, unpackTime } from '../../core/mqtt/arrival-time.ts';
import { UNSENT_TABLE } from '../../core/mqtt/client-id.ts';
import { packProperties, unpackProperties } from '../../core/mqtt/codec/property.ts';
import { Hold, type Publication } from '../../core/mqtt/message.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import { isTopicName } from '../../core/mqtt/topic.ts';
import { type CountParts, RuleCounts } from './counts.ts';
import { NOBODY, type OutputParts, type ResultContent, type ResultSource, RuleOutput } from './output.ts';
import type { RuleOutlet, RuleStore } from './rules.ts';

const TABLE = `${UNSENT_TABLE}results`;
/**
 * The store sorts keys as text. Numbers of equal length keep their order there, so the rows of devices that report one
 * after the other share their pages, and a commit writes fewer.
 */
export const FIRST_ROW_KEY = 100_000;
/** Results that leave in one go. They take a few milliseconds, and then other work has its turn. */
export const BATCH_RESULTS = 500;
/** A long outbox sends this share of itself in one go, so that it keeps up with any source. */
const BATCH_SHARE = 1 / 16;

export interface ResultOutboxParts extends OutputParts, CountParts {
  readonly store: RuleStore;
}

export interface UnsentResult {
  readonly output: RuleOutput;
  readonly content: ResultContent;
  /** The rules that have made it. */
  readonly passed: readonly string[];
  readonly qos: Qos;
  /** As in RuleOutput.sendLater(). */
  readonly isOwed: boolean;
  /** As in ResultSource. */
  readonly arrived?: ArrivalTime | null;
}

interface Row extends RuleOutlet, Pick<UnsentResult, 'passed' | 'qos' | 'isOwed'> {
  readonly topic: string;
  /** Both in Base64. */
  readonly payload: string;
  readonly properties?: string;
  readonly time?: string;
}

class ResultRow {
  readonly key: number;
  readonly result: UnsentResult;

  constructor(key: number, result: UnsentResult) {
    this.key = key;
    this.result = result;
  }

  toString(): string {
    const { output, content, passed, qos, isOwed, arrived } = this.result;
    const { name, to, toNng, toWebhook, toTable, retain } = output.options;
    const { topic } = content;
    const payload = Buffer.from(content.payload).toString('base64');
    const properties = content.properties === null ? undefined : packProperties(content.properties).toString('base64');
    const row: Row = {
      name,
      to,
      toNng,
      toWebhook,
      toTable,
      retain,
      passed,
      qos,
      isOwed,
      topic,
      payload,
      properties,
      time: arrived ? packTime(arrived) : undefined,
    };
    return JSON.stringify(row);
  }
}

export class ResultOutbox implements Flushable {
  dirty = false;
  /** Results from before the start have yet to leave. */
  hasRestored = false;
  private readonly parts: ResultOutboxParts;
  private readonly table: ClaimedTable;
  private state: 'paused' | 'idle' | 'sending' = 'paused';
  private readonly queue: ResultRow[] = [];
  /** How many at the head of the queue are committed. */
  private committed = 0;
  private timer: Timer | null = null;
  /** The rows of throttles whose messages leave in this turn. */
  private readonly released = new Map<number, RuleOutput>();
  /** Keys of damaged rows. A start that fails must leave the store as it was, so resume() deletes them. */
  private readonly unreadable: string[] = [];
  private rowCount = 0;
  private nextKey = 0;

  constructor(parts: ResultOutboxParts) {
    this.parts = parts;
    const rows = [...(parts.store.tables.all.get(TABLE) ?? [])].sort(([a], [b]) => Number(a) - Number(b));
    this.table = parts.store.tables.claim(TABLE);
    this.restore(rows);
  }

  get length(): number {
    return this.queue.length;
  }

  /** Sends the results from before the start, and from now on those that are posted. */
  resume(): void {
    if (this.state !== 'paused') return;
    for (const key of this.unreadable.splice(0)) this.table.delete(key);
    this.state = 'sending';
    this.send(this.committed);
    this.hasRestored = false;
    this.next();
  }

  /** Without a store, sends what it has, since nothing else would. */
  pause(): void {
    if (this.state !== 'paused' && !this.parts.store.journal.durable) this.send(this.queue.length);
    this.timer?.cancel();
    this.state = 'paused';
  }

  /** Stores a result, and sends it once that is committed. The caller's next change of a row joins that commit. */
  post(result: UnsentResult): void {
    const row = new ResultRow(this.newRow(), result);
    this.table.put(String(row.key), row);
    this.queue.push(row);
    result.output.counts.held.value++;
    if (this.state === 'idle') this.next();
  }

  /** The key for keep(), which is in use until release(). Keys start again when none is, so that they stay short. */
  newRow(): number {
    if (this.rowCount++ === 0) this.nextKey = FIRST_ROW_KEY;
    return this.nextKey++;
  }

  /** Stores a message that its rule will send itself. The acknowledgement of `input` waits for that. */
  keep(key: number, output: RuleOutput, content: ResultContent, source: ResultSource, input: Publication | null): void {
    const result = {
      output,
      content,
      passed: source.chain.names,
      qos: source.qos,
      isOwed: true,
      arrived: source.arrived,
    };
    this.table.put(String(key), new ResultRow(key, result), input !== null);
    if (input !== null) input.stored = true;
  }

  /** Call when the message of keep() has been given to `output`. */
  release(key: number, output: RuleOutput): void {
    this.released.set(key, output);
    this.parts.turn.touch(this);
  }

  /** Deletes the released rows, each after its message has been queued. */
  flush(): void {
    for (const [key, output] of this.released) {
      output.flush();
      this.released.delete(key);
      this.delete(key);
    }
  }

  private next(): void {
    if (this.state === 'paused') return;
    this.state = this.queue.length === 0 ? 'idle' : 'sending';
    if (this.state === 'sending') this.timer = this.parts.clock.after(0, () => this.step());
  }

  /** Sends a batch, or waits for the commit of what has been posted. */
  private step(): void {
    const { length } = this.queue;
    if (this.committed > 0) {
      this.send(Math.min(this.committed, Math.max(BATCH_RESULTS, Math.floor(length * BATCH_SHARE))));
      this.next();
      return;
    }
    const then = (): void => {
      this.committed = Math.min(length, this.queue.length);
      this.next();
    };
    // While the disk fails, results pass through memory as other messages do.
    this.parts.store.journal.whenDurable(then, length < BATCH_RESULTS, true);
  }

  private send(count: number): void {
    if (count === 0) return;
    const { turn, store } = this.parts;
    this.committed = Math.max(0, this.committed - count);
    turn.enter();
    for (const { key, result } of this.queue.splice(0, count)) {
      store.journal.gather(true);
      this.publish(result);
      this.delete(key);
      store.journal.join();
    }
    store.journal.barrierAll(new Hold());
    turn.leave();
  }

  private publish({ output, content, passed, qos, isOwed, arrived }: UnsentResult): void {
    const chain = this.parts.chains.extend(passed.slice(0, -1), output.options.name);
    output.counts.held.value--;
    if (chain === null) {
      output.counts.drop('loop', content.topic, NOBODY);
      return;
    }
    output.sendLater(content, { chain, qos, provenance: null, arrived }, isOwed);
    output.flush();
  }

  private delete(key: number): void {
    this.rowCount--;
    this.table.delete(String(key));
  }

  private restore(rows: readonly (readonly [string, string])[]): void {
    const outputs = new Map<string, RuleOutput>();
    for (const [key, text] of rows) {
      try {
        this.queue.push(new ResultRow(Number(key), this.resultOf(JSON.parse(text), outputs)));
        this.nextKey = Number(key) + 1;
      } catch {
        this.unreadable.push(key);
      }
    }
    if (this.unreadable.length > 0) this.parts.warn('error', 'RULE-STATE', { results: this.unreadable.length });
    this.rowCount = this.committed = this.queue.length;
    this.hasRestored = this.queue.length > 0;
  }

  /** Throws if the row is damaged. */
  private resultOf(row: Row, outputs: Map<string, RuleOutput>): UnsentResult {
    const { passed, qos, isOwed, topic, payload, properties: packed, time, ...outlet } = row;
    if (!isTopicName(topic) || ![0, 1, 2].includes(qos) || !passed.includes(outlet.name)) throw new RangeError('row');
    const properties = packed === undefined ? null : unpackProperties(Buffer.from(packed, 'base64'));
    const content = { state: topic, topic, payload: Buffer.from(payload, 'base64'), properties };
    const id = JSON.stringify(outlet);
    const output = outputs.get(id) ?? new RuleOutput(outlet, this.parts, new RuleCounts(outlet, this.parts), null);
    outputs.set(id, output);
    output.counts.matched.value++;
    output.counts.held.value++;
    return { output, content, passed, qos, isOwed, arrived: time === undefined ? null : unpackTime(time) };
  }
}
