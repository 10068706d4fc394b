// Finds a substitution that stays literal text: HOCON substitutes only outside quotes, and TOML never does. Pure.
// Source: HOCON.md, "Substitutions".
import { variableFor } from '../overrides.ts';
import { isToml } from '../problem.ts';
import { parsePath } from '../text/hocon.ts';
import type { ScalarNode } from '../text/node.ts';

const SUBSTITUTION = /\$\{\??([A-Za-z_][\w.-]{0,100})\}/g;
/** A topic, a path or a name. A URL or a header may hold credentials, so it is not repeated in a warning. */
const SHOWABLE = /^[\w/+#.?{}$-]{1,100}$/;

/** Placeholders of the gateway or of other brokers, which notation.ts explains. */
const PLACEHOLDERS: readonly string[] = ['clientid', 'client_id', 'username', 'topic'];

export interface TextUse {
  readonly secret?: boolean;
  /** The key's own check knows the variables that the gateway fills in while it runs. */
  readonly variables?: true;
}

/** The warning about a value from a file, with the form that works; null if there is nothing to warn of. */
export function literalSubstitution(
  { text, at }: ScalarNode,
  path: string,
  { secret, variables }: TextUse,
): string | null {
  if (variables === true || at.line === 0) return null;
  const opened = text.replace(SUBSTITUTION, (whole, name: string) =>
    !secret && PLACEHOLDERS.includes(name) ? whole : `"${whole}"`,
  );
  if (opened === text) return null;
  if (isToml(at.file)) return `\${...} is not substituted in TOML; ${environmentAdvice(path)}`;
  const working = secret || !SHOWABLE.test(text) ? `"text"\${NAME}"text"` : `"${opened}"`.replaceAll('""', '');
  return `\${...} is not substituted inside quotes; write ${working}`;
}

/** Not `--set`, which shows a secret to everybody who can list processes. */
function environmentAdvice(path: string): string {
  const keys = parsePath(path);
  // No variable reaches into a list, and shells and systemd take only plain names.
  if (keys === null || keys.some((key) => /\W|__/.test(key)))
    return 'write the value, or move this setting to tidegate.d/NAME.conf, where HOCON substitutes it';
  const variable = variableFor(keys);
  return `leave the key out, and set ${variable} in the environment, or ${variable}_FILE to a file with the value`;
}
