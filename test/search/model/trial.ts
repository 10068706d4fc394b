// One script from start to verdict, and the report of a difference. Used by run.ts and the tests of this folder.
import { GatewaySubject } from './gateway.ts';
import { type Finding, judge } from './judge.ts';
import { play } from './play.ts';
import type { Script } from './script.ts';
import { shrink } from './shrink.ts';
import { describe, type Entry } from './trace.ts';

export interface Outcome {
  readonly trace: readonly Entry[];
  readonly finding: Finding | null;
}

export type Trial = (script: Script) => Promise<Outcome>;

export const tryGateway: Trial = async (script) => {
  const { settings = {} } = script;
  const { trace, written, losses } = await play(script, await GatewaySubject.open(settings));
  if (losses.length > 0) return { trace, finding: { at: trace.length, clause: 'ledger', text: losses[0] } };
  return { trace, finding: judge(settings, trace, written) };
};

/** The trace up to the difference, and the difference. */
export function report({ trace, finding }: Outcome): string {
  const shown = trace.slice(0, (finding?.at ?? Infinity) + 1).filter(({ is }) => is !== 'quiet' && is !== 'opened');
  return [...shown.map(describe), finding ? `=> ${finding.text} [${finding.clause}]` : '=> no difference'].join('\n');
}

/** The smallest script found that breaks the same clause, as JSON, with its report. */
export async function explain(trial: Trial, script: Script, { clause }: Finding): Promise<string> {
  const small = await shrink(script, async (part) => (await trial(part)).finding?.clause === clause);
  return `${JSON.stringify(small)}\n${report(await trial(small))}`;
}
