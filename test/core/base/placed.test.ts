import { expect, test } from 'vitest';
import { placed } from '../../../src/core/base/placed.ts';

test.each([
  ['follows the entry that it names', { x: 'a' }, 'a x b'],
  ['keeps its order beside another that names the same entry', { y: 'a', x: 'a' }, 'a y x b'],
  ['can follow another added one, even a later one', { y: 'x', z: 'a', x: 'a' }, 'a z x y b'],
  ['comes last if it names none, or one that is gone', { x: undefined, y: 'gone', z: 'x' }, 'a b x z y'],
])('an added entry %s', (_, places, order) => {
  const added = Object.entries(places).map(([name, after]) => ({ name, after, value: name.toUpperCase() }));
  expect(placed({ a: 'A', b: 'B' }, added)).toEqual(order.split(' ').map((name) => [name, name.toUpperCase()]));
});
