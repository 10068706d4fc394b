// Cleans up an incoming bridge document, so that GET output can be edited and sent back. Does not know a block's keys:
// the schema reads them.

import type { BridgeView, Json, JsonObject } from '../admin.ts';
import { isObject } from '../http/answer.ts';

/** Fields shown with a bridge that are not part of its block. */
const SHOWN = new Set(['type', 'name', 'state', 'last_error', 'etag']);

/** Removes null members: like omitted ones, they mean the default. */
function withoutNulls(value: Json): Json {
  if (Array.isArray(value)) return value.map(withoutNulls);
  if (!isObject(value)) return value;
  const kept: Record<string, Json> = Object.create(null);
  for (const [key, member] of Object.entries(value)) if (member !== null) kept[key] = withoutNulls(member);
  return kept;
}

/**
 * The configuration block for a document.
 * @param enable the default if the document has no `enable`
 * @param view the bridge being changed: its status fields are dropped, so that GET output can be sent back
 */
export function wantedBlock(document: JsonObject, enable: boolean, view: BridgeView | null): JsonObject {
  const block: Record<string, Json> = Object.create(null);
  block.enable = enable;
  for (const [key, value] of Object.entries(document)) {
    const onlyShown =
      view === null ? ['type', 'name', 'etag'].includes(key) : SHOWN.has(key) || Object.hasOwn(view.status, key);
    if (value === null || (onlyShown && !(view !== null && Object.hasOwn(view.config, key)))) continue;
    block[key] = withoutNulls(value);
  }
  return block;
}
