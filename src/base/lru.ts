// A Map as a bounded table that forgets its least recently used entry: Maps keep the order of insertion.

/** Sets an entry as the most recently used, and evicts the oldest if there are then more than `most`. */
export function remember<Key, Value>(map: Map<Key, Value>, key: Key, value: Value, most: number): void {
  map.delete(key);
  map.set(key, value);
  const oldest = map.size > most ? map.keys().next() : null;
  if (oldest?.done === false) map.delete(oldest.value);
}
