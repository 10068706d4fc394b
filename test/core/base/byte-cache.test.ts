// The cache that is keyed by bytes, against a list of what it must hold.
import { expect, test } from 'vitest';
import { ByteCache, type ByteKeyed } from '../../../src/core/base/bytes/byte-cache.ts';
import { wordsOf } from '../../../src/core/base/bytes/words.ts';

test('a key is found until its entry is evicted, wherever it lies in a buffer', () => {
  const cache = new ByteCache<ByteKeyed>(8, 4);
  const held = new Map<string, ByteKeyed>();
  const names = Array.from({ length: 100 }, (_, n) => `plant/${n}`);
  for (const raw of names) {
    const key = Buffer.from(raw);
    const entry = { raw, bytes: key.length, words: wordsOf(key) };
    const hadRoom = cache.hasRoom(key, 0, key.length);
    const evicted = cache.insert(entry, key);
    expect(evicted === null).toBe(hadRoom);
    held.set(raw, entry).delete(evicted?.raw ?? '');
    const found = names.map((name) => cache.find(Buffer.from(`abc${name}def`), 3, 3 + name.length));
    expect(found).toEqual(names.map((name) => held.get(name) ?? null));
  }
});
