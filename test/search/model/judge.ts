// Whether the model can explain a trace. Where the model says `perhaps`, a wrong guess shows only later: the trace is
// then read again with one guess changed, starting from the reading that got furthest.
import { follow } from './broker/broker.ts';
import { Crash } from './broker/crash.ts';
import { Difference, Model } from './broker/state.ts';
import type { Settings } from './script.ts';
import type { Entry, Written } from './trace.ts';

/** Readings without progress after which a difference stands. Too few give false alarms; they never hide a fault. */
const PATIENCE = 1000;

export interface Finding {
  /** Index of the entry that cannot be explained. */
  readonly at: number;
  readonly clause: string;
  readonly text: string;
}

interface Reading {
  readonly finding: Finding;
  /** The finding, and the entries at which there was a choice about its message. */
  readonly conflict: string;
  /** Guesses, as "entry.number", that were answered with true. */
  readonly affirmed: readonly string[];
  /** Guesses that have not been changed yet, in the order they were made. */
  readonly untried: string[];
}

/** Null if the whole trace is explained. */
function read(
  settings: Settings,
  trace: readonly Entry[],
  affirmed: readonly string[],
  written?: Written,
): Reading | null {
  const guesses: { guess: string; payload?: string }[] = [];
  let at = 0;
  let number = 0;
  const perhaps = (payload?: string): boolean => {
    const guess = `${at}.${number++}`;
    guesses.push({ guess, payload });
    return affirmed.includes(guess);
  };
  const ahead: Model['ahead'] = ({ name }) => {
    let end = at;
    while (end < trace.length && trace[end].is !== 'quiet') end++;
    return trace.slice(at + 1, end).filter((entry) => 'link' in entry && entry.link === name);
  };
  const model = new Model(settings, perhaps, ahead, () => trace.slice(at + 1));
  if (written !== undefined) model.wasWritten = (clientId, payload) => written.has(`${clientId} ${payload}`);
  try {
    for (let crash: Crash | null = null; at < trace.length; at++, number = 0) {
      // The kill may have come before the end of this connection was stored.
      if (crash !== null && trace[at].is === 'closed' && model.perhaps()) continue;
      follow(model, trace[at]);
      if (trace[at].is === 'doomed') {
        const end = trace.findIndex((entry, i) => i > at && entry.is === 'killed');
        crash = new Crash(model, trace.slice(at, end));
        if (!crash.stored) at = end - 1;
      } else if (trace[at].is === 'killed') {
        crash?.finish();
        crash = null;
      }
    }
    return null;
  } catch (error) {
    if (!(error instanceof Difference)) throw error;
    const entry = trace[at];
    const named = `${error.message} ${'packet' in entry && 'payload' in entry.packet && `"${entry.packet.payload}"`}`;
    const relevant = guesses.filter(({ payload }) => payload === undefined || named.includes(`"${payload}"`));
    const untried = relevant.map(({ guess }) => guess);
    const finding = { at, clause: error.clause, text: error.message.replace(/\.{4,}/, '...') };
    const choices = relevant.filter(({ guess, payload }) => payload !== undefined && guess.endsWith('.0'));
    return { finding, conflict: JSON.stringify([finding, choices]), affirmed, untried };
  }
}

/** The first thing in the trace that a correct broker would not have done, or null. */
export function judge(settings: Settings, trace: readonly Entry[], written?: Written): Finding | null {
  const first = read(settings, trace, [], written);
  if (first === null) return null;
  const readings = [first];
  /** Those that ended where their origin did: the guess probably does not matter. They get every fourth turn. */
  const unchanged: Reading[] = [];
  const seen = new Set(['']);
  const conflicts = new Set([first.conflict]);
  for (let left = PATIENCE; left > 0; ) {
    const base = (left % 4 === 1 ? [...unchanged, ...readings] : [...readings, ...unchanged]).find(
      (reading) => reading.untried.length > 0,
    );
    const guess = base?.untried.pop();
    if (base === undefined || guess === undefined) break;
    const others = base.affirmed.filter((one) => one !== guess);
    const affirmed = others.length < base.affirmed.length ? others : [...others, guess].sort();
    if (seen.has(affirmed.join())) continue;
    seen.add(affirmed.join());
    const next = read(settings, trace, affirmed, written);
    if (next === null) return null;
    left = next.finding.at > readings[0].finding.at ? PATIENCE : left - 1;
    // A guess that led to an earlier failure may still be right, if one that follows from it is changed too.
    if (next.finding.at < base.finding.at) next.untried.splice(0, next.untried.indexOf(guess) + 1);
    // A guess that leads to a new conflict does matter, even if the reading ends at the same entry.
    if (!conflicts.has(next.conflict)) readings.unshift(next);
    else (next.finding.at === base.finding.at ? unchanged : readings).push(next);
    conflicts.add(next.conflict);
    readings.sort((a, b) => b.finding.at - a.finding.at);
  }
  return readings[0].finding;
}
