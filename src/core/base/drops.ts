// The one table of reasons why a message was not delivered, and the one call that reports it: `metrics.drops.report()`.
// Keeps a count for each reason and its latest cases. Memory is bounded, and reporting allocates nothing once a
// reason's list is full. A drop is reported once, by the stage that gives the message up. The exceptions are a
// source that keeps a rejected message, and a retried dead letter: each attempt is reported, and then marked as kept.
import { receiverKindOf } from './receivers.ts';
import { brief } from './text/brief.ts';

/** What an operator reads about a drop. */
export interface DropExplanation {
  readonly text: string;
  /** The configuration key that changes it, or "". One that starts with "." lies below the bridge or rule. */
  readonly key: string;
}

interface ReasonRow extends DropExplanation {
  /** Takes the place of `text` for a sum of drops with different explanations. */
  readonly summary?: string;
  /** The configuration asks for it, so it is not counted as a loss. */
  readonly intended?: true;
}

export const DROP_REASONS = {
  // Admission
  denied: { text: 'The publisher may not publish on this topic', key: 'auth.acl_file' },
  undecided: { text: 'The source of permissions did not answer', key: 'auth.http_auth.timeout' },
  'invalid-topic': { text: 'The topic is not valid, or was not valid after rewriting', key: '' },
  'payload-too-large': { text: 'The payload is larger than the limit', key: 'mqtt.max_payload_size' },
  'packet-too-large': { text: 'The packet is larger than the limit', key: 'mqtt.max_packet_size' },
  malformed: { text: 'The packet or frame is malformed, or breaks the protocol', key: '' },
  'payload-check': { text: 'The payload failed a validation rule', key: 'validation' },
  'bad-batch': { text: 'The batch, or a message in it, is damaged or too large', key: 'topics.unpack_max_size' },
  quota: { text: 'The publisher exceeded its quota', key: 'quotas' },
  'retain-unavailable': { text: 'Retained messages are turned off', key: 'mqtt.retain_available' },
  'retained-full': { text: 'There is no room for another retained message', key: 'mqtt.max_retained_messages' },
  'delayed-full': { text: 'There is no room for another delayed message', key: 'topics.delayed.max_messages' },
  'store-full': { text: 'The store is full or cannot be written', key: 'persistence.max_size' },
  // Queues
  'queue-full': { text: 'The queue was full, so the newest message was dropped', key: 'mqtt.max_mqueue_len' },
  evicted: { text: 'The queue was full, so the oldest message was dropped', key: 'mqtt.max_mqueue_len' },
  'max-age': { text: 'The message waited longer than the queue allows', key: 'mqtt.queue.max_age' },
  expired: { text: 'The Message Expiry Interval had passed', key: '' },
  purged: { text: 'An operator removed the message', key: '', intended: true },
  damaged: { text: 'The stored block with this message was damaged', key: '' },
  'dead-letter': {
    text: 'The receiver refused the message or never answered, so it is a dead letter',
    key: '',
    summary: 'The message could not be delivered, so it is a dead letter',
  },
  'session-ended': { text: 'The session ended with the message still queued', key: '' },
  stopped: { text: 'The receiver was stopped with the message still queued', key: '' },
  // Delivery
  slow: { text: 'The receiver reads too slowly for QoS 0', key: 'mqtt.max_client_write_buffer' },
  away: { text: 'The receiver was offline, and QoS 0 is not queued', key: 'mqtt.queue_qos0' },
  'too-large': { text: 'The packet is larger than the receiver accepts', key: '' },
  forbidden: { text: 'The receiver may not read this topic', key: 'auth.acl_file' },
  'source-denied': {
    text: 'The publisher of the retained message may no longer publish it',
    key: 'auth.check_retain_source',
  },
  hook: { text: 'A hook of a plugin or of the embedding program dropped it', key: 'plugins', intended: true },
  // Bridges
  unmatched: { text: 'No rule of the bridge matches: check the prefix and the delimiter', key: '.subscription' },
  'frame-too-large': { text: 'The frame is larger than the limit', key: '.recv_max_size' },
  'not-allowed': { text: 'The bridge does not allow publishing on this topic', key: '.topics' },
  'no-peer': { text: 'No NNG peer was connected', key: '.spool' },
  overflow: { text: 'An NNG peer reads too slowly', key: '.overflow', summary: 'An NNG peer was too slow, or away' },
  rate: { text: 'The rate limit of the bridge rule was reached', key: '' },
  loop: { text: 'The message had already passed this way', key: '', intended: true },
  conflated: { text: 'A newer message of the topic replaced it while it waited', key: '.conflate', intended: true },
  excluded: { text: 'The bridge excludes this topic', key: '', intended: true },
  'empty-payload': { text: 'The frame has no payload', key: '' },
  'payload-form': { text: 'The payload does not have the form that the rule expects', key: '' },
  'missing-field': { text: 'A field that the topic needs is missing from the payload', key: '' },
  'no-response-topic': { text: 'The request has no Response Topic', key: '' },
  timeout: { text: 'The request was not answered in time', key: '' },
  refused: { text: 'The receiver did not accept the message', key: '' },
  'refused-by-remote': { text: 'The remote side refused the message', key: '' },
  // Rules
  filtered: { text: 'The condition of the rule was not met', key: '.where', intended: true },
  unchanged: { text: 'The value had not changed', key: '.changed', intended: true },
  cleared: { text: 'The message only clears a retained value, so it gives no row', key: '', intended: true },
  refetched: { text: 'A bridge fetched the retained value again, so it gives no row', key: '', intended: true },
  throttled: { text: 'A newer message replaced it within the interval', key: '.throttle', intended: true },
  'no-number': { text: 'The value is not a number, so a window skips it', key: '.value', intended: true },
  late: { text: 'The window of the reading had closed', key: '.wait' },
  'series-full': { text: 'The rule has no room for the window of another topic or item', key: '.from' },
  error: { text: 'An expression of the rule failed', key: '' },
  'not-json': { text: 'The rule needs a JSON payload', key: '.payload' },
  'no-bridge': { text: 'The bridge that the rule sends to does not exist', key: '.to_nng' },
  'no-webhook': { text: 'The rule sends to the webhook, but none is configured', key: 'webhook' },
  'no-table': { text: 'The table that the rule writes to does not exist', key: '.to_table' },
} as const satisfies Record<string, ReasonRow>;

export type DropCause = keyof typeof DROP_REASONS;

/** Explanations that fit some drops better than the row of their reason does. */
export const DROP_DETAILS = {
  disk: { text: 'The disk of the store is full or cannot be written', key: 'persistence.path' },
  absentPeer: { text: 'No NNG peer was connected, and the backlog in memory was full', key: '.send_buffer' },
  unreadable: { text: 'The rule could not read the message, so it is a dead letter', key: '' },
  expiryLimit: { text: DROP_REASONS['session-ended'].text, key: 'mqtt.max_session_expiry' },
} as const satisfies Record<string, DropExplanation>;

/** Where a message came from: its Origin (mqtt/message.ts), or a party's name as for receivers; "" = unknown. */
export type DropSource =
  | string
  | {
      readonly kind: 'client' | 'bridge' | 'api' | 'server';
      readonly clientId: string;
      readonly bridge: string | null;
    };

/** Consecutive drops with the same reason, detail, topic, source and receiver. */
export interface Drop {
  /** Wall-clock milliseconds of the last of them. */
  readonly time: number;
  readonly reason: DropCause;
  readonly topic: string;
  readonly source: string;
  readonly receiver: string;
  readonly count: number;
  /** How many of `count` were only attempts: their source has kept the message, or their dead letter was retried. */
  readonly kept: number;
  /** Absent if the row of its reason explains it. */
  readonly detail?: DropExplanation;
}

/** A topic of which a bridge has dropped messages lately. */
export interface DroppedTopic {
  readonly topic: string;
  /** Of its latest drop. */
  readonly reason: DropCause;
  /** Since it entered the list. */
  readonly count: number;
}

/** Topics listed for each bridge, and for how long after their latest drop. */
const TOPICS = 20;
const LATELY_MS = 60_000;

type TopicDrops = { -readonly [Key in keyof DroppedTopic]: DroppedTopic[Key] } & { time: number };

/** Cases kept for each reason, so that a flood of one reason does not hide the others. */
const CASES = 50;
/** Longer topics and names are cut. */
const CHARACTERS = 256;

class Case {
  time = 0;
  /** Orders cases within one millisecond. */
  serial = 0;
  topic = '';
  /** The source's name is `kind:name`, joined only when it is read. */
  kind = '';
  name = '';
  receiver = '';
  detail: DropExplanation | undefined;
  count = 0;
  kept = 0;
}

interface History {
  count: number;
  kept: number;
  /** A ring; `last` is the newest. */
  readonly cases: Case[];
  last: number;
}

function kindOf(source: DropSource): string {
  if (typeof source === 'string' || source.bridge !== null) return '';
  // A rule's client id is already a party's name.
  return source.kind === 'api' && source.clientId.startsWith('rule:') ? '' : source.kind;
}

function nameOf(source: DropSource): string {
  if (typeof source === 'string') return source;
  return source.bridge ?? source.clientId;
}

function joined(kind: string, name: string): string {
  return kind === '' || name === '' ? kind + name : `${kind}:${name}`;
}

/** A source's name: "client:<id>", "nng:<name>", "mqtt:<name>", "rule:<name>", "api:<id>" or "server". */
export function partyOf(source: DropSource): string {
  return joined(kindOf(source), nameOf(source));
}

/** Whether a party is a bridge or the receiver of an add-on. */
export function isForwarder(party: string): boolean {
  return party.startsWith('mqtt:') || party.startsWith('nng:') || receiverKindOf(party) !== undefined;
}

export function isIntended(reason: DropCause): boolean {
  return 'intended' in DROP_REASONS[reason];
}

/** The reasons that say that a receiver is slower than its sources. */
const SHED: ReadonlySet<DropCause> = new Set<DropCause>(['overflow', 'slow', 'conflated', 'queue-full', 'evicted']);

export class Drops {
  /** Wall-clock milliseconds; the broker sets its clock here. */
  now: () => number = () => 0;
  /** Sees every report while a message is followed. */
  watcher: ((reason: DropCause, topic: string, source: DropSource, receiver: string) => void) | null = null;
  /** Takes the text of a rule's error while a message is followed. */
  explainer: ((text: string) => void) | null = null;
  /** Messages that a bridge or an add-on should have passed on, and has lost. */
  unforwarded = 0;
  /** How many of `lost` were only attempts. */
  keptCount = 0;
  /** Set by the store while its disk limits it, rather than max_size. */
  diskLimits = false;
  private readonly histories = new Map<DropCause, History>();
  /** By bridge, then by topic. */
  private readonly topics = new Map<string, Map<string, TopicDrops>>();
  private serial = 0;

  /**
   * Reports `count` messages that will not reach `receiver`.
   * @param topic "" if unknown or mixed; for an unmatched frame, its first bytes
   * @param receiver "client:<id>", "nng:<name>", "mqtt:<name>", "webhook", "table:<name>", "rule:<name>" or
   * "retained"; "" if the message was dropped on its way in
   * @param detail a constant, since cases are compared by it
   */
  report(
    reason: DropCause,
    topic: string,
    source: DropSource,
    receiver: string,
    count = 1,
    detail?: DropExplanation,
  ): void {
    let history = this.histories.get(reason);
    if (history === undefined) {
      history = { count: 0, kept: 0, cases: [], last: -1 };
      this.histories.set(reason, history);
    }
    history.count += count;
    const forwards = isForwarder(receiver);
    if (forwards && !isIntended(reason)) this.unforwarded += count;
    this.watcher?.(reason, topic, source, receiver);
    const one = caseFor(
      history,
      brief(topic, CHARACTERS),
      kindOf(source),
      brief(nameOf(source), CHARACTERS),
      brief(receiver, CHARACTERS),
      reason === 'store-full' && this.diskLimits ? DROP_DETAILS.disk : detail,
    );
    one.time = this.now();
    one.serial = ++this.serial;
    one.count += count;
    if (forwards && topic !== '' && SHED.has(reason)) this.noteTopic(receiver, reason, one, count);
  }

  /** Call right after a message was rejected for `reason`, if its source keeps it for another attempt. */
  markKept(reason: DropCause): void {
    const history = this.histories.get(reason);
    const one = history?.cases[history.last];
    if (history === undefined || one === undefined || one.serial !== this.serial || one.kept === one.count) return;
    one.kept++;
    history.kept++;
    this.keptCount++;
  }

  /** Call when a dead letter that was reported in this run returns to its queue, so that it is no longer lost. */
  markRetried(topic: string, receiver: string): void {
    const history = this.histories.get('dead-letter');
    if (history === undefined) return;
    history.kept++;
    this.keptCount++;
    const [shownTopic, shownReceiver] = [brief(topic, CHARACTERS), brief(receiver, CHARACTERS)];
    const one = history.cases.find(
      (one) => one.kept < one.count && one.topic === shownTopic && one.receiver === shownReceiver && !one.detail,
    );
    if (one !== undefined) one.kept++;
  }

  /** The topics that a bridge has shed in the last minute because its receiver is slow, most drops first. */
  topicsOf(receiver: string): DroppedTopic[] {
    const since = this.now() - LATELY_MS;
    return [...(this.topics.get(receiver)?.values() ?? [])]
      .filter(({ time }) => time > since)
      .map(({ topic, reason, count }) => ({ topic, reason, count }))
      .sort((a, b) => b.count - a.count);
  }

  /** What is true of all the latest cases of a reason. */
  explain(reason: DropCause): DropExplanation {
    const row: ReasonRow = DROP_REASONS[reason];
    const [first = row, ...others] = new Set(this.histories.get(reason)?.cases.map(({ detail }) => detail ?? row));
    return others.length === 0 ? first : { text: row.summary ?? row.text, key: row.key };
  }

  count(reason: DropCause): number {
    return this.histories.get(reason)?.count ?? 0;
  }

  kept(reason: DropCause): number {
    return this.histories.get(reason)?.kept ?? 0;
  }

  /** All drops except the intended ones. */
  get lost(): number {
    let sum = 0;
    for (const [reason, { count }] of this.histories) if (!isIntended(reason)) sum += count;
    return sum;
  }

  /** The latest cases of all reasons, newest first. */
  latest(): Drop[] {
    return [...this.histories]
      .flatMap(([reason, { cases }]) => cases.map((one) => ({ reason, one })))
      .sort((a, b) => b.one.serial - a.one.serial)
      .map(({ reason, one: { time, topic, kind, name, receiver, count, kept, detail } }) => {
        return { time, reason, topic, source: joined(kind, name), receiver, count, kept, detail };
      });
  }

  private noteTopic(receiver: string, reason: DropCause, { topic, time }: Case, count: number): void {
    let topics = this.topics.get(receiver);
    if (topics === undefined) this.topics.set(receiver, (topics = new Map()));
    let known = topics.get(topic);
    if (known === undefined) {
      // Removing the first of the list is cheap, and a topic that is still being dropped returns at once.
      if (topics.size === TOPICS) topics.delete(topics.keys().next().value ?? '');
      topics.set(topic, (known = { topic, reason, count: 0, time }));
    }
    known.count = known.time > time - LATELY_MS ? known.count + count : count;
    known.reason = reason;
    known.time = time;
  }
}

/** The newest case if it is the same, otherwise the oldest one, reused. */
function caseFor(
  history: History,
  topic: string,
  kind: string,
  name: string,
  receiver: string,
  detail: DropExplanation | undefined,
): Case {
  const { cases } = history;
  if (history.last >= 0) {
    const last = cases[history.last];
    const isSameWay = last.topic === topic && last.receiver === receiver && last.name === name && last.kind === kind;
    if (isSameWay && last.detail === detail) return last;
  }
  history.last = (history.last + 1) % CASES;
  if (history.last === cases.length) cases.push(new Case());
  const one = cases[history.last];
  one.topic = topic;
  one.kind = kind;
  one.name = name;
  one.receiver = receiver;
  one.detail = detail;
  one.count = 0;
  one.kept = 0;
  return one;
}
