// REST: rules at run time: list, put, remove, and test on a sample or on live messages. A document has the keys of
// rules.<name>; validation is left to the schema and the engine.

import * as v from 'valibot';
import { PHRASES } from '../../core/base/text/phrases.ts';
import type { JsonObject, RuleControl, RunningRuleView } from '../../tools/admin/admin.ts';
import { NAME } from '../../tools/admin/api/bridges.ts';
import { etagOf, IF_MATCH, ifMatch } from '../../tools/admin/api/etag.ts';
import { CHANGE, caution } from '../../tools/admin/api/keeping.ts';
import { collect, PAGE_QUERY, paged, searchIn } from '../../tools/admin/api/paging.ts';
import { payloadFields } from '../../tools/admin/api/text.ts';
import { changed, done, fail, isObject, refuse } from '../../tools/admin/http/answer.ts';
import { type RouteParts, route } from '../../tools/admin/http/route.ts';
import {
  ANY,
  annotated,
  arrayOf,
  BASE64,
  check,
  configBlock,
  describedAs,
  FILLED,
  FLAG,
  given,
  INT,
  mapOf,
  open,
  QOS,
  refusal,
  requiredUnless,
  TEXT,
  type TypeOf,
  whole,
} from '../../tools/admin/http/schema.ts';
import type { OneTrial, RuleSample, RuleTrial, SilentTopic, TopicAlarm } from './rules.ts';

/** Bounds of a trial on live messages. */
const MOST_SECONDS = 60;
const MOST_MESSAGES = 100;

const RULE_FIELDS = {
  name: TEXT,
  enable: FLAG,
  matched: INT,
  passed: INT,
  dropped: mapOf(INT),
  failed_columns: v.optional(INT),
  last_error: v.nullable(v.object({ at: TEXT, topic: TEXT, text: TEXT })),
  watched: v.optional(INT),
  silent: v.optional(INT),
  series: v.optional(INT),
  untimed: v.optional(INT),
  groups: v.optional(INT),
  values: v.optional(INT),
  active: v.optional(INT),
  waiting: v.optional(INT),
  etag: v.optional(TEXT),
};
/** The other members are the keys of the rule's block. */
const RULE_STATUS = open(RULE_FIELDS);
export type RuleStatusJson = TypeOf<typeof RULE_STATUS>;

const SILENT_TOPIC = v.object({ topic: TEXT, last: v.nullable(TEXT) });
export type SilentTopicJson = TypeOf<typeof SILENT_TOPIC>;

/** `since`: when the condition has become true. `due`: when a waiting alarm will be raised. */
const ALARM = v.object({ topic: TEXT, state: v.picklist(['raised', 'waiting']), since: TEXT, due: v.nullable(TEXT) });
export type AlarmJson = TypeOf<typeof ALARM>;

/** A message, before or after a rule. */
export const SAMPLE = {
  topic: v.optional(TEXT),
  payload: v.optional(TEXT),
  payload_base64: v.optional(TEXT),
  qos: v.optional(INT),
  retain: v.optional(FLAG),
};
const DOCUMENT = configBlock('Rule');
const SECONDS = `above 0 and at most ${MOST_SECONDS}`;
const PAYLOADS = `a list of 1 to ${MOST_MESSAGES} texts`;
const LIVE = v.object({
  seconds: v.optional(v.pipe(v.number(SECONDS), v.gtValue(0, SECONDS), v.maxValue(MOST_SECONDS, SECONDS)), 5),
  count: v.optional(whole(1, MOST_MESSAGES), 10),
});
const TRIAL = given(
  v.object({
    rule: v.union([TEXT, DOCUMENT], 'its name or a document'),
    topic: v.optional(FILLED),
    qos: v.optional(QOS, 0),
    payload: v.optional(TEXT, ''),
    payload_base64: v.optional(BASE64),
    // Several messages of the topic, as for a window. They take the place of `payload`.
    payloads: v.optional(
      v.pipe(v.array(TEXT, PAYLOADS), v.minLength(1, PAYLOADS), v.maxLength(MOST_MESSAGES, PAYLOADS)),
    ),
    payloads_base64: v.optional(
      v.pipe(v.array(BASE64, PAYLOADS), v.minLength(1, PAYLOADS), v.maxLength(MOST_MESSAGES, PAYLOADS)),
    ),
    retain: v.optional(v.fallback(FLAG, false), false),
    clientid: v.optional(v.fallback(TEXT, ''), ''),
    username: v.optional(v.fallback(v.nullable(TEXT), null), null),
    // Any value that is not an object asks for the defaults.
    live: v.optional(
      v.pipe(
        ANY,
        v.transform((live): unknown => (isObject(live) ? live : {})),
        LIVE,
        describedAs(LIVE),
      ),
    ),
  }),
);

/** A rule's output for one message, or why there is none. */
const ONE_OUTCOME = {
  outcome: v.picklist(['passed', 'filtered', 'error']),
  reason: v.optional(TEXT),
  table: v.optional(TEXT),
  ...SAMPLE,
};
const ITEM_OUTCOME = v.object({ key: TEXT, ...ONE_OUTCOME });
export type ItemOutcomeJson = TypeOf<typeof ITEM_OUTCOME>;

/** `items` with `each`, `after_ms` and `without_last` with `silent_for`, `for_ms` and `every_ms`: see RuleTrial. */
const OUTCOME = {
  ...ONE_OUTCOME,
  items: v.optional(arrayOf(ITEM_OUTCOME)),
  after_ms: v.optional(INT),
  without_last: v.optional(TEXT),
  for_ms: v.optional(INT),
  every_ms: v.optional(INT),
};
const RULE_OUTCOME = v.object(OUTCOME);
export type RuleOutcomeJson = TypeOf<typeof RULE_OUTCOME>;

/** With `window` it stands for all `messages` of a topic, and with `every` for those of all. `from` is the first. */
const LIVE_OUTCOME = v.object({ from: v.object(SAMPLE), messages: v.optional(INT), ...OUTCOME });
export type LiveOutcomeJson = TypeOf<typeof LIVE_OUTCOME>;

function shown({
  name,
  enabled,
  from,
  to,
  matched,
  passed,
  dropped,
  failedColumns,
  lastError,
  watched,
  silent,
  series,
  untimed,
  groups,
  values,
  active,
  waiting,
  config,
}: RunningRuleView): RuleStatusJson {
  const error =
    lastError === null
      ? null
      : { at: new Date(lastError.atMs).toISOString(), topic: lastError.topic, text: lastError.text };
  const document = { from: [...from], to, ...config };
  const counts = { matched, passed, dropped: { ...dropped }, ...(watched !== undefined && { watched, silent }) };
  const nulls = failedColumns === undefined ? {} : { failed_columns: failedColumns };
  const windows = series === undefined ? {} : { series, untimed };
  const held = { ...(groups !== undefined && { groups, values }), ...(active !== undefined && { active, waiting }) };
  return {
    ...counts,
    ...nulls,
    ...windows,
    ...held,
    last_error: error,
    ...document,
    name,
    enable: enabled,
    etag: etagOf(config),
  };
}

function timeText(ms: number | null): string | null {
  return ms === null ? null : new Date(ms).toISOString();
}

function silentRow({ topic, lastMs }: SilentTopic): SilentTopicJson {
  return { topic, last: timeText(lastMs) };
}

function alarmRow({ topic, isRaised, sinceMs, dueMs }: TopicAlarm): AlarmJson {
  return {
    topic,
    state: isRaised ? 'raised' : 'waiting',
    since: new Date(sinceMs).toISOString(),
    due: timeText(dueMs),
  };
}

/** Drops the status fields, so that GET output can be sent back. */
function wanted(document: JsonObject): JsonObject {
  const isKey = (name: string): boolean => name === 'enable' || !Object.hasOwn(RULE_FIELDS, name);
  return Object.fromEntries(Object.entries(document).filter(([name, value]) => isKey(name) && value !== null));
}

function triedFields({ items, afterMs, withoutLast, forMs, everyMs, ...result }: RuleTrial): RuleOutcomeJson {
  return {
    ...outcomeFields(result),
    ...(items && { items: items.map(({ key, ...item }) => ({ key, ...outcomeFields(item) })) }),
    ...(afterMs !== undefined && { after_ms: afterMs }),
    ...(forMs !== undefined && { for_ms: forMs }),
    ...(everyMs !== undefined && { every_ms: everyMs }),
    ...(withoutLast !== undefined && { without_last: Buffer.from(withoutLast).toString() }),
  };
}

function outcomeFields(result: OneTrial): Omit<ItemOutcomeJson, 'key'> {
  if (result.outcome !== 'passed') return { ...result };
  const { payload, ...fields } = result;
  return { ...fields, ...payloadFields(payload, 'payload') };
}

function liveRow({ topic, qos, payload }: RuleSample, result: RuleTrial): LiveOutcomeJson {
  return { from: { topic, qos, ...payloadFields(payload, 'payload') }, ...triedFields(result) };
}

type LiveSample = RuleSample & { readonly messages: number };

/** A window sums up the messages of a topic, and `every` joins those of all topics. Null for any other rule. */
function joined(rules: RuleControl, rule: string | JsonObject, samples: readonly RuleSample[]): LiveSample[] | null {
  const document = typeof rule === 'string' ? rules.list().find(({ name }) => name === rule)?.config : rule;
  const has = (key: string): boolean =>
    Array.isArray(document?.[key]) || Number.parseFloat(String(document?.[key])) > 0;
  if (has('every'))
    return samples.slice(0, 1).map((one) => ({ ...one, later: samples.slice(1), messages: samples.length }));
  if (!has('window')) return null;
  return [...new Set(samples.map(({ topic }) => topic))].map((topic) => {
    const [first, ...rest] = samples.filter((sample) => sample.topic === topic);
    return { ...first, further: rest.map(({ payload }) => payload), messages: rest.length + 1 };
  });
}

async function triedTogether(
  rules: RuleControl,
  rule: string | JsonObject,
  samples: readonly LiveSample[],
): Promise<LiveOutcomeJson[]> {
  const rows: LiveOutcomeJson[] = [];
  for (const { messages, ...sample } of samples) {
    const tried = await rules.test({ rule, sample });
    if (tried.ok) rows.push({ ...liveRow(sample, tried.result), messages });
  }
  return rows;
}

const OF_RULES = { errors: ['rules', 'rule'], find: ({ rules }: RouteParts) => rules ?? fail('rules') } as const;

function forgetRoute(list: 'silent' | 'alarms', text: string) {
  return route(`DELETE /rules/{name}/${list}/{topic}`, {
    text,
    role: 'operator',
    ...OF_RULES,
    errors: ['rules', 'rule', 'watched'],
    handle: ({ params: { name, topic }, found: rules }) =>
      rules.forget(name, topic) ? done() : fail(rules.silent(name) === null ? 'rule' : 'watched'),
  });
}

export const RULE_ROUTES = [
  route('GET /rules', {
    text: 'rules: configuration, counters, last errors',
    role: 'viewer',
    ...OF_RULES,
    errors: ['rules'],
    reply: { data: arrayOf(RULE_STATUS) },
    handle: ({ found: rules }) => ({ data: rules.list().map(shown) }),
  }),
  route('POST /rules/test', {
    text: 'tries a rule on a message, or on live ones',
    role: 'operator',
    ...OF_RULES,
    errors: ['rules'],
    body: annotated(TRIAL, requiredUnless(['topic'], 'live')),
    reply: { data: v.union([RULE_OUTCOME, arrayOf(LIVE_OUTCOME)]) },
    quiet: true,
    handle: async ({ body, found: rules }) => {
      const { topic, qos, retain, clientid: clientId, username, live } = body;
      const rule = typeof body.rule === 'string' ? body.rule : wanted(body.rule);
      if (live !== undefined) {
        const watched = await rules.watch(rule, live.seconds * 1000, live.count);
        if (!watched.ok) return refuse(watched.problems, '/rule');
        const samples = watched.results.map(({ sample }) => sample);
        const together = joined(rules, rule, samples);
        if (together !== null) return { data: await triedTogether(rules, rule, together) };
        return { data: watched.results.map(({ sample, result }) => liveRow(sample, result)) };
      }
      if (topic === undefined) return fail('missing', 'topic', '/topic');
      const several = body.payloads_base64 ?? body.payloads?.map((text) => Buffer.from(text));
      const [payload, ...further] = several ?? [body.payload_base64 ?? Buffer.from(body.payload)];
      const tried = await rules.test({ rule, sample: { topic, payload, further, qos, retain, clientId, username } });
      return tried.ok ? { data: triedFields(tried.result) } : refuse(tried.problems, '/rule');
    },
  }),
  route('GET /rules/{name}', {
    text: 'one entry by name',
    role: 'viewer',
    ...OF_RULES,
    reply: { data: RULE_STATUS },
    handle: ({ params, found: rules }) => {
      const view = rules.list().find(({ name }) => name === params.name);
      return view === undefined ? fail('rule') : { data: shown(view) };
    },
  }),
  route('GET /rules/{name}/silent', {
    text: 'the silent topics of a rule',
    role: 'viewer',
    ...OF_RULES,
    query: { search: searchIn('the topic'), ...PAGE_QUERY },
    reply: paged(SILENT_TOPIC),
    handle: ({ params, query, found: rules }) => {
      const topics = rules.silent(params.name);
      return topics === null ? fail('rule') : collect(topics, ({ topic }) => query.search(topic), silentRow, query);
    },
  }),
  forgetRoute('silent', 'forgets a topic until its next message'),
  route('GET /rules/{name}/alarms', {
    text: 'the alarms of a rule with `for`: those that are raised, then those that wait',
    role: 'viewer',
    ...OF_RULES,
    query: { search: searchIn('the topic'), ...PAGE_QUERY },
    reply: paged(ALARM),
    handle: ({ params, query, found: rules }) => {
      const alarms = rules.alarms(params.name);
      return alarms === null ? fail('rule') : collect(alarms, ({ topic }) => query.search(topic), alarmRow, query);
    },
  }),
  forgetRoute('alarms', 'ends a wait, or a raised alarm with its report'),
  route('PUT /rules/{name}', {
    text: 'adds or replaces a rule',
    role: 'admin',
    ...OF_RULES,
    ...CHANGE,
    query: { ...CHANGE.query, ...IF_MATCH },
    body: DOCUMENT,
    creates: 'if-missing',
    handle: async ({ params: { name }, query, caller, body, found: rules }) => {
      const named = check(NAME, name, 'name');
      if ('id' in named) return refusal(named);
      if (name === 'repub') return fail('value', PHRASES.repubName, '/name');
      const etag = (): string | undefined =>
        rules
          .list()
          .filter((rule) => rule.name === name)
          .map(shown)[0]?.etag;
      const status = etag() === undefined ? 201 : 200;
      const care = caution({ query, caller }, ifMatch(query.if_match, etag));
      return changed(await rules.put(name, wanted(body), ...care), 'rule', status);
    },
  }),
  route('DELETE /rules/{name}', {
    text: 'removes it',
    role: 'admin',
    ...OF_RULES,
    ...CHANGE,
    handle: async ({ params, query, caller, found: rules }) =>
      changed(await rules.remove(params.name, ...caution({ query, caller })), 'rule'),
  }),
];
