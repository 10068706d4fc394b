// The cuts of a change as a list for people. The id of a cut follows from what its sentence names, without the figures,
// so accepting an id accepts that sentence and no other. A client counts by its login there, since many devices make
// up a client id for each connection. Pure.

import { createHash } from 'node:crypto';
import { receiverKindOf } from '../../core/base/receivers.ts';
import { brief } from '../../core/base/text/brief.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import type { CutJson } from '../../tools/admin/api/keeping.ts';

/** Their ids must fit into the target of a request. */
const MOST_CUTS = 200;
/** Of each list of a cut: the entries in its sentence, and in its JSON. */
const NAMED = 3;
const LISTED = 20;
const NAME_CHARACTERS = 100;

type Named = Readonly<Record<'topics' | 'sources' | 'receivers', string>>;

export interface CutDraft extends Partial<Readonly<Record<keyof Named, readonly string[]>>> {
  readonly kind: CutJson['kind'];
  /** What the sentence says besides its lists and figures. */
  readonly detail?: string;
  readonly sentence: (named: Named) => string;
}

/** @param logins those of clients, by party */
export function cutOf(draft: CutDraft, logins: ReadonlyMap<string, string> = new Map()): CutJson {
  const { kind, detail = '', topics = [], sources = [], receivers = [] } = draft;
  const lasting = (parties: readonly string[]): string[] =>
    [...new Set(parties.map((party) => logins.get(party) ?? party))].sort();
  const lists = [topics, lasting(sources), lasting(receivers)].map((list) => [
    list.slice(0, NAMED),
    list.length > NAMED,
  ]);
  const id = createHash('sha256')
    .update(JSON.stringify([kind, detail, lists]))
    .digest('hex')
    .slice(0, 10);
  const named = {
    topics: series(topics, String),
    sources: namesOf(sources),
    receivers: namesOf(receivers),
  };
  const [someTopics, someSources, someReceivers] = [topics, sources, receivers].map((list) => list.slice(0, LISTED));
  return { id, kind, text: draft.sentence(named), topics: someTopics, sources: someSources, receivers: someReceivers };
}

/** What has made a trial fail. */
export function triedCut(problem: string): CutJson {
  return cutOf({ kind: 'trial', detail: problem, sentence: () => phrase('cutTrial', { problem }) });
}

/** The last entry of a list that is too long stands for the rest. */
export function listed(cuts: readonly CutJson[]): CutJson[] {
  if (cuts.length <= MOST_CUTS) return [...cuts];
  const sentence = (): string => phrase('cutMore', { n: cuts.length - MOST_CUTS });
  return [...cuts.slice(0, MOST_CUTS), cutOf({ kind: 'more', sentence })];
}

/** The first few of these sources or receivers, for a sentence. */
export function namesOf(parties: readonly string[]): string {
  return series(parties, nameOf);
}

export function series(list: readonly string[], shown: (one: string) => string): string {
  const names = list.slice(0, NAMED).map((one) => shown(brief(one, NAME_CHARACTERS)));
  return names.join(', ') + (list.length > NAMED ? ` and ${list.length - NAMED} more` : '');
}

function nameOf(party: string): string {
  const [, kind, name] = /^([\w ]+):(.*)$/s.exec(party) ?? [];
  if (kind === undefined) return receiverKindOf(party) === undefined ? 'any source' : `the ${party}`;
  return `${kind === 'nng' || kind === 'mqtt' ? 'bridge' : kind} "${name}"`;
}
