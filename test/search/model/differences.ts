// Where mosquitto 2.0.11 and the model differ, as found by random scripts. Each row has the shrunk script that shows
// it, and a rewrite that keeps other scripts clear of it, so that they can find further differences.
import type { Action, Script, Step } from './script.ts';
import type { Violation } from './violations.ts';
import { a, b, loginA, loginB, publish, SHARED, subscribe } from './words.ts';

/** Called for each object of a script, to change it in place. `shares`: it has shared subscriptions. */
type Avoid = (part: Record<string, unknown>, shares?: boolean) => void;

export interface KnownDifference {
  readonly text: string;
  /** Of MQTT 5.0. */
  readonly clause: string;
  /** The standard allows both; the model follows the gateway. */
  readonly allowed: boolean;
  readonly script: Script;
  readonly avoid: Avoid;
}

/** Replaces the value of a key, wherever it occurs. */
function change<T>(key: string, to: (value: T) => T | undefined): Avoid {
  return (part) => {
    if (part[key] !== undefined) part[key] = to(part[key] as T);
  };
}

function without(...keys: string[]): Avoid {
  return (part) => {
    for (const key of keys) delete part[key];
  };
}

function ifShared(avoid: Avoid): Avoid {
  return (part, shares) => shares && avoid(part);
}

const never = (unwanted: (action: Action) => boolean): Avoid =>
  change<Action[]>('actions', (actions) => actions.filter((action) => !unwanted(action)));

function violation(how: Violation, text: string, clause: string): KnownDifference {
  const avoid = never((action) => action.do === 'violate' && action.how === how);
  return { text, clause, allowed: false, script: { steps: [a({ do: 'violate', how })] }, avoid };
}

/** Filters of scripts, mapped to some that share no topic. */
const DISJOINT: Record<string, string> = { '#': 'a/+', 'a/#': '+', a: '+', 'a/b': 'a/+', '+/b': '/#', '+/+': 'a/+' };

export const DIFFERENCES: readonly KnownDifference[] = [
  {
    text: 'passes a QoS 2 message on at PUBREL, not at PUBLISH',
    clause: '4.3.3',
    allowed: true,
    script: { steps: [a(subscribe()), loginB({ slow: true }), b({ do: 'publish', qos: 2 })] },
    avoid: (part) => {
      if (part.do === 'publish') part.release = true;
    },
  },
  {
    text: 'sends one copy for each overlapping subscription',
    clause: '3.3.4',
    allowed: true,
    script: { steps: [a(subscribe(), subscribe('a')), b(publish)] },
    avoid: change<string>('filter', (filter) => DISJOINT[filter] ?? filter),
  },
  {
    text: 'closes the connection after PUBACK 0x87',
    clause: '4.13',
    allowed: true,
    script: { settings: { access: { rules: ['main - read #'] } }, steps: [a(publish)] },
    avoid: change<string[]>('rules', (rules) =>
      rules.flatMap((rule) => {
        const [listener, user, , filter] = rule.split(' ');
        return [`read ${filter}`, 'write #', 'write $app/#'].map((right) => `${listener} ${user} ${right}`);
      }),
    ),
  },
  {
    text: 'publishes no will when a connection is taken over and its session continues',
    clause: '3.1.4-3',
    allowed: false,
    script: { steps: [a(subscribe()), loginB({ will: {} }), loginB({})] },
    avoid: (part) => {
      const dropFirst = (step: Step): Step[] => (step.do === 'connect' ? [{ ...step, do: 'drop' }, step] : [step]);
      change<Step[]>('steps', (steps) => steps.flatMap(dropFirst))(part);
      without('clientId')(part);
    },
  },
  {
    text: 'answers PUBREL for an unknown identifier with success, not 0x92',
    clause: '3.7.2.1',
    allowed: true,
    script: { steps: [a({ do: 'stray' })] },
    avoid: never((action) => action.do === 'stray'),
  },
  {
    text: 'sends retained messages to a new shared subscription',
    clause: '4.8.2',
    allowed: false,
    script: { steps: [b({ do: 'publish', retain: true }), a(subscribe(SHARED))] },
    avoid: ifShared(without('retain')),
  },
  {
    text: 'before 5.0, sends one copy for a shared and an ordinary subscription together',
    clause: '4.8.2',
    allowed: true,
    script: { steps: [loginA({ version: 4 }), a(subscribe(), subscribe(SHARED)), b(publish)] },
    avoid: ifShared(without('version')),
  },
  {
    text: 'drops a shared message that the chosen member cannot take',
    clause: '3.1.2-25',
    allowed: true,
    script: {
      steps: [loginA({ small: true }), a(subscribe(SHARED)), b(subscribe(SHARED), { do: 'publish', size: 'large' })],
    },
    avoid: ifShared(without('small', 'rules')),
  },
  {
    text: 'drops the shared messages of a member whose session ends',
    clause: '4.8.2',
    allowed: true,
    script: {
      steps: [loginA({ slow: true }), a(subscribe(SHARED)), b(publish, subscribe(SHARED)), loginA({ clean: true })],
    },
    avoid: ifShared(without('clean', 'expiry')),
  },
  {
    text: 'keeps No Local and Retain As Published of a subscription that is replaced',
    clause: '3.8.4-3',
    allowed: false,
    script: { steps: [a({ do: 'subscribe', filters: [{ noLocal: true }] }, subscribe(), publish)] },
    avoid: without('noLocal', 'retainAsPublished'),
  },
  {
    text: 'answers UNSUBSCRIBE of an unknown filter that begins with `$` with success, not 0x11',
    clause: '3.11.3',
    allowed: false,
    script: { steps: [a({ do: 'unsubscribe', filter: '$app/#' })] },
    avoid: never((action) => action.do === 'unsubscribe' && action.filter === '$app/#'),
  },
  {
    text: "exceeds the client's Receive Maximum when it sends from the queue",
    clause: '3.3.4-9',
    allowed: false,
    script: { steps: [loginA({ receiveMaximum: 2 }), a(subscribe(), { do: 'publish', times: 5 })] },
    avoid: without('receiveMaximum'),
  },
  {
    text: 'delays a will beyond the end of its session',
    clause: '3.1.2-8',
    allowed: false,
    script: {
      steps: [a(subscribe()), loginB({ will: { delay: 55 } }), b({ do: 'disconnect', withWill: true, expiry: 0 })],
    },
    avoid: without('delay'),
  },
  violation('second CONNECT', 'discards the session after a second CONNECT', '3.1.2-23'),
  violation('SUBACK from a client', 'ignores a SUBACK from a client', '4.13.1-1'),
  violation('shared with No Local', 'grants a shared subscription with No Local', '3.8.3-4'),
  violation('subscription identifier in PUBLISH', 'accepts a Subscription Identifier from a publisher', '3.3.4-6'),
  violation('topic alias 0', 'answers Topic Alias 0 with 0x81, not 0x94', '3.3.4'),
  violation('DUP at QoS 0', 'accepts DUP at QoS 0', '3.3.1-2'),
];

/** The script, clear of all known differences. */
export function avoiding(script: Script): Script {
  const text = JSON.stringify(script);
  const shares = text.includes('$share/');
  return JSON.parse(text, (_, part) => {
    if (typeof part === 'object' && !Array.isArray(part)) for (const { avoid } of DIFFERENCES) avoid(part, shares);
    return part;
  });
}
