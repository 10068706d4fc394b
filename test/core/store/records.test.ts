// The tables of fields against the schema and against rows as they are on disk.
import { expect, test } from 'vitest';
import { FrameReader, FrameWriter } from '../../../src/core/store/format/frame.ts';
import { SESSION, SUBSCRIPTION, WILL } from '../../../src/core/store/format/records.ts';
import { TEXT_KINDS } from '../../../src/core/store/format/values.ts';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { migrate } from '../../../src/core/store/sqlite/schema.ts';
import { subscription } from '../../harness/journal.ts';

test.each(Object.entries({ session: SESSION, subscription: SUBSCRIPTION, will: WILL }))(
  'the migrations create exactly the columns of a %s, with their types',
  (table, layout) => {
    const db = openDatabase(':memory:');
    migrate(db, 0, 0);
    const types = Object.fromEntries(db.prepare('SELECT name, type FROM pragma_table_info(?)', true).all([table]));
    db.close();
    expect(Object.keys(types).sort()).toEqual(layout.columns.toSorted());
    for (const { column, kind } of Object.values(layout.fields))
      expect(types[column]).toBe(TEXT_KINDS.has(kind) ? 'TEXT' : 'INTEGER');
  },
);

test('fields that a writer omits are stored with their defaults', () => {
  const sparse = { clientId: 'c', username: '', expiresAt: Infinity, expiryInterval: 9, version: 4 } as const;
  const frame = new FrameWriter();
  SESSION.write(frame, sparse);
  const row = SESSION.readRow(new FrameReader(frame.buffer, frame.at), 7);
  expect(row.slice(0, 8)).toEqual([7, 'c', '', -1, 9, 4, null, 0]);
  expect(SESSION.restore(row)).toEqual({ ...SESSION.defaults, ...sparse });
});

test.each([
  [0x02, { qos: 2 }],
  [0x05, { noLocal: true }],
  [0x09, { retainAsPublished: true }],
  [0x21, { retainHandling: 2 }],
] as const)('the options byte %i stands for %o', (options, more) => {
  const frame = new FrameWriter();
  SUBSCRIPTION.write(frame, subscription('t', more));
  const row = SUBSCRIPTION.readRow(new FrameReader(frame.buffer, frame.at), 7);
  expect(row).toEqual([7, 't', options, 0, null]);
  expect(SUBSCRIPTION.restore(row)).toEqual({ ...subscription('t', more), asked: null });
});

test.each([0x03, 0x30, 0x40, -1, 0.5, '1', null])('a subscription with the options %o is damaged', (options) => {
  expect(() => SUBSCRIPTION.restore([7, 't', options, 0, null])).toThrow(RangeError);
});
