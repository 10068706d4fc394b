// Forces guesses by seed, as FoundationDB's BUGGIFY does. Each estimate is wrapped in a call while its file is loaded,
// so the shipped code has no trace of this.
import { readdirSync, readFileSync } from 'node:fs';
import { register } from 'node:module';
import { transformSync } from 'esbuild';
import { Random } from '../../harness/random.ts';
import { type Forced, GUESSES, type Guess } from './guesses.ts';

const SRC = new URL('../../../src/', import.meta.url);
const LOADER = `let sources;
  export const initialize = (given) => { sources = given; };
  export const load = (url, context, next) =>
    sources.has(url) ? { format: 'module', source: sources.get(url), shortCircuit: true } : next(url, context);`;

/** The files that guess, as JavaScript by their URL. Throws if the code of a guess is not found exactly once. */
export function forcedSources(guesses = GUESSES): Map<string, string> {
  const names = readdirSync(SRC, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  const files = names.map((name) => new URL(name, SRC)).map((url) => ({ url, text: readFileSync(url, 'utf8') }));
  const stale: string[] = [];
  for (const [index, { code }] of guesses.entries()) {
    const [before, estimate, after] = code.split(/[«»]/);
    const plain = before + estimate + after;
    const hits = files.flatMap((file) => Array.from(file.text.split(plain).slice(1), () => file));
    if (hits.length !== 1) stale.push(`${hits.length} times: ${code}`);
    else hits[0].text = hits[0].text.replace(plain, () => `${before}forceGuess(${index}, ${estimate})${after}`);
  }
  if (stale.length > 0) throw new Error(`Update test/search/guesses/guesses.ts. src has\n${stale.join('\n')}`);
  const changed = files.filter(({ text }) => text.includes('forceGuess('));
  return new Map(changed.map(({ url, text }) => [url.href, transformSync(text, { loader: 'ts' }).code]));
}

export class Forcing {
  /** False while progress is judged. */
  applies: () => boolean = () => true;
  /** How often forcing has changed each guess, in all runs and in this one. */
  readonly counts = new Map<Guess, number>();
  readonly changed = new Set<Guess>();
  private plans = new Map<Guess, { value: Forced; percent: number; random: Random }>();

  /** Call before anything of src is imported. */
  install(): void {
    register(`data:text/javascript,${encodeURIComponent(LOADER)}`, { data: forcedSources() });
    Reflect.set(globalThis, 'forceGuess', (index: number, estimate: Forced) => this.decide(GUESSES[index], estimate));
  }

  /** Chooses a third of the guesses, each with a value and a frequency. `only` narrows that choice. */
  draw(seed: number, only: RegExp): void {
    const seeds = new Random(~seed);
    // The jitter of reconnects decides which estimate comes when.
    Math.random = () => seeds.next() / 2 ** 32;
    this.plans.clear();
    this.changed.clear();
    for (const guess of GUESSES) {
      const random = new Random(seeds.next());
      if (random.below(3) > 0 || guess.values.length === 0 || !only.test(guess.that)) continue;
      this.plans.set(guess, { value: random.pick(guess.values), percent: random.pick([5, 30, 100]), random });
    }
  }

  describe(): string {
    const plans = [...this.plans].filter(([guess]) => this.changed.has(guess));
    return plans.map(([{ that }, { value, percent }]) => `${that}: ${value} in ${percent} %`).join('; ');
  }

  private decide(guess: Guess, estimate: Forced): Forced {
    const plan = this.plans.get(guess);
    if (plan === undefined || plan.value === estimate || !this.applies()) return estimate;
    if (plan.random.below(100) >= plan.percent) return estimate;
    this.counts.set(guess, (this.counts.get(guess) ?? 0) + 1);
    this.changed.add(guess);
    return plan.value;
  }
}
