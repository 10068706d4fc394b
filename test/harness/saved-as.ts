// The ways in which editors and shells save one and the same text, for tests of everything that reads a user's file.

const crlf = (text: string): string => text.replaceAll('\n', '\r\n');

/** Each turns a text with LF line ends into the bytes of a file. */
export const SAVED: readonly (readonly [name: string, save: (text: string) => Buffer])[] = [
  ['LF', (text) => Buffer.from(text)],
  ['CRLF', (text) => Buffer.from(crlf(text))],
  ['CR', (text) => Buffer.from(text.replaceAll('\n', '\r'))],
  ['CR CR LF', (text) => Buffer.from(crlf(crlf(text)))],
  ['UTF-8 with a byte order mark', (text) => Buffer.from(`\ufeff${crlf(text)}`)],
  ['UTF-16 as PowerShell writes it', (text) => Buffer.from(`\ufeff${crlf(text)}`, 'utf16le')],
  ['UTF-16 big-endian', (text) => Buffer.from(`\ufeff${text}`, 'utf16le').swap16()],
];

/** For texts whose comments alone go beyond ASCII. */
export const WINDOWS_1252 = ['Windows-1252', (text: string): Buffer => Buffer.from(crlf(text), 'latin1')] as const;
