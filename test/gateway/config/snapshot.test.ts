import { expect, test } from 'vitest';
import { GivenFiles } from '../../../src/gateway/config/snapshot.js';

test('given files are the only ones that exist, whatever is on the disk', () => {
  const disk = new GivenFiles(new Map([['/site/tidegate.conf', () => Buffer.from('')]]));
  const exists = (path: string) => disk.once(`exists ${path}`, () => true);
  expect(['/site/tidegate.conf', '/site/tidegate.toml'].map(exists)).toEqual([true, false]);
});
