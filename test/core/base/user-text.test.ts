// The decoding that all user files share.
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { parseJsonText } from '../../../src/core/base/text/json-error.ts';
import { decodeFile, decodeSecret, decodeText, TextError } from '../../../src/core/base/text/user-text.ts';
import { parseJson } from '../../../src/tools/admin/http/body.ts';
import { SAVED } from '../../harness/saved-as.ts';

describe('decodeText', () => {
  test.each(SAVED)('%s gives the same text', (_, save) => {
    expect(decodeText(save('a Küche\n\n厨房 😀\n'))).toBe('a Küche\n\n厨房 😀\n');
  });
  test('removes the marks of joined files and the end-of-file character of DOS', () => {
    expect(decodeText(Buffer.from('\ufeffa\n\ufeffb\n\u001a'))).toBe('a\nb\n');
  });
});

describe('decodeFile', () => {
  /** "厨房" in GBK, whose second bytes may also be ASCII, such as the backslash after it. */
  const GBK = '\xb3\xf8\xb7\xbf\x81\x5c';
  const bytesOf = (text: string): Buffer => Buffer.from(text.replaceAll('@', GBK), 'latin1');
  test.each([
    ['hocon', '# @\na = "x\\"" // @ "\nb = """x"""" # @'],
    ['toml', `# @\na = 'x"\\' # @\nb = """x\\"""y""" # @`],
    ['lines', '# @\n  # @\n// @\ntopic a/#'],
  ] as const)('%s: a comment may be in another encoding', (syntax, text) => {
    expect(decodeFile(bytesOf(text), syntax).split('\n')).toHaveLength(text.split('\n').length);
  });
  test.each([
    ['hocon', '# @\na = "x/# @"', 'line 2, column 10'],
    ['hocon', 'a = "\\"# @"', 'line 1, column 10'],
    ['hocon', 'a = """\n# @\n"""', 'line 2, column 3'],
    ['hocon', 'include "@.conf"', 'line 1, column 10'],
    ['toml', "a = 'x/# @'", 'line 1, column 10'],
    ['toml', "a = '''\n# @\n'''", 'line 2, column 3'],
    ['toml', 'a = """\\"""\n# @\n"""', 'line 2, column 3'],
    ['lines', 'topic a/# out 0 @', 'line 1, column 17'],
    ['json', '{ "a": "# @" }', 'line 1, column 11'],
  ] as const)('%s: %j is refused at %s', (syntax, text, place) => {
    expect(() => decodeFile(bytesOf(text), syntax)).toThrow(`${place}: not UTF-8 text`);
  });
  test('U+FFFD in valid UTF-8 is a character like any other', () => {
    expect(decodeFile(Buffer.from('"\ufffd"'), 'json')).toBe('"\ufffd"');
  });
  test('UTF-16 without a byte order mark is named', () => {
    expect(() => decodeFile(Buffer.from('# a', 'utf16le'), 'lines')).toThrow('UTF-16 without a byte order mark');
  });
});

describe('decodeSecret', () => {
  test('refuses UTF-16 without a byte order mark, which would give another secret', () => {
    const little = Buffer.from('secret\r\n', 'utf16le');
    for (const bytes of [little, Buffer.from(little).swap16()])
      expect(() => decodeSecret(bytes)).toThrow('save it as UTF-8');
  });

  test.each(['token\n  ', 'token\r\n \t\r\n', 'token\n\n \n\n'])('%j reads like a clean file', (text) => {
    expect(decodeSecret(Buffer.from(text))).toBe('token');
  });

  test.each(SAVED)('%s: only the line ends are removed', (_, save) => {
    expect(decodeSecret(save(' pass wörd \n\n\n'))).toBe(' pass wörd ');
  });
});

describe('parseJsonText', () => {
  test.each([
    ['{\n  "a": 1,\n}', 3, 1, 'a comma after the last item'],
    ['{\n  "a": secret\n}', 2, 8, 'invalid symbol'],
    ['{\n  "a": [1 2]\n}', 2, 11, 'comma expected'],
    ['{ “a”: 1 }', 1, 3, 'invalid symbol'],
    ['{ "a":\u00a01 }', 1, 7, 'unexpected character U+00A0'],
    ['{ "a": "secret\n}', 1, 8, 'unexpected end of string'],
    ['{ "a": "sec\\qret" }', 1, 8, 'invalid escape character'],
    ['{ // secret\n}', 1, 3, 'JSON has no comments'],
    ['{ "a": {}, "b": [[], 1', 1, 23, 'the text ends too early'],
    ['{} {}', 1, 4, 'end of file expected'],
    ['', 1, 1, 'the text ends too early'],
  ])('%j fails at line %i, column %i, without quoting the text', (text, line, column, cause) => {
    const message = `line ${line}, column ${column}: not valid JSON: ${cause}`;
    expect(() => parseJsonText(text)).toThrow(expect.objectContaining({ message }));
  });
  test('the body of a request is not quoted either', () => {
    expect(parseJson(Buffer.from('{"password": secret}'))).toEqual({ problem: 'line 1, column 14: invalid symbol' });
  });
  test('finds whatever JSON.parse() refuses', () => {
    const piece = fc.constantFrom(...'{}[]",:\\/*-+.01eEu \t\n\v\f\0\u00a0\u2028', 'true', '"a"');
    const isFound = (pieces: string[]): void => {
      try {
        parseJsonText(pieces.join(''));
      } catch (error) {
        expect(error).toBeInstanceOf(TextError);
        expect(String(error)).not.toContain('nested');
      }
    };
    fc.assert(fc.property(fc.array(piece, { maxLength: 6 }), isFound), { seed: 1, numRuns: 5000 });
  });
  test('finds a stray character at the end of any document', () => {
    const strayIsFound = (json: string): void => {
      expect(() => parseJsonText(`${json}\n?`)).toThrow('line 2, column 1');
    };
    fc.assert(fc.property(fc.json(), strayIsFound), { seed: 1 });
  });
  test('deep nesting does not overflow the stack', () => {
    expect(() => parseJsonText('['.repeat(200_000))).toThrow('nested too deeply');
  });
});
