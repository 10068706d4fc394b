// Text that is cut to a length keeps whole characters.
import { expect, test } from 'vitest';
import { brief } from '../../../src/core/base/text/brief.ts';
import { cutText, wholeCharacters } from '../../../src/core/base/text/cut.ts';
import { shownNames } from '../../../src/core/mqtt/message-json.ts';
import { payloadStart } from '../../../src/tools/admin/api/text.ts';
import { short } from '../../../src/tools/console/lib/format.ts';

const TEXT = 'aé😀温😀😀b';

/** The longest start of TEXT in whole characters whose size is at most `most`. */
function longestStart(most: number, sizeOf: (text: string) => number): string {
  return [...TEXT].map((_, i, all) => all.slice(0, i + 1).join('')).findLast((one) => sizeOf(one) <= most) ?? '';
}

test('at every length, as many whole characters are left as fit', () => {
  for (let most = 0; most <= Buffer.byteLength(TEXT); most++) {
    expect(cutText(TEXT, most)).toBe(longestStart(most, ({ length }) => length));
    expect(wholeCharacters(Buffer.from(TEXT).subarray(0, most)).toString()).toBe(longestStart(most, Buffer.byteLength));
  }
});

test('names and previews end with a whole character', () => {
  expect([brief('a😀😀', 2), short('a😀😀', 3)]).toEqual(['a... (5 characters)', 'a…']);
  expect(shownNames([`a${'😀'.repeat(500)}`])[0]).toMatch(/^a😀+$/u);
});

test('the start of a long payload is still text, and its bytes are all there', () => {
  expect(payloadStart(Buffer.from('温度'), 4)).toEqual({
    bytes: 6,
    cut: true,
    payload: '温',
    payload_base64: '5rip5Q==',
  });
  expect(payloadStart(Buffer.from('温度').subarray(0, 4), 4).payload).toBeUndefined();
  expect(payloadStart(Buffer.of(0x61, 0xff, 0), 2).payload).toBeUndefined();
});
