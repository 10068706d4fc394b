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
  /** `close`: the process closes its socket, ends, and is started again. */
  event: ['stop', 'reload', 'kill', 'close', 'outage', 'outage and restart', 'outage and reload', 'outage and kill'],
  lacks: ['nothing', 'koffi', 'sock_diag'],
  qos: [1, 0],
  /** The second peer is quick, and on the gateway's machine. */
  peers: ['one peer', 'two peers'],
  /** The link that an outage takes down. */
  link: ['far link', 'own link'],
  library: ['libnng', 'tidegate/nng'],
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
  /** The outage has lasted this long when the readings come. */
  readonly offMs?: number;
  /** The process ends during the outage, and a new one starts after it. */
  readonly losesPower?: true;
  /** The bridge has `drop_oldest` in place of `block`, with or without its spool. */
  readonly drops?: 'with spool' | 'without spool';
  /** The line loses packets, and the readings come one by one. */
  readonly isLossy?: true;
  /** The readings come one by one, so that the first are sent before the gateway knows of the outage. */
  readonly trickles?: true;
  /** What the gateway reports at the end of the wait or the outage; by default, nothing. */
  readonly reports?: readonly PlaceReport[];
  /** mosquitto_sub has no stored session, so it must get everything before the stop ends. */
  readonly isClean?: true;
  /** The peer of a pair finishes within the time of a stop, so all of its answers must arrive too. */
  readonly keepsAnswers?: true;
}

/** As in the table of docs/operation/monitoring.md. */
export type PlaceReport = 'silent' | 'warning' | 'stalled' | 'degraded';

export type Broken = 'loss' | 'order' | 'repeats' | 'last value' | 'progress' | 'answers' | 'report';

function isPossible({ kind, dials, place, manner, event, qos, peers, link, library }: Cell): boolean {
  if (link === 'own link' && !event.startsWith('outage')) return false;
  if (peers === 'two peers' && !['pub', 'push', 'work'].includes(kind)) return false;
  if (event === 'close' && (library === 'libnng' || manner === 'hung')) return false;
  if (kind === 'pull' && (qos === 0 || event === 'close')) return false;
  if (event.startsWith('outage') && place !== 'machine') return false;
  if (manner === 'answering' && kind !== 'pair' && kind !== 'work') return false;
  return kind !== 'mqtt' || (dials === 'peer' && library === 'libnng');
}

/** Every combination of these values. */
export function cellsOf<T>(table: Readonly<Record<keyof T, readonly unknown[]>>): T[] {
  return Object.entries<readonly unknown[]>(table).reduce<object[]>(
    (cells, [name, values]) => cells.flatMap((cell) => values.map((value) => ({ ...cell, [name]: value }))),
    [{}],
  ) as T[];
}

export const ALL_CELLS = cellsOf<Cell>(VALUES).filter(isPossible);

export function allPairs(random: Random): Cell[] {
  return coveringPairs(ALL_CELLS, random);
}

/** Cells in which every possible pair of values occurs. Each seed gives others. */
export function coveringPairs<T extends object>(cells: readonly T[], random: Random): T[] {
  const pairsOf = (cell: T): string[] =>
    Object.values(cell).flatMap((first, i, all) => all.slice(i + 1).map((second) => `${first}, ${second}`));
  let lacking = cells.map(pairsOf);
  const open = new Set(lacking.flat());
  const chosen: T[] = [];
  while (open.size > 0) {
    lacking = lacking.map((pairs) => pairs.filter((pair) => open.has(pair)));
    const gains = lacking.map(({ length }) => length);
    const most = Math.max(...gains);
    const cell = random.pick(cells.filter((_, i) => gains[i] === most));
    for (const pair of pairsOf(cell)) open.delete(pair);
    chosen.push(cell);
  }
  return chosen;
}

const USUAL = {
  dials: 'peer',
  manner: 'quick',
  event: 'stop',
  lacks: 'nothing',
  qos: 1,
  peers: 'one peer',
  link: 'far link',
  library: 'libnng',
} as const;
const ANSWERING = { ...USUAL, kind: 'pair', dials: 'gateway', manner: 'answering' } as const;
const OUTAGE = { ...USUAL, place: 'machine', event: 'outage' } as const;
const SILENT = { ...OUTAGE, reports: ['silent'] } as const;
const LAPTOP = { ...SILENT, kind: 'pub', peers: 'two peers', count: 1500, bytes: 400, outageMs: 40_000 } as const;
const IDLE = { ...OUTAGE, idleMs: 55_000, outageMs: 25_000 } as const;
const TRICKLE = { ...OUTAGE, dials: 'gateway', qos: 0, trickles: true, outageMs: 10_000 } as const;
const HUNG = {
  ...USUAL,
  kind: 'push',
  manner: 'hung',
  event: 'wait',
  count: 1500,
  bytes: 400,
  reports: ['stalled', 'degraded'],
} as const;
const NODE = { ...USUAL, library: 'tidegate/nng', place: 'ipc', manner: 'behind', event: 'close' } as const;

/** Cases that need a certain size or time, the longest first. */
export const SIZED_CASES: readonly PlaceCase[] = [
  { ...SILENT, kind: 'pub', link: 'own link', drops: 'without spool', offMs: 150_000, count: 1 },
  {
    ...SILENT,
    kind: 'push',
    peers: 'two peers',
    drops: 'without spool',
    offMs: 100_000,
    count: 2000,
    losesPower: true,
  },
  {
    ...SILENT,
    kind: 'push',
    dials: 'gateway',
    peers: 'two peers',
    drops: 'without spool',
    offMs: 100_000,
    count: 2000,
    losesPower: true,
    reports: [],
  },
  { ...IDLE, kind: 'pub' },
  { ...IDLE, kind: 'work', lacks: 'koffi' },
  { ...IDLE, kind: 'pair', dials: 'gateway', idleMs: 1000, outageMs: 75_000, reports: ['silent', 'degraded'] },
  LAPTOP,
  { ...LAPTOP, dials: 'gateway', qos: 0, drops: 'without spool' },
  { ...OUTAGE, kind: 'push', outageMs: 36_000, reports: ['silent', 'stalled', 'degraded'] },
  { ...SILENT, kind: 'pair', qos: 0, drops: 'with spool', offMs: 30_000, losesPower: true },
  { ...SILENT, kind: 'pair', qos: 0, drops: 'without spool', offMs: 30_000, link: 'own link' },
  { ...USUAL, kind: 'pub', place: 'machine', event: 'wait', isLossy: true, drops: 'without spool' },
  { ...USUAL, kind: 'pair', place: 'machine', event: 'wait', isLossy: true },
  { ...HUNG, kind: 'pair', place: 'ipc', count: 100, bytes: 20, reports: [] },
  { ...HUNG, place: 'container' },
  { ...HUNG, place: 'ipc', lacks: 'sock_diag' },
  { ...HUNG, place: 'ipc', lacks: 'koffi', reports: ['warning'] },
  { ...HUNG, place: 'machine', bytes: 4000, reports: ['warning'] },
  { ...HUNG, place: 'container', manner: 'behind', workMs: 1500, reports: [] },
  { ...IDLE, kind: 'pair', idleMs: 1000, outageMs: 30_000, reports: ['silent'] },
  { ...TRICKLE, kind: 'push', event: 'outage and restart' },
  { ...TRICKLE, kind: 'pub', event: 'outage and kill', drops: 'with spool', count: 1 },
  { ...TRICKLE, kind: 'push', outageMs: 45_000, reports: ['silent', 'stalled', 'degraded'] },
  { ...NODE, kind: 'work', count: 400 },
  { ...NODE, kind: 'push', count: 300, bytes: 1000, workMs: 10 },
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

export function nameOf({
  kind,
  dials,
  place,
  manner,
  event,
  lacks,
  qos,
  peers,
  link,
  library,
  reports: _,
  ...sizes
}: PlaceCase): string {
  const more = Object.entries(sizes).map(([name, value]) => `${name} ${value}`);
  return [
    kind,
    `${dials} dials`,
    place,
    manner,
    event,
    `lacks ${lacks}`,
    `QoS ${qos}`,
    peers,
    link,
    library,
    ...more,
  ].join(', ');
}

export function excused(one: PlaceCase): Broken[] {
  // QoS 0 may be dropped if its connection ends [exception 2].
  const mayDrop = one.qos === 0 && !['outage', 'wait'].includes(one.event);
  return mayDrop ? ['loss', ...excusedByPlace(one)] : excusedByPlace(one);
}

/** What may break where the gateway cannot see a peer read, or reset at a kill [exception 17]. */
function excusedByPlace({ kind, dials, place, manner, event, lacks }: PlaceCase): Broken[] {
  const isHidden = place === 'machine' || (lacks === 'koffi' && place !== 'loopback');
  const isLeftBehind =
    manner === 'hung' ? !['outage', 'wait'].includes(event) : event.endsWith('kill') && manner !== 'quick';
  if (kind === 'pair' && manner === 'answering' && isHidden && isLeftBehind) return ['loss'];
  if (kind === 'push' && dials === 'gateway' && isHidden && isLeftBehind) return ['order', 'last value'];
  return event === 'outage and kill' && lacks === 'koffi' && dials === 'gateway' ? ['last value'] : [];
}
