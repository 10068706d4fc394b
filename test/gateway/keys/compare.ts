// Plays a probe around a change, and returns what the peers saw afterwards.
import { createHash } from 'node:crypto';
import type { Probe } from './probes.ts';
import { type Spelling, Stage } from './stage.ts';

/** Values by key, as the schema writes keys: `*` is the probe's own block, `[]` the first item of a list. */
export type Settings = Readonly<Record<string, unknown>>;

export interface Play extends Spelling {
  readonly from: Settings;
  readonly by: 'reload' | 'restart';
  readonly to: Settings;
  readonly mayBeInvalid?: boolean;
}

const BASE: Settings = {
  'listeners.tcp.main.bind': '127.0.0.1:{main}',
  'persistence.path': '{dir}/site.db',
  // When a delayed acknowledgement leaves depends on how long the gateway has run.
  'persistence.ack_delay': 0,
  'auth.allow_anonymous': true,
  'auth.password': { ann: 'pw-ann', bob: 'pw-bob', cat: 'pw-cat' },
};

const SALT = 'twelve bytes';
const FILES = {
  // All that the probes' clients and bridges do below their root, and nothing else.
  'root.acl': 'pattern readwrite dd/#\npattern read $SYS/#\npattern read own/#\n',
  'ann.acl': 'user ann\ntopic readwrite dd/#\nuser bob\ntopic read dd/a\nuser cat\ntopic write dd/#\n',
  'bob.acl': 'user ann\ntopic read dd/#\nuser bob\ntopic write dd/#\n',
  'empty.users': '',
  'eve.users': `eve:$6$${btoa(SALT)}$${createHash('sha512').update(`pw-eve${SALT}`).digest('base64')}\n`,
  'number.json': '{ "type": "number" }',
};

function configurationOf(...layers: Settings[]): object {
  const root = {};
  for (const [key, value] of layers.flatMap((layer) => Object.entries(layer))) {
    const path = key.split('.').map((name) => (name === '*' ? 'x' : name === '[]' ? '0' : name));
    // biome-ignore lint/suspicious/noExplicitAny: any node of the document
    let node: any = root;
    for (const [i, name] of path.slice(0, -1).entries()) node = node[name] ??= path[i + 1] === '0' ? [] : {};
    node[path[path.length - 1]] = structuredClone(value);
  }
  return root;
}

/** Returns null if one of the two configurations may be invalid, and is. */
export async function play(
  probe: Pick<Probe, 'base' | 'before' | 'after'>,
  how: Play,
  ports: readonly number[],
): Promise<string[] | null> {
  const stage = new Stage(ports, how);
  const [a, b] = [how.from, how.to].map((settings) => configurationOf(BASE, probe.base, settings));
  try {
    await stage.open(FILES);
    if (how.mayBeInvalid === true && !(stage.isValid(a) && stage.isValid(b))) return null;
    stage.configure(a);
    await stage.restart();
    await probe.before(stage);
    stage.configure(b);
    await stage[how.by]();
    stage.seen.length = 0;
    await probe.after(stage);
    return byPeer(stage.seen);
  } finally {
    await stage.close();
  }
}

/** Between two waits, only the order of each peer's own lines is certain. */
function byPeer(seen: readonly string[]): string[] {
  let period = 0;
  const lines = seen.map((line) => ({
    line,
    period: line.startsWith('(') ? ++period : period,
    who: line.split(':')[0],
  }));
  return lines
    .sort((x, y) => x.period - y.period || Number(x.who > y.who) - Number(x.who < y.who))
    .map(({ line }) => line);
}
