// The table of places: where a process runs, how it behaves, and what happens to the gateway meanwhile.
import type { Random } from '../../harness/random.ts';

const VALUES = {
  /** A bridge, or mosquitto_sub with a stored session. */
  kind: ['pub', 'push', 'pair', 'work', 'pull', 'mqtt'],
  dials: ['peer', 'gateway'],
  /** The last two are a second network namespace: a container shares an ipc socket, and a machine a line for TCP. */
  place: ['ipc', 'loopback', 'container', 'machine'],
  /** `answering` is behind too. `hung` is frozen until after the event. */
  manner: ['quick', 'behind', 'answering', 'hung'],
  event: ['stop', 'reload', 'kill', 'outage', 'outage and restart', 'outage and reload', 'outage and kill'],
  lacks: ['nothing', 'koffi', 'sock_diag'],
} as const;

type Cell = { readonly [Name in keyof typeof VALUES]: (typeof VALUES)[Name][number] };

export interface PlaceCase extends Omit<Cell, 'event'> {
  /** `wait`: nothing happens for longer than it takes to report a stall. */
  readonly event: Cell['event'] | 'wait';
  readonly count?: number;
  readonly bytes?: number;
  readonly workMs?: number;
  /** The connection is idle for this long before the outage, and during it. */
  readonly idleMs?: number;
  readonly outageMs?: number;
  /** mosquitto_sub has no stored session, so it must get everything before the stop ends. */
  readonly isClean?: true;
  /** The peer of a pair finishes within the time of a stop, so all of its answers must arrive too. */
  readonly keepsAnswers?: true;
}

export type Broken = 'loss' | 'order' | 'last value' | 'progress' | 'answers' | 'report';

function isPossible({ kind, dials, place, manner, event }: Cell): boolean {
  if (event.startsWith('outage') && place !== 'machine') return false;
  if (manner === 'answering' && kind !== 'pair' && kind !== 'work') return false;
  return kind !== 'mqtt' || dials === 'peer';
}

export const ALL_CELLS = (
  Object.entries(VALUES).reduce<object[]>(
    (cells, [name, values]) => cells.flatMap((cell) => values.map((value) => ({ ...cell, [name]: value }))),
    [{}],
  ) as Cell[]
).filter(isPossible);

/** Cells in which every possible pair of values occurs. Each seed gives others. */
export function allPairs(random: Random): Cell[] {
  const pairsOf = (cell: Cell): string[] =>
    Object.values(cell).flatMap((first, i, all) => all.slice(i + 1).map((second) => `${first}, ${second}`));
  const open = new Set(ALL_CELLS.flatMap(pairsOf));
  const chosen: Cell[] = [];
  while (open.size > 0) {
    const gains = ALL_CELLS.map((cell) => pairsOf(cell).filter((pair) => open.has(pair)).length);
    const most = Math.max(...gains);
    const cell = random.pick(ALL_CELLS.filter((_, i) => gains[i] === most));
    for (const pair of pairsOf(cell)) open.delete(pair);
    chosen.push(cell);
  }
  return chosen;
}

const USUAL = { dials: 'peer', manner: 'quick', event: 'stop', lacks: 'nothing' } as const;
const ANSWERING = { ...USUAL, kind: 'pair', dials: 'gateway', manner: 'answering' } as const;
const IDLE = { ...USUAL, place: 'machine', event: 'outage', idleMs: 55_000, outageMs: 25_000 } as const;
const HUNG = { ...USUAL, kind: 'push', manner: 'hung', event: 'wait', count: 1500, bytes: 400 } as const;

/** Cases that need a certain size or time, the longest first. */
export const SIZED_CASES: readonly PlaceCase[] = [
  { ...IDLE, kind: 'pub' },
  { ...IDLE, kind: 'work', lacks: 'koffi' },
  { ...IDLE, kind: 'pair', dials: 'gateway', idleMs: 1000, outageMs: 75_000 },
  { ...HUNG, place: 'container' },
  { ...HUNG, place: 'ipc', lacks: 'sock_diag' },
  { ...HUNG, place: 'ipc', lacks: 'koffi' },
  { ...HUNG, place: 'machine', bytes: 4000 },
  { ...HUNG, place: 'container', manner: 'behind', workMs: 1500 },
  { ...IDLE, kind: 'pair', idleMs: 1000 },
  { ...ANSWERING, place: 'ipc', count: 400 },
  { ...ANSWERING, place: 'loopback', count: 400 },
  { ...ANSWERING, place: 'loopback', count: 400, lacks: 'koffi' },
  { ...ANSWERING, place: 'container', count: 400, event: 'kill' },
  { ...ANSWERING, place: 'machine', count: 70, keepsAnswers: true },
  { ...ANSWERING, place: 'machine', count: 70, event: 'reload', keepsAnswers: true },
  { ...USUAL, kind: 'push', dials: 'gateway', place: 'ipc', manner: 'behind', count: 400 },
  { ...USUAL, kind: 'mqtt', place: 'machine', manner: 'behind', isClean: true },
  { ...USUAL, kind: 'push', place: 'machine', event: 'outage and restart' },
  { ...USUAL, kind: 'pub', dials: 'gateway', place: 'machine', event: 'outage and restart', lacks: 'koffi' },
  { ...USUAL, kind: 'work', dials: 'gateway', place: 'machine', event: 'outage and reload' },
];

export function nameOf({ kind, dials, place, manner, event, lacks, ...sizes }: PlaceCase): string {
  const more = Object.entries(sizes).map(([name, value]) => `${name} ${value}`);
  return [kind, `${dials} dials`, place, manner, event, `lacks ${lacks}`, ...more].join(', ');
}

/** What may break where the gateway cannot see a peer read [exception 17], or reset at a kill [exception 18]. */
export function excused({ kind, dials, place, manner, event, lacks }: PlaceCase): Broken[] {
  const isHidden = place === 'machine' || (lacks === 'koffi' && place !== 'loopback');
  const isLeftBehind =
    manner === 'hung' ? !['outage', 'wait'].includes(event) : event.endsWith('kill') && manner !== 'quick';
  if (kind === 'pair' && manner === 'answering' && isHidden && isLeftBehind) return ['loss'];
  if (kind === 'push' && dials === 'gateway' && isHidden && isLeftBehind) return ['order', 'last value'];
  return event === 'outage and kill' && lacks === 'koffi' && dials === 'gateway' ? ['last value'] : [];
}
