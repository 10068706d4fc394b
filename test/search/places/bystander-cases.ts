// The table of bystanders: a receiver's machine is away, and traffic that has nothing to do with it must go on.
import type { Random } from '../../harness/random.ts';
import { cellsOf, coveringPairs } from './cases.ts';

const VALUES = {
  kind: ['pub', 'push', 'pair', 'work'],
  dials: ['peer', 'gateway'],
  overflow: ['block', 'drop_oldest'],
  keeps: ['spool', 'no spool'],
  /** A long one outlasts the outage. */
  expiry: ['no expiry', 'short expiry', 'long expiry'],
  qos: [1, 0],
  event: ['outage', 'outage and restart', 'outage and reload'],
  /** The second peer is quick, and on the gateway's machine. */
  peers: ['one peer', 'two peers'],
  /** Abandoned sessions on `#` have been offered more pictures than the store holds. */
  sessions: ['no sessions', 'abandoned sessions'],
} as const;

export type BystanderCase = { readonly [Name in keyof typeof VALUES]: (typeof VALUES)[Name][number] };

export const BYSTANDER_CELLS = cellsOf<BystanderCase>(VALUES).filter(({ kind, overflow, keeps, peers }) =>
  kind === 'work' ? overflow === 'block' && keeps === 'spool' : kind !== 'pair' || peers === 'one peer',
);

const USUAL = {
  dials: 'gateway',
  keeps: 'no spool',
  expiry: 'no expiry',
  qos: 1,
  event: 'outage',
  peers: 'one peer',
  sessions: 'no sessions',
} as const;
const PUSH = { ...USUAL, kind: 'push', overflow: 'block' } as const;
const PERISHABLE = { ...USUAL, kind: 'pub', overflow: 'drop_oldest', expiry: 'long expiry' } as const;

export const USUAL_BYSTANDERS: readonly BystanderCase[] = [
  PUSH,
  { ...PUSH, qos: 0, event: 'outage and restart' },
  PERISHABLE,
  { ...PERISHABLE, dials: 'peer' },
  { ...PERISHABLE, expiry: 'short expiry' },
  { ...PUSH, kind: 'work', keeps: 'spool', dials: 'peer', sessions: 'abandoned sessions' },
];

export function bystanderPairs(random: Random): BystanderCase[] {
  return coveringPairs(BYSTANDER_CELLS, random);
}

export function bystanderName(one: BystanderCase): string {
  const shown = { ...one, dials: `${one.dials} dials`, qos: `QoS ${one.qos}` };
  return ['bystander', ...Object.keys(VALUES).map((name) => shown[name as keyof BystanderCase])].join(', ');
}

/** Its frames go to the kernel during the outage, where nothing expires and nothing is lost in a stop. */
export function writesThrough({ kind, dials, overflow, keeps, peers }: BystanderCase): boolean {
  return kind === 'push' && dials === 'gateway' && overflow === 'block' && keeps === 'no spool' && peers === 'one peer';
}

/** After a restart in an outage, the kernel may still deliver old frames of the earlier connection [exception 17]. */
export function mayBeLate({ dials, overflow, keeps, event }: BystanderCase): boolean {
  return dials === 'gateway' && event === 'outage and restart' && keeps === 'no spool' && overflow !== 'block';
}

/** The table "Who can make a publisher wait" of docs/reference/exceptions.md. No queue gets full here. */
export function mayMakeWait(one: BystanderCase): boolean {
  const hasNoPeer = one.peers === 'one peer' && (!writesThrough(one) || one.event === 'outage and restart');
  return one.qos > 0 && one.overflow === 'block' && one.keeps === 'no spool' && hasNoPeer;
}
