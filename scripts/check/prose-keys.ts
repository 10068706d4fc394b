// Finds configuration keys that the manual's prose names and the schema does not have. Code blocks are loaded by
// test/docs/examples.test.ts instead. Called by layers.ts. Pure.
//
// Code in a sentence is taken for a key if it begins with a section (`mqtt.max_qos`) or is a setting (`qos = 1`). If
// the sentence says whose it is ("`bind` on a listener", "the proxy's `bind`"), the key must be in that section. Any
// other name with an underscore must be a key or occur in the sources, as the fields of REST and the log do.
import type { Key } from '../../src/gateway/config/schema/key.ts';
import { NANOMQ_KEYS } from '../docs/nanomq-keys.ts';
import type { LineViolation } from './width.ts';

const OWNERS: Readonly<Record<string, string>> = {
  listener: 'listeners',
  proxy: 'proxy',
  upstream: 'upstreams',
  bridge: 'bridges',
};
const OWNER = Object.keys(OWNERS).join('|');
const OWNER_AFTER = new RegExp(`^\\s(?:on|of|in)\\s(?:an?|the|each|every|that|its|your)\\s(?:\\w+\\s)?(${OWNER})\\b`);
const OWNER_BEFORE = new RegExp(`\\b(${OWNER})'s\\s(?:own\\s)?$`);
const NAMED = /^([a-z]\w*(?:\[\d*\])?(?:\.(?:[\w*-]+|<\w+>)(?:\[\d*\])?)*)( \+?= .+| \{.*)?$/s;
const FILE = /\.(?:conf|toml|md|ts|m?js|json|db|pem|key|py|log|sock|service)$/;
/** Metrics, which test/docs/metrics.test.ts checks, and the names of other software that the manual needs. */
const FOREIGN_NAME =
  /^(?:(?:tidegate|nodejs|rabbitmq|recv)_\w+|tcp_keepalive\w*|rp_filter|listen_addresses|topic_can)$/;
/** These pages list the keys of another product. */
const FOREIGN_PAGE = /\/from-\w+\.md$/;
/** Some of these are rewritten before the schema sees them. */
const FOREIGN_KEYS = new Set(NANOMQ_KEYS.flatMap(([, keys]) => keys.map((key) => key.replace('*', '<name>'))));

/** Whether the path leads from this key to another. */
function leadsOn(key: Key<unknown>, path: readonly string[]): boolean {
  const { doc, inside } = key;
  const [name, ...rest] = path;
  if (name === undefined || (doc.ignored === true && doc.type === 'block')) return true;
  if (inside === null) return doc.type === 'map of texts' && rest.length === 0;
  if (inside.kind === 'list') return leadsOn(inside.item, path);
  if (inside.kind === 'named') {
    // The last word of `listeners.ssl.curves` could be a listener's name, but readers take it for a key.
    const isName = !inside.group || rest.length > 0 || name === inside.example || /^[*<A-Z]/.test(name);
    return (isName && leadsOn(inside.item, rest)) || (inside.group && leadsOn(inside.item, path));
  }
  return Object.entries(inside.fields).some(
    ([own, inner]) => (name === own || /^[*<]/.test(name)) && leadsOn(inner, rest),
  );
}

/** The blocks at and below a key that have names of their own. */
function blocksOf(key: Key<unknown>): Key<unknown>[] {
  const { inside } = key;
  if (inside === null) return [];
  return inside.kind === 'fields' ? [key, ...Object.values(inside.fields).flatMap(blocksOf)] : blocksOf(inside.item);
}

/** @param words the names that occur in the sources */
export function checkProseKeys(
  root: Key<unknown>,
  words: ReadonlySet<string>,
  file: string,
  page: string,
): LineViolation[] {
  const sections = root.inside?.kind === 'fields' ? root.inside.fields : {};
  const blocks = blocksOf(root);
  const prose = page.replace(/^ *```[\s\S]*?^ *```$/gm, (code) => code.replace(/.+/g, ''));
  return [...prose.matchAll(/`([^`]+)`/g)].flatMap(({ 0: whole, 1: code, index }) => {
    const [, name, value] = NAMED.exec(code) ?? [];
    if (name === undefined || FILE.test(name)) return [];
    const path = name.replace(/\[\d*\]/g, '').split('.');
    const isIn = (some: readonly Key<unknown>[]): boolean => some.some((block) => leadsOn(block, path));
    const end = index + whole.length;
    const owner = (OWNER_AFTER.exec(prose.slice(end, end + 60)) ??
      OWNER_BEFORE.exec(prose.slice(Math.max(0, index - 30), index)))?.[1];
    const fault = (text: string): LineViolation[] => [{ file, line: prose.slice(0, index).split('\n').length, text }];
    if (isIn(blocks)) {
      const isOwn = owner === undefined || isIn([root, ...blocksOf(sections[OWNERS[owner]])]);
      return isOwn ? [] : fault(`${name} is not a key of ${OWNERS[owner]}`);
    }
    if (path.some((one) => FOREIGN_NAME.test(one)) || (FOREIGN_PAGE.test(file) && FOREIGN_KEYS.has(name))) return [];
    const isKey = value !== undefined || (path.length > 1 && Object.hasOwn(sections, path[0]));
    const isUnknown = (one: string): boolean => one.includes('_') && !words.has(one);
    return isKey || (path.some(isUnknown) && !FOREIGN_PAGE.test(file)) ? fault(`${name} is not a key`) : [];
  });
}
