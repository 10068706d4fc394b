// Runs flow scripts and explains a breach with the smallest script that shows it.
import { shrink } from '../shrink.ts';
import { type Breach, judgeFlow } from './judge.ts';
import { playFlow } from './rig.ts';
import type { FlowScript } from './script.ts';

export async function tryFlow(script: FlowScript): Promise<Breach[]> {
  return judgeFlow(await playFlow(script));
}

export async function explainFlow(script: FlowScript, { invariant }: Breach): Promise<string> {
  const breaches = async (one: FlowScript) => (await tryFlow(one)).filter((breach) => breach.invariant === invariant);
  const small = await shrink(script, async (one) => (await breaches(one)).length > 0);
  return [JSON.stringify(small), ...(await breaches(small)).map(({ text }) => text)].join('\n');
}
