// The decoding that all user files share.
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import {
  decodeSecret,
  decodeText,
  JsonTextError,
  parseJsonText,
  undecodableAt,
} from '../../src/base/text/user-text.ts';
import { SAVED } from '../harness/saved-as.ts';

describe('decodeText', () => {
  test.each(SAVED)('%s gives the same text', (_, save) => {
    expect(decodeText(save('a Küche\n\n厨房 😀\n'))).toBe('a Küche\n\n厨房 😀\n');
  });
  test('removes the marks of joined files and the end-of-file character of DOS', () => {
    expect(decodeText(Buffer.from('\ufeffa\n\ufeffb\n\u001a'))).toBe('a\nb\n');
  });
  test('marks bytes that are not UTF-8, and no valid character', () => {
    expect(undecodableAt(decodeText(Buffer.from('a\nKüche', 'latin1')))).toBe(3);
    expect(undecodableAt(decodeText(Buffer.from('\ufffd \u{1f4ff}')))).toBe(-1);
  });
});

describe('decodeSecret', () => {
  test.each(SAVED)('%s: only the line ends are removed', (_, save) => {
    expect(decodeSecret(save(' pass wörd \n\n\n'))).toBe(' pass wörd ');
  });
});

describe('parseJsonText', () => {
  test.each([
    ['{\n  "a": 1,\n}', 3, 1],
    ['{\n  "a": secret\n}', 2, 8],
    ['{\n  "a": [1 2]\n}', 2, 11],
    ['{ “a”: 1 }', 1, 3],
    ['{ "a": "x\n}', 1, 10],
    ['{ "a": {}, "b": [[], 1', 1, 23],
    ['{} {}', 1, 4],
    ['', 1, 1],
  ])('%j fails at line %i, column %i, without quoting the text', (text, line, column) => {
    expect(() => parseJsonText(text)).toThrow(new RegExp(`^line ${line}, column ${column}: not valid JSON$`));
  });
  test('finds a stray character at the end of any document', () => {
    const strayIsFound = (json: string): void => {
      expect(() => parseJsonText(`${json}\n?`)).toThrow('line 2, column 1');
    };
    fc.assert(fc.property(fc.json(), strayIsFound), { seed: 1 });
  });
  test('deep nesting does not overflow the stack', () => {
    expect(() => parseJsonText('['.repeat(200_000))).toThrow(JsonTextError);
  });
});
