// Keeps a configuration starting that depends on a reset (text/assembly.ts) having no effect. Up to version 1.0.0, a
// reset did not reach beyond its own braces or file, so the block after it may lack keys that it still inherited. Only
// the resets that would stop the start are ignored, and each gets a warning.
import { ConfigError, type Problem } from './problem.ts';
import { ACCESS } from './sink.ts';
import { Assembly } from './text/assembly.ts';

/** The configuration is loaded once for each reset. */
const MAX_RESETS = 100;

/** Throws the error of the first reading if ignoring resets does not cure it. */
export function withUsableResets<T>(load: (assembly: Assembly) => T): { result: T; warnings: Problem[] } {
  const attempt = (assembly: Assembly): T | ConfigError => {
    try {
      return load(assembly);
    } catch (error) {
      if (error instanceof ConfigError) return error;
      throw error;
    }
  };
  const first = new Assembly();
  const strict = attempt(first);
  if (!(strict instanceof ConfigError)) return { result: strict, warnings: [] };
  const { resets } = first;
  if (resets.size === 0 || resets.size > MAX_RESETS) throw strict;
  const ignored = new Set(resets.keys());
  const lenient = attempt(new Assembly(ignored));
  if (lenient instanceof ConfigError) throw strict;
  let result: T = lenient;
  const warnings: Problem[] = [];
  for (const [place, at] of resets) {
    ignored.delete(place);
    const next = attempt(new Assembly(ignored));
    if (next instanceof ConfigError) {
      ignored.add(place);
      const [{ key, message }] = next.problems;
      const meanwhile = 'until you correct that, this line is ignored and the earlier keys of its block stay in force';
      warnings.push({ at, key, message: `${message}; ${meanwhile}`, ...ACCESS });
    } else result = next;
  }
  return { result, warnings };
}
