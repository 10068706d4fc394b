// Says how to write in TOML what somebody has written as in HOCON, YAML or a shell. Pure. Of a value, which may be a
// secret, it repeats only a size or a duration.

const STRINGS = /"(?:[^"\\]|\\.)*"|'[^']*'/g;
const BARE_VALUE = /([\w.-]*)\s*=\s*(\[\s*)?([^\s"'[\]{][^,\]}]*)/g;
const VALID_BARE = /^(?:true|false|[+-]?(?:0|[1-9][\d_]*)(?:\.\d+)?(?:e[+-]?\d+)?|0[xob][\da-fA-F_]+)$/;
const QUANTITY = /^\d{1,9}(?:\.\d+)? ?(?:[kmg]i?b?|b|ms|[shd]|\/[smh])$/i;
/** A password such as 1234s looks like a duration. */
const SECRET_KEY = /password|secret|token|psk|headers/i;
/** A longer line is no ordinary mistake, and would make the patterns slow. */
const MAX_LINE = 1000;

/** They see the line without its comment, and with every string emptied. */
const FORMS: readonly (readonly [RegExp, string])[] = [
  [/(?:^|\s)\/\/|^;/, 'a comment begins with #'],
  [/^include\b(?!\s*=)/, 'there is no include; put further keys into tidegate.d/NAME.conf, in HOCON'],
  [/\$\{/, `\${...} is not substituted; leave the key out, and set TIDEGATE__section__key in the environment`],
  [/^[\w."-]+\s*\{/, 'a block begins with a line [section], without braces; a file in HOCON needs the ending .conf'],
  [/^[\w."-]+\s*:/, 'write key = value, and put a name with a colon in quotes'],
  [/^[\w."-]+\s*\+=/, 'there is no +=; write the whole list'],
  [/\{[^}]*$/, '{ ... } must end on its line; for a longer block write [section], or [[section.list]] in a list'],
  [/^\[*[\w.-]*[^\w\s."=[\]{},-][^=]*(?:=|\]$)/, 'a name with other characters than A-Z, 0-9, _ and - needs quotes'],
];

function valueAdvice(context: string, key: string, value: string, isInList: boolean): string {
  if (isInList) return 'each text in a list needs quotes';
  if (value === 'null') return 'there is no null; leave the key out to get its default';
  if (/^(?:true|false|on|off|yes|no)$/i.test(value)) return 'write true or false, or put a text in quotes';
  const isShown = QUANTITY.test(value) && !SECRET_KEY.test(context);
  return `this value needs quotes: write ${key || 'key'} = "${isShown ? value : '...'}"`;
}

/** The mend for a line below the header `table`, at which the parser has stopped with `message`; null if unknown. */
export function tomlAdvice(line: string, message: string, table: string): string | null {
  if (line.length > MAX_LINE || message === 'Invalid Datetime') return null;
  if (/escape|unicode/i.test(message)) return "write \\\\ for a backslash, or put the text in 'single quotes'";
  if (/redefine/i.test(message))
    return `${message}; a key or [table] may appear once, and each entry of a list begins with [[...]]`;
  const code = line.replace(STRINGS, '""').replace(/#.*/, '').trim();
  if (/["']/.test(code.replaceAll('""', ''))) return null;
  const form = FORMS.find(([pattern]) => pattern.test(code));
  if (form !== undefined) return form[1];
  for (const [, key, list, value] of code.matchAll(BARE_VALUE))
    if (!VALID_BARE.test(value.trim())) return valueAdvice(`${table} ${code}`, key, value.trim(), list !== undefined);
  if (/^[^[{]*,/.test(code) && code.includes('=')) return 'write each key on a line of its own, without a comma';
  return /^[{"]/.test(code) && /comma/.test(message) ? 'the entries of a list need commas between them' : null;
}
