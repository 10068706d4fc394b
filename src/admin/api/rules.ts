// REST: rules at run time: list, put, remove, and test on a sample or on live messages. Called by routes.ts. A document
// has the keys of rules.<name>; validation is left to the schema and the engine.

import { strictBase64 } from '../../base/base64.ts';
import type { ConsoleOptions, Json, JsonObject, RuleControl, RunningRuleView } from '../admin.ts';
import { type Answer, changed, data, fail, isObject } from '../http/answer.ts';
import { type ApiRoute, type Call, param, route } from '../http/route.ts';
import {
  arrayOf,
  FLAG,
  INT,
  mapOf,
  NUMBER,
  nullable,
  OPEN,
  object,
  oneOf,
  ref,
  TEXT,
  type TypeOf,
  words,
} from '../openapi/shape.ts';
import { wrongName } from './bridges.ts';
import { mannerOf, TRIABLE } from './keeping.ts';
import { payloadFields } from './text.ts';

/** Bounds of a trial on live messages. */
const MOST_SECONDS = 60;
const MOST_MESSAGES = 100;

/** The other members are the keys of the rule's block. */
const RULE_STATUS = object(
  {
    name: TEXT,
    enable: FLAG,
    matched: INT,
    passed: INT,
    dropped: mapOf(INT),
    last_error: nullable(object({ at: TEXT, topic: TEXT, text: TEXT })),
  },
  OPEN,
);
export type RuleStatusJson = TypeOf<typeof RULE_STATUS>;

const SAMPLE = { 'topic?': TEXT, 'payload?': TEXT, 'payload_base64?': TEXT, 'qos?': INT, 'retain?': FLAG };
const TRIAL = object({
  rule: oneOf(TEXT, ref('Rule')),
  ...SAMPLE,
  'clientid?': TEXT,
  'username?': TEXT,
  'live?': object({ 'seconds?': NUMBER, 'count?': INT }),
});

/** A rule's output for one message, or why there is none. */
const OUTCOME = { outcome: words('passed', 'filtered', 'error'), 'reason?': TEXT, ...SAMPLE };
const RULE_OUTCOME = object(OUTCOME);
export type RuleOutcomeJson = TypeOf<typeof RULE_OUTCOME>;

const LIVE_OUTCOME = object({ from: object(SAMPLE), ...OUTCOME });
export type LiveOutcomeJson = TypeOf<typeof LIVE_OUTCOME>;

function shown({
  name,
  enabled,
  from,
  to,
  matched,
  passed,
  dropped,
  lastError,
  config,
}: RunningRuleView): RuleStatusJson {
  const error =
    lastError === null
      ? null
      : { at: new Date(lastError.atMs).toISOString(), topic: lastError.topic, text: lastError.text };
  const document = { from: [...from], to, ...config };
  return { matched, passed, dropped: { ...dropped }, last_error: error, ...document, name, enable: enabled };
}

/** Drops the status fields, so that GET output can be sent back. */
function wanted(document: JsonObject): JsonObject {
  const { name: _n, matched: _m, passed: _p, dropped: _d, last_error: _l, ...block } = document;
  return Object.fromEntries(Object.entries(block).filter(([, value]) => value !== null));
}

async function put(rules: RuleControl, call: Call): Promise<Answer> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const name = param(call, 'name');
  const wrong = wrongName(name, '/name');
  if (wrong !== null) return wrong;
  const manner = mannerOf(call);
  if ('status' in manner) return manner;
  const isNew = rules.list().every((rule) => rule.name !== name);
  return changed(await rules.put(name, wanted(call.body), ...manner), 'rule', isNew ? 201 : 200);
}

async function remove(rules: RuleControl, call: Call): Promise<Answer> {
  const manner = mannerOf(call);
  return 'status' in manner ? manner : changed(await rules.remove(param(call, 'name'), ...manner), 'rule');
}

type Sample = Parameters<RuleControl['test']>[0]['sample'];

function sampleOf(document: JsonObject): Sample | Answer {
  const { topic, payload = '', payload_base64: base64, qos = 0, retain = false, clientid = '', username } = document;
  if (typeof topic !== 'string' || topic === '') return fail('missing', 'topic', '/topic');
  if (qos !== 0 && qos !== 1 && qos !== 2) return fail('value', 'qos must be 0, 1 or 2', '/qos');
  if (typeof payload !== 'string') return fail('value', 'payload must be text', '/payload');
  const bytes = base64 === undefined ? Buffer.from(payload) : typeof base64 === 'string' ? strictBase64(base64) : null;
  if (bytes === null) return fail('value', 'payload_base64 is not base64', '/payload_base64');
  return {
    topic,
    payload: bytes,
    qos,
    retain: retain === true,
    clientId: typeof clientid === 'string' ? clientid : '',
    username: typeof username === 'string' ? username : null,
  };
}

type Tried = Extract<Awaited<ReturnType<RuleControl['test']>>, { ok: true }>['result'];

function triedFields(result: Tried): RuleOutcomeJson {
  if (result.outcome !== 'passed') return { ...result };
  const { outcome, topic, payload, qos, retain } = result;
  return { outcome, topic, qos, retain, ...payloadFields(payload, 'payload') };
}

/** Dry run of a rule on a sample or on the next live messages; nothing is published. */
async function test(rules: RuleControl, call: Call): Promise<Answer<RuleOutcomeJson | LiveOutcomeJson[]>> {
  if (!isObject(call.body)) return fail('value', 'the body must be an object');
  const { rule, live } = call.body;
  if (typeof rule !== 'string' && !isObject(rule)) return fail('missing', 'rule, its name or a document', '/rule');
  const document = typeof rule === 'string' ? rule : wanted(rule);
  if (live !== undefined) return watch(rules, document, live);
  const sample = sampleOf(call.body);
  if ('status' in sample) return sample;
  const tried = await rules.test({ rule: document, sample });
  return tried.ok ? data(triedFields(tried.result)) : refused(tried.problems);
}

async function watch(rules: RuleControl, rule: string | JsonObject, live: Json): Promise<Answer<LiveOutcomeJson[]>> {
  const { seconds = 5, count = 10 } = isObject(live) ? live : {};
  if (typeof seconds !== 'number' || !(seconds > 0 && seconds <= MOST_SECONDS))
    return fail('value', `seconds must be at most ${MOST_SECONDS}`, '/live/seconds');
  if (typeof count !== 'number' || !Number.isInteger(count) || count < 1 || count > MOST_MESSAGES)
    return fail('value', `count must be 1 to ${MOST_MESSAGES}`, '/live/count');
  const tried = await rules.watch(rule, seconds * 1000, count);
  if (!tried.ok) return refused(tried.problems);
  return data(
    tried.results.map(({ sample, result }) => ({
      from: { topic: sample.topic, qos: sample.qos, ...payloadFields(sample.payload, 'payload') },
      ...triedFields(result),
    })),
  );
}

function refused(problems: readonly { readonly pointer: string; readonly message: string }[]): Answer {
  const [first] = problems;
  return fail('value', first?.message, `/rule${first?.pointer ?? ''}`);
}

export function ruleRoutes({ rules }: ConsoleOptions): ApiRoute[] {
  if (rules === undefined)
    return [
      route('GET', '/api/v4/rules', {
        text: 'lists the rules',
        role: 'viewer',
        data: arrayOf(RULE_STATUS),
        handle: () => fail('rules'),
      }),
    ];
  const one = '/api/v4/rules/{name}';
  const find = (call: Call): Answer<RuleStatusJson> => {
    const view = rules.list().find((rule) => rule.name === param(call, 'name'));
    return view === undefined ? fail('rule') : data(shown(view));
  };
  const trial = route('POST', '/api/v4/rules/test', {
    text: 'tries a rule on a message, or on live ones',
    role: 'operator',
    body: TRIAL,
    data: oneOf(RULE_OUTCOME, arrayOf(LIVE_OUTCOME)),
    quiet: true,
    handle: (call) => test(rules, call),
  });
  return [
    route('GET', '/api/v4/rules', {
      text: 'rules: configuration, counters, last errors',
      role: 'viewer',
      data: arrayOf(RULE_STATUS),
      handle: () => data(rules.list().map(shown)),
    }),
    trial,
    route('GET', one, {
      text: 'one entry by name',
      role: 'viewer',
      data: RULE_STATUS,
      handle: find,
    }),
    route('PUT', one, {
      text: 'adds or replaces a rule',
      role: 'admin',
      ...TRIABLE,
      body: ref('Rule'),
      creates: 'if-missing',
      handle: (call) => put(rules, call),
    }),
    route('DELETE', one, {
      text: 'removes it',
      role: 'admin',
      ...TRIABLE,
      handle: (call) => remove(rules, call),
    }),
  ];
}
