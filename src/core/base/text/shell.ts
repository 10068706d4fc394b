// Puts users' text into a command that a message suggests. Source: POSIX, "Shell Command Language", section 2.2.

/** Quotes the text if a shell would not take it as one literal word. */
export function shellWord(text: string): string {
  return /^[\w@:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
