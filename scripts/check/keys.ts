// Finds keys of the schema that do not declare when they have an effect (src/config/schema/when.ts). Pure.
import type { Key } from '../../src/config/schema/key.ts';

/** The paths of those keys, as the reference writes them. */
export function undeclaredKeys({ doc, inside }: Key<unknown>, path = ''): string[] {
  if (doc.ignored) return [];
  if (inside?.kind === 'fields')
    return Object.entries(inside.fields).flatMap(([name, key]) => undeclaredKeys(key, path ? `${path}.${name}` : name));
  if (inside?.kind === 'named') return undeclaredKeys(inside.item, `${path}.<name>`);
  if (inside?.item.inside?.kind === 'fields') return undeclaredKeys(inside.item, `${path}[]`);
  return doc.when === undefined ? [path] : [];
}
