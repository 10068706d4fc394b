// What still lacks its Chinese. The console shows such a text in English, so only a release must have none:
// `make untranslated` lists them, and fails if there are any.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { DROP_DETAILS, DROP_REASONS } from '../../../src/core/base/drops.ts';
import { PHRASES } from '../../../src/core/base/text/phrases.ts';
import { reasonText } from '../../../src/core/mqtt/reason.ts';
import { connackText } from '../../../src/features/connection-test/texts.ts';
import { configKeys } from '../../../src/gateway/edits/keys.ts';
import { CODES } from '../../../src/tools/admin/http/answer.ts';
import { CHINESE } from '../../../src/tools/console/chinese/chinese.ts';
import { ERRORS, REFUSALS } from '../../../src/tools/console/chinese/errors.ts';
import { KEY_TEXTS } from '../../../src/tools/console/chinese/keys/keys.ts';
import { CHINESE_PHRASES } from '../../../src/tools/console/chinese/phrases.ts';
import { changedSections, currentDigests, recordedDigests } from '../../docs/translations.ts';

const SRC = path.join(import.meta.dirname, '../../../src');

export function pageSources(): string[] {
  return readdirSync(SRC, { recursive: true, encoding: 'utf8' })
    .filter((name) => /\/console\/.*\.tsx?$/.test(name) && !/(chinese\w*|singulars)\.ts$/.test(name))
    .map((name) => readFileSync(path.join(SRC, name), 'utf8'));
}

/** The texts that pages pass to t(). */
export function textsIn(sources: readonly string[]): Set<string> {
  return new Set(sources.flatMap((source) => [...source.matchAll(/\bt\(\s*'([^']+)'/g)].map((found) => found[1])));
}

/** One line for each, with the place that needs the change. */
function untranslated(): string[] {
  const lacking = (place: string, wanted: Iterable<string | number>, table: object): string[] =>
    [...wanted].filter((one) => !Object.hasOwn(table, one)).map((one) => `src/tools/console/chinese/${place}: ${one}`);
  const keyTexts = new Set(configKeys().map(({ text }) => text));
  const dropTexts = [...Object.values(DROP_REASONS), ...Object.values(DROP_DETAILS)].flatMap((row) =>
    'summary' in row ? [row.text, row.summary] : row.text,
  );
  const codes = Array.from({ length: 0x80 }, (_, i) => 0x80 + i);
  const explained = codes.filter((code) => connackText(code, 5).text !== reasonText(code));
  return [
    ...lacking('', textsIn(pageSources()), CHINESE),
    ...lacking('drops.ts', dropTexts, CHINESE),
    ...lacking('phrases.ts', Object.keys(PHRASES), CHINESE_PHRASES),
    ...lacking('errors.ts', Object.keys(CODES), ERRORS),
    ...lacking('errors.ts', [1, 2, 3, 4, 5, ...explained], REFUSALS),
    ...lacking('keys/', keyTexts, KEY_TEXTS),
    ...Object.keys(KEY_TEXTS)
      .filter((text) => !keyTexts.has(text))
      .map((text) => `src/tools/console/chinese/keys/: no key has this text any more: ${text}`),
    ...changedSections(currentDigests(), recordedDigests()).map(
      (section) => `docs/zh: update it, then run make translated: ${section}`,
    ),
  ];
}

if (process.argv[1] === import.meta.filename) {
  const lines = untranslated();
  console.log(lines.length === 0 ? 'Everything is translated.' : lines.join('\n'));
  process.exitCode = lines.length === 0 ? 0 : 1;
}
