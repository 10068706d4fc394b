// Random scripts of 30 to 300 steps, one for each seed. Few names and topics, so that clients interact. Each script
// leaves out about half of the features: those that remain are exercised more deeply (Groce et al., "Swarm Testing",
// 2012).
import fc, { type Arbitrary } from 'fast-check';
import type { Access, Action, Content, Filter, Limits, Login, Script, Step } from './script.ts';
import { CLIENTS, LISTENERS, USERS } from './script.ts';
import { VIOLATIONS, type Violation } from './violations.ts';

const FEATURES = 'rights limits shared retained wills time restarts disk violations slow sizes haste'.split(' ');
const TOPICS = ['a', 'a', 'a/b', 'a/b', 'a/c', 'b', 'a/', '/é', '$app/b'];
const FILTERS = ['#', '#', 'a', 'a/#', 'a/+', 'a/b', '+', '+/b', '+/+', '$app/#'];
/** No topic matches two groups: a client could not tell their copies apart, and guessing it is slow. */
const SHARED = ['$share/g/a/#', '$share/g/a/#', '$share/g/a/#', '$share/h/b'];

const one = fc.constantFrom;
const yes = fc.constant(true);
const upTo = (max: number): Arbitrary<number> => fc.integer({ min: 1, max });
const list = <T>(of: Arbitrary<T>, minLength: number, maxLength: number): Arbitrary<T[]> =>
  fc.array(of, { minLength, maxLength, size: 'max' });
const weighted = <T>(...rows: [number, Arbitrary<T>][]): Arbitrary<T> =>
  fc.oneof(...rows.map(([weight, arbitrary]) => ({ weight, arbitrary })));
/** Present with a probability of `percent`. */
const some = <T>(percent: number, of: Arbitrary<T>): Arbitrary<T | undefined> =>
  weighted<T | undefined>([100 - percent, fc.constant(undefined)], [percent, of]);
const words = (...parts: Arbitrary<string>[]): Arbitrary<string> => fc.tuple(...parts).map((all) => all.join(' '));

const qos = one(0, 1, 1, 2, 2);
const client = one(...CLIENTS);
const rule = words(one(...LISTENERS), one('-', ...USERS), one('deny', 'deny', 'read', 'write'), one(...FILTERS));
const access: Arbitrary<Access> = fc.record({
  rules: list(rule, 0, 8),
  removed: some(25, list(words(one('main', 'outer'), one(...USERS)), 1, 1)),
  noAnonymous: some(10, yes),
});
const limits: Arbitrary<Limits> = fc.record({
  max_inflight_window: some(40, upTo(4)),
  max_mqueue_len: some(40, upTo(6)),
  max_sessions: some(20, one(2, 3)),
  max_subscriptions: some(30, upTo(3)),
  max_total_subscriptions: some(20, one(3, 6)),
  max_retained_messages: some(30, upTo(3)),
  max_session_expiry: some(20, one(45)),
  max_topic_alias_out: some(40, upTo(3)),
  queue_qos0: some(30, yes),
});

/** The weight if the script has that feature, else 0. */
type With = (feature: string, weight: number) => number;

function content(w: With): { [K in keyof Content]-?: Arbitrary<Content[K]> } {
  return {
    topic: one(...TOPICS),
    qos,
    retain: some(w('retained', 40), yes),
    expiry: some(w('time', 35), one(20, 40, 100)),
    size: some(w('sizes', 30), one('empty', 'large', 'large')),
    properties: some(20, yes),
  };
}

/** `identity`: how often, in percent, a listener and a user are named. */
function login(w: With, identity: number): Arbitrary<Login> {
  return fc.record({
    clientId: some(8, client),
    version: some(40, one(3, 4, 4, 5)),
    listener: some(w('rights', identity), one(...LISTENERS)),
    user: some(w('rights', identity), one(...USERS)),
    wrongPassword: some(w('rights', 2), yes),
    clean: some(20, yes),
    expiry: some(40, one(0, 30, 70, 0xffff_ffff)),
    keepAlive: some(w('time', 30), one(22, 50)),
    receiveMaximum: some(40, upTo(4)),
    small: some(w('sizes', 40), yes),
    aliases: some(40, upTo(3)),
    will: some(w('wills', 70), fc.record({ ...content(w), delay: some(50, one(25, 55)) })),
    slow: some(w('slow', 60), yes),
    chunkBytes: some(10, one(1, 7)),
  });
}

function action(w: With): Arbitrary<Action> {
  const filter = weighted([5, one(...FILTERS)], [w('shared', 5), one(...SHARED)]);
  const options: Arbitrary<Filter> = fc.record({
    filter,
    qos,
    noLocal: some(15, yes),
    retainAsPublished: some(25, yes),
    retainHandling: some(25, upTo(2)),
  });
  const how = some(10, one('refusing', 'wrong kind'));
  return weighted<Action>(
    [40, fc.record({ do: one('publish'), ...content(w), alias: some(15, upTo(2)), times: some(10, one(2, 5)) })],
    [16, fc.record({ do: one('subscribe'), filters: list(options, 1, 2), identifier: some(40, one(1, 2, 300)) })],
    [6, fc.record({ do: one('unsubscribe'), filter })],
    [w('slow', 35), fc.record({ do: one('acknowledge'), skip: some(15, upTo(3)), how })],
    [w('slow', 3), fc.record({ do: one('repeat') })],
    [1, fc.record({ do: one('stray') })],
    [1, fc.record({ do: one('ping') })],
    [5, fc.record({ do: one('disconnect'), withWill: some(25, yes), expiry: some(30, one(0, 30)) })],
    [w('violations', 4), fc.record({ do: one('violate'), how: one(...(Object.keys(VIOLATIONS) as Violation[])) })],
  );
}

function step(w: With): Arbitrary<Step> {
  const seconds = one(3, 11, 19, 37, 83);
  const killAfter = some(w('restarts', 6), upTo(8));
  return weighted<Step>(
    [50, fc.record({ do: one('send'), client, actions: list(action(w), 1, 1) })],
    [15, fc.record({ do: one('send'), client, actions: list(action(w), 2, 5) })],
    [8, fc.record({ do: one('connect'), client, login: some(60, login(w, 25)), killAfter })],
    [
      w('haste', 8),
      fc.record({ do: one('send and leave'), client, actions: list(action(w), 1, 3), back: some(60, yes) }),
    ],
    [6, fc.record({ do: one('drop'), client })],
    [w('time', 6), fc.record({ do: one('wait'), seconds })],
    [w('time', 1), fc.record({ do: one('set clock'), days: one(-19_000, -1, 1, 4000) })],
    [w('rights', 3), fc.record({ do: one('reload'), access })],
    [w('disk', 3), fc.record({ do: one('disk'), full: some(40, yes) })],
    [w('disk', 2), fc.record({ do: one('send and fail'), client, messages: list(fc.record(content(w)), 1, 3) })],
    [w('restarts', 2), fc.record({ do: one('kill', 'stop'), downSeconds: some(w('time', 50), seconds) })],
    [w('restarts', 3), fc.record({ do: one('send and kill'), client, action: action(w), turns: some(50, upTo(5)) })],
  );
}

const scripts: Arbitrary<Script> = list(fc.boolean(), FEATURES.length, FEATURES.length).chain((chosen) => {
  const w: With = (feature, weight) => (chosen[FEATURES.indexOf(feature)] ? weight : 0);
  const own = login(w, 80);
  return fc.record({
    settings: fc.record({
      limits: some(w('limits', 100), limits),
      access: some(w('rights', 100), access),
      anyOwner: some(w('rights', 25), yes),
    }),
    clients: fc.record({ a: own, b: own, c: own, d: own }),
    steps: list(step(w), 30, 300),
  });
});

/** The script of a seed, without keys that are undefined. */
export function scriptOf(seed: number): Script {
  return JSON.parse(JSON.stringify(fc.sample(scripts, { seed, numRuns: 1, unbiased: true })[0]));
}
