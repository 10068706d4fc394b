// Finds a source file in this checkout or in that of an older commit, which had another tree of folders.
import { existsSync } from 'node:fs';
import path from 'node:path';

/** The beginnings of today's paths below src/, each with one that it had before. */
const EARLIER = [
  ['core/store/sqlite/', 'store/sqlite/'],
  ['core/store/sqlite/', 'store/'],
  ['core/', ''],
  ['tools/', ''],
  ['gateway/config/', 'config/'],
  ['features/standby/', 'store/postgres/'],
  ['features/recording/', 'addons/archive/'],
  ['features/recording/', 'archive/'],
  ['features/tables/', 'addons/tables/'],
  ['features/backup/', 'cli/backup/'],
];

/** @param name today's path below src/. It is also the result for a tree that lacks the file. */
export function sourceIn(tree: string, name: string): string {
  const earlier = EARLIER.flatMap(([now, then]) => (name.startsWith(now) ? name.replace(now, then) : []));
  const places = [name, ...earlier].map((one) => path.resolve(tree, 'src', one));
  return places.find((place) => existsSync(place)) ?? places[0];
}
