// Random traffic, outages and restarts for a file, on the topics that its lines name and on some that they do not.
import type { Random } from '../../harness/random.ts';
import type { RandomFile, User } from './file.ts';
import type { Login, Qos, Sent } from './peer.ts';

export type Step =
  /** `by`: a local user, or the number of a remote broker. */
  | ({ readonly do: 'publish'; readonly by: User | number } & Sent)
  /** A remote that is replaced has lost its sessions and retained messages. */
  | { readonly do: 'cut' | 'reconnect' | 'replace'; readonly remote: number }
  /** The sleeper leaves and returns, the guest crashes, and newcomers look for retained messages. */
  | { readonly do: 'restart' | 'leave' | 'return' | 'crash' | 'look' };

export interface Script {
  readonly logins: Readonly<Record<User, Login>>;
  readonly steps: readonly Step[];
}

/** Together they match every topic of a script, and none twice. */
export const EVERYTHING = ['#', '$app/#', '$up/#', '$SYS/broker/connection/#'];
const OTHER_TOPICS = ['other', 'a/b', 'cmd/writer/set', 'loc/a/b'];
const LARGE_BYTES = 400;

function topicsOf(r: Random, filter: string): string[] {
  const own = filter.replace('$share/group/', '').replaceAll('+', () => r.pick(['a', 'b']));
  // mosquitto does not find a retained `$app` for `$app/#`.
  const parent = own.endsWith('/#') && r.below(3) === 0 && !/^\$\w+\/#$/.test(own) ? [own.slice(0, -2)] : [];
  return [own.replace('#', 'b'), own.replace('#', r.pick(['b/c', 'k', 'a/b'])), ...parent];
}

export function randomScript(r: Random, { bridges, short }: RandomFile): Script {
  const qos = (): Qos => r.below(3) as Qos;
  const local = [...OTHER_TOPICS, ...bridges.flat().flatMap((line) => topicsOf(r, line.local))];
  const remote = bridges.map((lines) => ['other', ...lines.flatMap((line) => topicsOf(r, line.remote))]);
  // mosquitto passes QoS 2 on at PUBREL, so that messages of another QoS overtake it. A topic keeps its QoS.
  const levels = new Map([...local, ...remote.flat()].map((topic) => [topic, qos()]));
  const steps: Step[] = [];
  const message = (topics: readonly string[], large = false): Sent => {
    const topic = r.pick(topics);
    const retain = r.below(3) === 0 && !short && !topic.startsWith('$SYS');
    const payload = retain && r.below(8) === 0 ? '' : `m${steps.length}`.padEnd(large ? LARGE_BYTES : 0, '.');
    return { topic, payload, retain, qos: levels.get(topic) ?? 0, properties: r.below(4) === 0 };
  };
  const traffic = (count: number): void => {
    for (let i = 0; i < count; i++) {
      const at = r.below(bridges.length);
      const by = r.pick(['writer', 'writer', 'writer', 'guest', at, at, at] as const);
      // A client may lose its connection over a large message, and the guest has a will.
      const large = by !== 'guest' && r.below(8) === 0;
      steps.push({ do: 'publish', by, ...message(typeof by === 'number' ? remote[by] : local, large) });
    }
  };
  const login = (user: User): Login => ({ user, clientId: `dev-${user}`, version: r.pick([4, 5] as const) });
  const logins = {
    watcher: { ...login('watcher'), filters: EVERYTHING, qos: 2 },
    sleeper: { ...login('sleeper'), filters: [r.pick(['#', 'a/#', 'loc/#'])], qos: qos(), kept: true },
    writer: login('writer'),
    guest: { ...login('guest'), will: { ...message(local), payload: 'gone', qos: 0 } },
  } as const;

  const down = new Set(bridges.keys());
  let asleep = false;
  const reconnect = (): void => {
    for (const at of down) steps.push({ do: 'reconnect', remote: at });
    down.clear();
  };
  traffic(r.below(6));
  for (let round = 0; round < 2; round++) {
    reconnect();
    traffic(6);
    if (r.below(4) === 0) steps.push({ do: 'crash' });
    if (r.below(2) === 0) {
      asleep = !asleep;
      steps.push({ do: asleep ? 'leave' : 'return' });
    }
    const at = r.below(bridges.length);
    const fault = r.pick(['cut', 'cut', 'cut', 'replace', 'restart'] as const);
    if (fault !== 'restart') steps.push({ do: fault, remote: at });
    down.add(at);
    if (fault !== 'restart') traffic(10);
    if (fault === 'restart' || r.below(5) === 0) {
      steps.push({ do: 'restart' });
      for (const each of bridges.keys()) down.add(each);
      traffic(4);
    }
  }
  reconnect();
  traffic(3);
  if (asleep) steps.push({ do: 'return' });
  return { logins, steps: [...steps, { do: 'look' }] };
}
