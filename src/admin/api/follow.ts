// REST: the paths of live messages, as server-sent events. Called by routes.ts (GET /api/v4/follow). A stream is
// bounded in time, in messages and in rate, and shows payloads and frames to operators only.
import type { ServerResponse } from 'node:http';
import type { Timer } from '../../base/clock.ts';
import { DROP_REASONS } from '../../base/drops.ts';
import type { MessagePath, PathStep, PathWatch } from '../../broker/admission/admission.ts';
import { isShared, isTopicFilter } from '../../mqtt/topic.ts';
import type { ConsoleOptions } from '../admin.ts';
import { type Answer, fail } from '../http/answer.ts';
import { type ApiRoute, type Call, route } from '../http/route.ts';
import { keyOf, topicFor } from './drops.ts';
import { payloadFields } from './text.ts';

const MAX_STREAMS = 8;
/** Paths per second and stream; the others are counted. */
const MAX_RATE = 100;
const MAX_UNSENT_BYTES = 512 * 1024;
const SECONDS = { usual: 60, most: 600 };
const PATHS = { usual: 1000, most: 10_000 };
const TICK_MS = 1000;
const HEARTBEAT_TICKS = 15;

export interface PathStepJson {
  readonly stage: PathStep['stage'];
  readonly result: PathStep['result'];
  readonly party: string;
  readonly detail: string;
  readonly reason?: string;
  readonly text?: string;
  readonly key?: string;
  readonly frame_base64?: string;
}

/** The data of a `path` event. A drop that is seen on its own has no `qos`, `retain`, `bytes` or payload. */
export interface PathJson {
  readonly time: number;
  readonly source: string;
  readonly topic: string;
  readonly outcome: MessagePath['outcome'];
  readonly qos?: number;
  readonly retain?: boolean;
  readonly bytes?: number;
  /** The first bytes. */
  readonly payload?: string;
  readonly payload_base64?: string;
  readonly steps: readonly PathStepJson[];
  /** Receivers that are not listed. */
  readonly omitted: number;
}

interface Bounds {
  readonly topicFilter: string | null;
  readonly parties: readonly string[] | null;
  readonly seconds: number;
  readonly paths: number;
}

function pathJson(options: ConsoleOptions, call: Call, path: MessagePath): PathJson {
  const { time, source, topic, outcome, message, steps, omitted } = path;
  const reads = call.caller.role !== 'viewer';
  return {
    time,
    source,
    topic: topicFor(call, steps[0]?.reason ?? null, topic),
    outcome,
    ...(message !== null && { qos: message.qos, retain: message.retain, bytes: message.bytes }),
    ...(message !== null && reads && payloadFields(message.start, 'payload')),
    steps: steps.map(({ stage, result, party, detail, reason, frame }) => ({
      stage,
      result,
      party,
      detail,
      ...(reason !== null && { reason, text: DROP_REASONS[reason].text, key: keyOf(options, reason, source, party) }),
      ...(frame !== null && reads && { frame_base64: Buffer.from(frame).toString('base64') }),
    })),
    omitted,
  };
}

class PathStream implements PathWatch {
  readonly topicFilter: string | null;
  readonly parties: readonly string[] | null;
  private readonly options: ConsoleOptions;
  private readonly call: Call;
  private readonly response: ServerResponse;
  private readonly timers: Timer[] = [];
  private unfollow: (() => void) | null = null;
  private left: number;
  private inSecond = 0;
  private skipped = 0;
  private ticks = 0;

  constructor(options: ConsoleOptions, call: Call, response: ServerResponse, bounds: Bounds) {
    this.options = options;
    this.call = call;
    this.response = response;
    this.topicFilter = bounds.topicFilter;
    this.parties = bounds.parties;
    this.left = bounds.paths;
  }

  start(seconds: number): void {
    const { clock, broker } = this.options;
    this.send('open', { seconds, limit: this.left });
    this.timers.push(clock.every(TICK_MS, () => this.tick()));
    this.timers.push(clock.after(seconds * 1000, () => this.end('time')));
    this.unfollow = broker.follow?.(this) ?? null;
  }

  stop(): void {
    for (const timer of this.timers.splice(0)) timer.cancel();
    this.unfollow?.();
    this.unfollow = null;
  }

  hasRoom(): boolean {
    if (this.inSecond < MAX_RATE && this.response.writableLength <= MAX_UNSENT_BYTES) return true;
    this.skipped++;
    return false;
  }

  take(path: MessagePath): void {
    this.inSecond++;
    this.send('path', pathJson(this.options, this.call, path));
    if (--this.left === 0) this.end('limit');
  }

  private end(why: 'time' | 'limit'): void {
    this.stop();
    this.tellSkipped();
    this.send('end', { why });
    this.response.end();
  }

  private tick(): void {
    this.inSecond = 0;
    if (this.response.writableLength > MAX_UNSENT_BYTES) return;
    this.tellSkipped();
    if (++this.ticks % HEARTBEAT_TICKS === 0) this.response.write(':\n\n');
  }

  private tellSkipped(): void {
    if (this.skipped > 0) this.send('skipped', { count: this.skipped });
    this.skipped = 0;
  }

  private send(event: string, value: object): void {
    this.response.write(`event: ${event}\ndata: ${JSON.stringify(value)}\n\n`);
  }
}

function readNumber(call: Call, name: string, { usual, most }: typeof SECONDS): number | Answer {
  const text = call.query.get(name) ?? String(usual);
  const fits = /^[1-9]\d{0,8}$/.test(text) && Number(text) <= most;
  return fits ? Number(text) : fail('query', `${name} must be a whole number from 1 to ${most}`);
}

function readBounds({ bridges }: ConsoleOptions, call: Call): Bounds | Answer {
  const topicFilter = call.query.get('topic') ?? null;
  if (topicFilter !== null && (!isTopicFilter(topicFilter) || isShared(topicFilter)))
    return fail('query', `${topicFilter} is not a topic filter`);
  const client = call.query.get('client');
  const parties = client === undefined ? [] : [`client:${client}`, `api:${client}`];
  const bridge = call.query.get('bridge');
  if (bridge !== undefined) {
    const named = [...bridges.list()].filter(({ kind, name }) => bridge === name || bridge === `${kind}:${name}`);
    if (named.length === 0) return fail('bridge');
    parties.push(...named.map(({ kind, name }) => `${kind}:${name}`));
  }
  const seconds = readNumber(call, 'seconds', SECONDS);
  if (typeof seconds !== 'number') return seconds;
  const paths = readNumber(call, 'limit', PATHS);
  if (typeof paths !== 'number') return paths;
  return { topicFilter, parties: parties.length === 0 ? null : parties, seconds, paths };
}

export function followRoutes(options: ConsoleOptions): ApiRoute[] {
  let open = 0;
  const handle = (call: Call): Answer => {
    const bounds = readBounds(options, call);
    if ('status' in bounds) return bounds;
    if (open >= MAX_STREAMS) return fail('readers');
    return {
      status: 200,
      contentType: 'text/event-stream',
      body: '',
      stream: (response) => {
        const stream = new PathStream(options, call, response, bounds);
        open++;
        response.on('error', () => {});
        response.once('close', () => {
          open--;
          stream.stop();
        });
        stream.start(bounds.seconds);
      },
    };
  };
  return [
    route('GET', '/api/v4/follow', {
      text: 'server-sent paths of live messages: rights, rewriting, checks, rules and each receiver',
      role: 'viewer',
      query: [
        { name: 'topic', text: 'a topic filter', type: 'string' },
        { name: 'client', text: 'a client id, as publisher or receiver', type: 'string' },
        { name: 'bridge', text: 'the name of a bridge, as source or receiver', type: 'string' },
        { name: 'seconds', text: `ends after this time: ${SECONDS.usual}, at most ${SECONDS.most}`, type: 'integer' },
        { name: 'limit', text: `ends after this many: ${PATHS.usual}, at most ${PATHS.most}`, type: 'integer' },
      ],
      produces: 'text/event-stream',
      handle,
    }),
  ];
}
