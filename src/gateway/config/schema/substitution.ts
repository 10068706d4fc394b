// Finds a substitution that stays literal text: HOCON substitutes only outside quotes, and TOML never does. Pure.
// Source: HOCON.md, "Substitutions".
import { isToml } from '../problem.ts';
import { parsePath } from '../text/hocon.ts';
import type { ScalarNode } from '../text/node.ts';

const SUBSTITUTION = /\$\{\??([A-Za-z_][\w.-]{0,100})\}/g;
/** A topic, a path or a name. A URL or a header may hold credentials, so it is not repeated in a warning. */
const SHOWABLE = /^[\w/+#.?{}$-]{1,100}$/;

/** How shells, Windows and other programs refer to a variable, as a whole value or as its last word. */
const VARIABLE = /(?:^|\s)(?:\$([A-Za-z_]\w*)|%([A-Za-z_]\w*)%|\$?\{env[.:]([A-Za-z_]\w*)\})$/;
const ONLY_SUBSTITUTION = /^\$\{\??([A-Za-z_]\w*)\}$/;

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

/**
 * The error about a secret that names a variable instead of having its value; null if it does not. Anybody could
 * guess such a secret. A password may begin with `$` by chance, so most forms count only if that variable is set.
 */
export function unreadVariable(
  { text, at }: ScalarNode,
  path: string,
  isSet: (name: string) => boolean,
): string | null {
  const names = [
    ...(VARIABLE.exec(text)?.slice(1) ?? []),
    ...[...text.matchAll(SUBSTITUTION)].map((found) => found[1]),
  ];
  const name = ONLY_SUBSTITUTION.exec(text)?.[1] ?? names.find((one) => one !== undefined && isSet(one));
  if (name === undefined) return null;
  const fault = `this text would be the secret itself, since the variable ${name} is not read here`;
  // The environment and --set are literal by design, so only a reference that a unit or script left unexpanded counts.
  if (at.line === 0) return text.replaceAll(/[$%{}]/g, '') === name ? `${fault}; give its value` : null;
  return `${fault}; ${isToml(at.file) ? environmentAdvice(path) : `write \${${name}} outside the quotes`}`;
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

/** Of the variables that override keys. */
export const OVERRIDE_PREFIX = 'TIDEGATE__';

/** The variable of the environment that sets a key. */
export function variableFor(path: readonly string[]): string {
  return OVERRIDE_PREFIX + path.join('__');
}
