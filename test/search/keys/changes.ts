// The keys below a block of the schema, and other values for each of them.
import type { Key } from '../../../src/gateway/config/schema/key.ts';

/** A configuration as JSON. */
// biome-ignore lint/suspicious/noExplicitAny: any node of the document
export type Doc = any;
export type Path = readonly (string | number)[];

export interface Leaf {
  readonly path: Path;
  /** As the reference writes it: * for a name, [] for an item. */
  readonly name: string;
  readonly key: Key<unknown>;
  /** The document with the blocks that hold this key, and with their required keys. */
  readonly doc: Doc;
}

export function valueAt(doc: Doc, path: Path): Doc {
  return path.reduce((node: Doc, step) => node?.[step], doc);
}

export function withValue(doc: Doc, [step, ...rest]: Path, value: unknown): Doc {
  if (step === undefined) return value;
  const inner = withValue(doc?.[step], rest, value);
  return typeof step === 'number' ? Object.assign([...(doc ?? [])], { [step]: inner }) : { ...doc, [step]: inner };
}

export function documentOf(conf: Readonly<Record<string, unknown>>): Doc {
  return Object.entries(conf).reduce((doc, [key, value]) => withValue(doc, key.split('.'), value), {});
}

/** Every key with a value at or below `prefix`; of named blocks and lists, the one named x and the first. */
export function* leavesOf(key: Key<unknown>, doc: Doc, prefix: Path, path: Path = [], name = ''): Generator<Leaf> {
  if (key.doc.ignored || path.some((step, i) => i < prefix.length && step !== prefix[i])) return;
  const { inside } = key;
  if (inside?.kind === 'fields') {
    let whole = doc;
    for (const [field, { doc: about, inside: inner }] of Object.entries(inside.fields))
      if (about.default === undefined && inner?.kind !== 'fields' && valueAt(doc, [...path, field]) === undefined)
        whole = withValue(whole, [...path, field], about.example);
    for (const [field, inner] of Object.entries(inside.fields))
      yield* leavesOf(inner, whole, prefix, [...path, field], name === '' ? field : `${name}.${field}`);
  } else if (inside?.kind === 'named')
    yield* leavesOf(inside.item, doc, prefix, [...path, prefix[path.length] ?? 'x'], `${name}.*`);
  else if (inside?.kind === 'list' && inside.item.inside?.kind === 'fields')
    yield* leavesOf(inside.item, doc, prefix, [...path, 0], `${name}.[]`);
  else yield { path, name, key, doc };
}

/** Values of the key's type, the likeliest to be valid first. Only those that differ from `now` are of use. */
export function valuesFor({ doc: { type, example }, inside }: Key<unknown>, now: Doc): unknown[] {
  const words = type.split(' | ').map((word) => word.replaceAll('"', ''));
  if (type === 'true | false') return [true, false];
  if (inside?.kind === 'list') return [example, ...valuesFor(inside.item, now?.[0]).map((one) => [one])];
  if (/duration/.test(type)) return ['7s', '7h', '70ms'];
  if (/size/.test(type)) return ['3MB', '3KB', '30MB'];
  if (/^(whole )?number$/.test(type)) return [(now ?? 0) + 1, now - 1, example, 0.5];
  if (words.length > 1 && words.every((word) => /^[\w.-]+$/.test(word))) return [...words, example];
  const near = typeof now === 'string' && now !== '' ? [`${now}1`, now.replace(/\d+/g, '9'), `z${now}`] : [];
  return [...near, example, 'z', 'z/', 'q', 'tcp.main', '127.0.0.1', `\${username}`, '(z=%u)'];
}
