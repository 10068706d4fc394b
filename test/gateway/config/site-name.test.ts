// 50-console.conf on disk: any release reads the name of the site, and this one reads the reference.
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { SITE_NAME } from '../../../src/core/mqtt/site-topics.ts';
import { withNameLeftOpen } from '../../../src/features/sites/keys/site-name.ts';
import { keptText, readKept } from '../../../src/gateway/config/keep.ts';
import { treeOf } from '../../../src/gateway/config/load.ts';
import { textAt, textNode, withNode } from '../../../src/gateway/config/text/node.ts';

const EMPTY = readKept('', '');
const keeping = (value: string): string => keptText(withNode(EMPTY, ['a', 'b'], textNode(value, EMPTY.at)));

/** As 1.4.0 stores it. */
const withNameFilledIn = (text: string, name: string): string =>
  text.replace(/^.*$/gm, (line) =>
    line.includes(SITE_NAME) ? `${line.split(SITE_NAME).join(name)} # for any site: ${line.trimStart()}` : line,
  );

test('a kept value that has the name filled in reads back with the reference', () => {
  const pieces = fc.array(fc.constantFrom(SITE_NAME, 'plant-1', '/', '"', '\n', '$&', ' # for any site: '));
  fc.assert(
    fc.property(pieces, (some) => {
      const [value, text] = [some.join(''), keeping(some.join(''))];
      const onDisk = withNameFilledIn(text, 'plant-1');
      const plain = treeOf({ text: onDisk, dialect: 'hocon' }, '/', () => undefined, [], []);
      expect(textAt(plain, 'a', 'b')).toBe(value.replaceAll(SITE_NAME, 'plant-1'));
      expect(withNameLeftOpen(onDisk)).toBe(text);
    }),
  );
});

test('a value that a person has edited counts, not the comment behind it', () => {
  const edited = withNameFilledIn(keeping(`plants/${SITE_NAME}/#`), 'plant-1').replace('plants', 'works');
  expect(textAt(readKept('', edited), 'a', 'b')).toBe('works/plant-1/#');
});
