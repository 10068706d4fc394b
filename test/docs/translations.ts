// Which text of each English section its Chinese one was translated from. `make translated` records today's texts.
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

const DOCS = path.resolve(import.meta.dirname, '../../docs');
const RECORD = path.resolve(import.meta.dirname, '../vectors/translations.json');

/** By page and heading. */
export type Digests = Record<string, string>;

/** Line breaks do not count, and neither do code blocks, which another test compares. */
export function digestsOf(name: string, text: string): Digests {
  const sections = text.replaceAll(/^```[\s\S]*?^```$/gm, '').split(/^(?=#+ )/m);
  const digest = (section: string): string =>
    createHash('sha256').update(section.trim().replaceAll(/\s+/g, ' ')).digest('hex').slice(0, 12);
  return Object.fromEntries(sections.map((section) => [`${name} ${section.split('\n')[0]}`, digest(section)]));
}

/** Those of the English pages that have a translation. */
export function currentDigests(): Digests {
  const translated = new Set(readdirSync(path.join(DOCS, 'zh')));
  const pages = readdirSync(DOCS, { recursive: true, encoding: 'utf8' })
    .filter((name) => !name.startsWith('zh/') && translated.has(path.basename(name)))
    .sort();
  return Object.assign({}, ...pages.map((name) => digestsOf(name, readFileSync(path.join(DOCS, name), 'utf8'))));
}

export function recordedDigests(): Digests {
  return JSON.parse(readFileSync(RECORD, 'utf8')) as Digests;
}

export function changedSections(now: Digests, recorded: Digests): string[] {
  return Object.keys(now).filter((section) => now[section] !== recorded[section]);
}

if (process.argv[1] === import.meta.filename) writeFileSync(RECORD, `${JSON.stringify(currentDigests(), null, 2)}\n`);
