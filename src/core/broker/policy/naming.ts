// Substitutes %c (client id) and %u (username) in configured topics. Used by rewrite.ts and topics.ts. A name must be
// exactly one topic level: with "/", "+" or "#" it could reach another client's topics, so the substitution fails.
import type { Template } from '../../mqtt/template.ts';

/** The names of one client. */
export interface Names {
  readonly clientId: string;
  readonly username: string | null;
}

const VARIABLE = /%[cu]/g;

/** Whether `text` contains %c or %u. */
function hasNames(text: string): boolean {
  return text.includes('%c') || text.includes('%u');
}

/** Substitutes the client's names. Returns null if a required name is missing or not a single topic level. */
export function withNames(text: string, names: Names): string | null {
  if (!hasNames(text)) return text;
  let fits = true;
  const filled = text.replace(VARIABLE, (variable, at: number) => {
    const name = variable === '%c' ? names.clientId : (names.username ?? '');
    // A leading "$" would turn it into a special topic.
    if (name === '' || /[/+#\0]/.test(name) || (at === 0 && name.startsWith('$'))) fits = false;
    return name;
  });
  return fits ? filled : null;
}

/** Applies withNames() to a template; null if that fails. Only configured text is substituted, never a capture. */
export function templateFor(template: Template, names: Names): Template | null {
  const parts: Template['parts'][number][] = [];
  for (const part of template.parts) {
    const text = part.kind === 'text' ? withNames(part.text, names) : null;
    if (part.kind !== 'text') parts.push(part);
    else if (text === null) return null;
    else parts.push({ kind: 'text', text });
  }
  return { ...template, parts };
}
