// The configuration schema as a flat list of keys, for the console. Computed on request.
// Defaults are formatted as in `check --print`, so the two can be compared.

import type { ConfigKey, Json } from '../../tools/admin/admin.ts';
import type { BlockKeys, Key } from '../config/schema/key.ts';
import { presetDefaults } from '../config/schema/preset.ts';
import { SECTIONS } from '../config/schema/schema.ts';
import { DEFAULTS, Sink } from '../config/sink.ts';

/** Undefined if the key has no default. */
export function shownDefault(key: Key<unknown>): Json | undefined {
  const sink = new Sink();
  const value = key.missing(DEFAULTS, '', sink);
  if (value === undefined || sink.problems.length > 0) return undefined;
  return key.show(value, true) as Json | undefined;
}

function walk(fields: BlockKeys, prefix: string, found: ConfigKey[]): void {
  for (const [name, key] of Object.entries(fields)) {
    if (key.doc.ignored !== true) add(key, prefix === '' ? name : `${prefix}.${name}`, found);
  }
}

function add(key: Key<unknown>, path: string, found: ConfigKey[]): void {
  const { inside } = key;
  if (inside?.kind === 'fields') walk(inside.fields, path, found);
  else if (inside?.kind === 'named') add(inside.item, `${path}.*`, found);
  else if (inside?.kind === 'list' && inside.item.inside?.kind === 'fields') add(inside.item, `${path}.[]`, found);
  else {
    const { type, text, unit = null, restart = false, secret = false, trim } = key.doc;
    const fallback = shownDefault(key);
    const bridgeType = /^bridges\..*?(\w+)\.\*\.preset$/.exec(path)?.[1];
    found.push({
      key: path,
      type,
      text,
      unit,
      restart,
      secret,
      ...(trim === true ? { trim } : {}),
      ...(fallback === undefined ? {} : { default: fallback }),
      ...(bridgeType === undefined ? {} : { presets: presetDefaults(bridgeType) }),
    });
  }
}

/** Every key that holds a value, in the order of the reference. */
export function configKeys(): readonly ConfigKey[] {
  const found: ConfigKey[] = [];
  walk(SECTIONS, '', found);
  return found;
}
