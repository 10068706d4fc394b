// Dry-runs a rule on one sample, or on live messages for a while. Uses the real code; nothing is published. Called by
// engine.ts.
import type { Clock } from '../../core/base/clock.ts';
import type { Broker } from '../../core/broker/broker.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import { ALARM_QOS } from './alarms.ts';
import { type CompiledRule, type RuleSource, sourceFor } from './compiler.ts';
import type { OneTrial, RuleSample, RuleTargets, RuleTrial } from './rules.ts';
import { samplesOf } from './samples.ts';
import { type ItemOutcome, type ItemResult, type SplitInput, split } from './split.ts';
import { Transform, type TransformOutcome } from './transform.ts';

/** Total payload bytes that a watch collects. */
const MOST_BYTES = 1 << 20;
/** What the outcome of an item counts towards that, besides its payload. */
const ITEM_BYTES = 100;

export const UNMATCHED: OneTrial = { outcome: 'filtered', reason: 'the topic matches no filter in from' };

export interface WatchParts {
  readonly broker: Pick<Broker, 'attach'>;
  readonly clock: Clock;
  readonly targets: Pick<RuleTargets, 'tap'>;
}

/** Collects up to `most` messages within `ms`, with the rule's result for each. */
export function watchRule(
  rule: CompiledRule,
  { broker, clock, targets }: WatchParts,
  ms: number,
  most: number,
  tryOne: (sample: RuleSample, properties: Properties | null) => RuleTrial,
): Promise<{ sample: RuleSample; result: RuleTrial }[]> {
  const found: { sample: RuleSample; result: RuleTrial }[] = [];
  const client = broker.attach({ clientId: 'rule-watch', username: null, kind: 'api', bridge: null, trusted: true });
  const taps: (() => void)[] = [];
  let bytes = 0;
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      for (const stop of taps.splice(0)) stop();
      client.close();
      resolve(found);
    };
    const timer = clock.after(ms, end);
    const take = (sample: RuleSample, properties: Properties | null = null): void => {
      if (found.length >= most || bytes > MOST_BYTES) return;
      const result = tryOne(sample, properties);
      bytes += sample.payload.length;
      for (const item of result.items ?? []) bytes += ITEM_BYTES + ('payload' in item ? item.payload.length : 0);
      found.push({ sample, result });
      // Deferred: the publish is still iterating over this client's subscriptions.
      if (found.length >= most || bytes > MOST_BYTES) setImmediate(end);
    };
    for (const source of rule.sources) {
      const { filter, bridge } = source;
      if (bridge !== null) {
        taps.push(
          targets.tap(bridge, (topic, from, start, stop, qos, retain) =>
            take({
              topic,
              payload: Uint8Array.from(from.subarray(start, stop)),
              qos,
              retain,
              clientId: '',
              username: null,
            }),
          ),
        );
        continue;
      }
      const receiver = {
        receive: (publication: Parameters<Parameters<typeof client.subscribe>[0]['receiver']['receive']>[0]): void => {
          const { topic, qos, retain, origin, properties } = publication;
          if (rule.sources.find((one) => one.takes(topic)) !== source) return;
          const payload = Uint8Array.from(publication.payload());
          take({ topic, payload, qos, retain, clientId: origin.clientId, username: origin.username }, properties);
        },
      };
      client.subscribe({ topicFilter: filter, qos: 2, receiver, retainHandling: 2 });
    }
  });
}

export function tryRule(
  rule: CompiledRule,
  sample: RuleSample,
  now: () => number,
  properties: Properties | null = null,
): RuleTrial {
  const trials = inputsOf(rule, sample, properties)?.map((one) => tryInput(rule, one, now));
  if (trials === undefined) return UNMATCHED;
  if (trials.length === 1) return trials[0];
  const items = trials.flatMap((one, i) => one.items ?? { key: String(i), ...one });
  return { ...(trials.find(({ outcome }) => outcome === 'passed') ?? trials[0]), items };
}

/** The messages that a rule sees in a sample; null if it does not take the topic. */
export function inputsOf(rule: CompiledRule, sample: RuleSample, properties: Properties | null): SplitInput[] | null {
  const { topic, retain, qos, clientId, username } = sample;
  const source = sourceFor(rule, topic);
  if (source === undefined) return null;
  const origin = { kind: 'client', clientId, username, bridge: null } as const;
  return [sample.payload, ...(sample.further ?? [])].flatMap((buffer) => {
    const whole = { topic, buffer, payloadStart: 0, payloadEnd: buffer.length, retain, properties };
    const inputs = (rule.options.silentForMs === 0 && samplesOf(rule, whole)) || [whole];
    return inputs.map((input) => ({ source, input, qos, origin }));
  });
}

function tryInput(rule: CompiledRule, from: SplitInput, now: () => number): RuleTrial {
  const transform = new Transform(rule, now);
  if (rule.each !== null) return tryItems(rule, transform, from);
  const { source, input, qos } = from;
  const { clientId, username } = from.origin;
  const isWatched = rule.options.silentForMs > 0;
  const outcome = isWatched
    ? transform.select(input, qos, clientId, username)
    : transform.run(source, input, qos, clientId, username);
  if (outcome === 'filtered') return { outcome, reason: transform.explained('where is false') };
  if (outcome !== 'passed') return failure(outcome, transform.error);
  if (rule.changed !== null && transform.changedValue() === null) return failure('error', transform.error);
  return isWatched ? tryAlarm(rule, transform, source, input.topic, now()) : resultIn(rule, transform, qos);
}

function tryItems(rule: CompiledRule, transform: Transform, message: SplitInput): RuleTrial {
  const outcomes = split(rule, transform, message, { items: 0, bytes: 0 });
  const [first] = outcomes;
  if (first.key === null && first.outcome === 'filtered') return { outcome: 'filtered', reason: first.error };
  const trialOf = (one: ItemOutcome): OneTrial =>
    one.outcome === 'passed' ? passed(rule, one, message.qos) : failure(one.outcome, one.error);
  if (first.key === null) return trialOf(first);
  const items = outcomes.map((one) => ({ key: one.key ?? '', ...trialOf(one) }));
  return { ...trialOf(outcomes.find(({ outcome }) => outcome === 'passed') ?? first), items };
}

/** The alarm that would follow if the sample were the last message of its topic. */
function tryAlarm(
  rule: CompiledRule,
  transform: Transform,
  source: RuleSource,
  topic: string,
  nowMs: number,
): RuleTrial {
  const outcome = transform.runAlarm(source, topic, true, nowMs);
  if (outcome !== 'passed') return failure(outcome, transform.error);
  const alarm = { ...resultIn(rule, transform, ALARM_QOS), afterMs: rule.options.silentForMs };
  if (!rule.names.has('last')) return alarm;
  transform.runAlarm(source, topic, true, null);
  return { ...alarm, withoutLast: Uint8Array.from(transform.payload) };
}

export function resultIn(rule: CompiledRule, transform: Transform, qos: Qos): OneTrial {
  const { topic, payload } = transform;
  return passed(rule, { topic, payload: Uint8Array.from(payload), nulls: transform.nulls() }, qos);
}

function passed(
  { options }: CompiledRule,
  { topic, payload, nulls }: Pick<ItemResult, 'topic' | 'payload' | 'nulls'>,
  qos: Qos,
): OneTrial {
  return {
    outcome: 'passed',
    topic,
    payload,
    qos: options.qos ?? qos,
    retain: options.retain,
    ...(options.toTable === '' ? {} : { table: options.toTable }),
    ...(nulls === null ? {} : { reason: nulls.error }),
  };
}

export function failure(outcome: Exclude<TransformOutcome, 'passed'>, error: string): OneTrial {
  if (outcome === 'filtered') return { outcome, reason: 'where is false' };
  return { outcome: 'error', reason: outcome === 'error' ? error : outcome };
}
