// Reports variables of the environment that look like ours but have no effect, and suggests the right spelling. Pure.
// Source: Kubernetes, "Service", on the environment variables for discovering services.
import { decidesAccess, guardOf, isWritten } from './guards.ts';
import type { Variables } from './nanomq/environment.ts';
import type { Problem } from './problem.ts';
import type { Key } from './schema/key.ts';
import { ROOT } from './schema/schema.ts';
import { variableFor } from './schema/substitution.ts';
import { ACCESS, type Sink } from './sink.ts';
import type { BlockNode } from './text/node.ts';
import { nearest } from './values.ts';

type Path = readonly string[];

const PREFIX = 'TIDEGATE_';

/** The login that the image's entry point sets up, if TIDEGATE_LISTEN is set. */
const IMAGE_LOGIN: readonly string[] = ['PASSWORD', 'PASSWORD_FILE', 'USERNAME'];

/** What the commands and the packaged scripts read. */
const KNOWN: readonly string[] = [
  ...IMAGE_LOGIN,
  ...['LISTEN', 'RUN', 'SUPERVISED', 'SETUP', 'SLOT_NOTE', 'URL', 'USER', 'TOKEN', 'TOPIC_PREFIX'],
  ...['SIGNING_KEY', 'SIGNING_KEY_PASSWORD', 'BROKER', 'BROKER_ALPN', 'BROKER_CAFILE', 'BROKER_CERT', 'BROKER_KEY'],
  ...['BROKER_CLIENT_ID', 'BROKER_USER', 'BROKER_PASSWORD', 'BROKER_PASSWORD_FILE'],
];

/** Kubernetes sets these in every pod, for each service whose name begins with "tidegate". */
const SERVICE_LINK = /_SERVICE_(?:HOST|PORT(?:_\w+)?)$|_PORT_\d+_(?:TCP|UDP|SCTP)(?:_PROTO|_PORT|_ADDR)?$/;
const SERVICE_URL = /^(?:tcp|udp|sctp):\/\//;

/**
 * @param referred the variables to which the files refer
 * @param hasWebLogin whether `ctl` could use a password at this gateway
 */
export function checkVariables(
  env: Variables,
  referred: ReadonlySet<string>,
  tree: BlockNode,
  hasWebLogin: boolean,
  sink: Sink,
): void {
  const names = Object.keys(env).filter((name) => name.toUpperCase().startsWith(PREFIX) && !referred.has(name));
  for (const name of names.sort()) {
    const value = env[name];
    if (!value || name.startsWith(variableFor([])) || isServiceLink(name, value)) continue;
    const rest = name.slice(PREFIX.length);
    if (!name.startsWith(PREFIX) || !KNOWN.includes(rest)) {
      reportMisspelt(name, rest, tree, sink);
      continue;
    }
    if (!IMAGE_LOGIN.includes(rest) || env.TIDEGATE_LISTEN || env.TIDEGATE_URL) continue;
    // `ctl` reads the password, but takes the name from --user or TIDEGATE_USER.
    if (hasWebLogin && (rest !== 'USERNAME' || env.TIDEGATE_USER)) continue;
    const ways = `set TIDEGATE_LISTEN too in the container image, or else ${variableFor(['auth', 'password', 'USER'])}`;
    sink.warnings.push({ ...ignored(name, ways), key: 'sets no login', ...ACCESS });
  }
}

/** For a start. Other commands may run inside the image, and the entry point prepares nothing for them. */
export function entryPointWarnings(env: Variables): Problem[] {
  const bind = variableFor(['listeners', 'tcp', 'bind']);
  if (!env.TIDEGATE_LISTEN || env[bind] !== undefined) return [];
  const text = `only the entry point of the container image reads it and sets up a login; without that, set ${bind}`;
  return [ignored('TIDEGATE_LISTEN', text)];
}

function isServiceLink(name: string, value: string): boolean {
  return SERVICE_LINK.test(name) || (name.endsWith('_PORT') && SERVICE_URL.test(value));
}

function ignored(name: string, message: string): Problem {
  return { at: { file: `environment ${name}`, line: 0, column: 0 }, key: 'has no effect', message };
}

/** It is an error if the variable spells a key of the users or their rights, and nothing else sets that key. */
function reportMisspelt(name: string, rest: string, tree: BlockNode, sink: Sink): void {
  const words = rest.toLowerCase().split(/[_.]+/).filter(Boolean);
  const exact = keyNamed(words);
  const fromFile = exact === null && words.at(-1) === 'file' ? keyNamed(words.slice(0, -1)) : null;
  const known = nearest(
    words.join('_'),
    KNOWN.map((one) => one.toLowerCase()),
  )?.toUpperCase();
  const path = exact ?? fromFile ?? (known === undefined ? similarKey(words) : null);
  if (path === null) {
    const general = `a key is set by ${variableFor(['section', 'key'])}, with two underscores and in lower case`;
    sink.warnings.push(ignored(name, known === undefined ? general : `did you mean ${PREFIX}${known}?`));
    return;
  }
  const warning = ignored(name, `did you mean ${variableFor(path)}${fromFile === null ? '' : '_FILE'}?`);
  const guard = guardOf(path);
  const guards = decidesAccess(guard) && (path[0] === 'auth' || ['login', 'credentials'].includes(guard.kind));
  if (guards && (exact ?? fromFile) !== null && !isWritten(tree, path)) sink.problems.push(warning);
  else sink.warnings.push(decidesAccess(guard) ? { ...warning, ...ACCESS } : warning);
}

/** The key that the words spell, with or without its section. */
function keyNamed(words: Path): Path | null {
  const whole = pathIn(ROOT, words);
  // One word alone, such as "port", could mean too many things.
  if (whole !== null || words.length < 2) return whole;
  const found = fieldsOf(ROOT).flatMap(([section, key]) => {
    const path = key.inside?.kind === 'fields' ? pathIn(key, words) : null;
    return path === null ? [] : [[section, ...path]];
  });
  return found.find((path) => path.length === 2) ?? null;
}

/** Underscores separate both the words of a name and the names of a path, so each way to split them is tried. */
function pathIn(key: Key<unknown>, words: Path): Path | null {
  const { doc, inside } = key;
  if (doc.type === 'map of texts') return words.length === 0 ? null : [words.join('_')];
  if (inside === null || inside.kind === 'list') return words.length === 0 ? [] : null;
  const unnamed = inside.kind === 'named' && inside.group ? pathIn(inside.item, words) : null;
  if (unnamed !== null) return unnamed;
  const counts = words.map((_, i) => i + 1);
  // The longest name of a key fits best, as in auth.password_file. A free name must not swallow the keys after it.
  for (const count of inside.kind === 'named' ? counts : counts.reverse()) {
    const name = words.slice(0, count).join('_');
    const member = inside.kind === 'named' ? inside.item : fieldsOf(key).find(([own]) => own === name)?.[1];
    const below = member === undefined ? null : pathIn(member, words.slice(count));
    if (below !== null) return [name, ...below];
  }
  return null;
}

/** Among the keys that lie directly in a section. */
function similarKey(words: Path): Path | null {
  const paths = fieldsOf(ROOT).flatMap(([section, key]) => fieldsOf(key).map(([name]) => [section, name]));
  const byName = new Map(paths.flatMap((path) => [path.join('_'), path[1]].map((name) => [name, path] as const)));
  return words.length < 2 ? null : (byName.get(nearest(words.join('_'), byName.keys()) ?? '') ?? null);
}

function fieldsOf({ inside }: Key<unknown>): [string, Key<unknown>][] {
  return inside?.kind === 'fields' ? Object.entries(inside.fields) : [];
}
