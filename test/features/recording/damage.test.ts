// A flipped high bit in any text of the archive file costs that text, not the process and not the query.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { openArchive } from '../../../src/features/recording/file.ts';
import { Past } from '../../../src/features/recording/past.ts';
import { Recordings } from '../../../src/features/recording/recordings.ts';
import { tempFolder } from '../../harness/folders.ts';

const RANGE = { from: 0, to: 1_000_000, limit: 10 };

/** Opens a copy of a small archive in which the first byte of each `text` has its high bit set. */
function damaged(text: string) {
  const folder = tempFolder();
  const { db } = openArchive(join(folder, 'whole.db'), true);
  new Recordings(db).write({
    times: Float64Array.of(1, 2),
    topics: ['plant/oven', 'plant/press'],
    flags: Uint8Array.of(0, 0),
    ends: Uint32Array.of(1, 2),
    payloads: Buffer.from('12'),
    extras: ['{"from":"sensor"}', '{"from":"b"}'],
  });
  new Past(db).writeEvents([{ time: 1, kind: 'reload', level: 'info', text: 'Reloaded', fields: '{"by":"ann"}' }]);
  new Past(db).writeFigures([{ level: 10, time: 10_000, values: { clients: 1 } }]);
  db.exec('PRAGMA wal_checkpoint(TRUNCATE)');
  db.close();
  const bytes = readFileSync(join(folder, 'whole.db'));
  expect(bytes.includes(text)).toBe(true);
  for (let at = bytes.indexOf(text); at >= 0; at = bytes.indexOf(text)) bytes[at] |= 0x80;
  writeFileSync(join(folder, 'damaged.db'), bytes);
  const opened = openArchive(join(folder, 'damaged.db'), true);
  onTestFinished(() => {
    opened.db.close();
  });
  return opened;
}

it.each(['oven', 'sensor', '{"from":"s', 'reload', 'info', 'Reloaded', 'ann', '"by"', 'clients', ':1}'])(
  'every query still answers after damage to %s',
  (text) => {
    const { db, note } = damaged(text);
    const [recordings, past] = [new Recordings(db), new Past(db)];
    expect(note).toBe('');
    for (const filter of ['#', 'plant/+']) {
      const { rows } = recordings.messages({ ...RANGE, filter, newestFirst: false, after: null });
      expect(rows.map(({ topic }) => topic)).toEqual([
        text === 'oven' ? 'plant/\ufffdven' : 'plant/oven',
        'plant/press',
      ]);
      expect(rows.map(({ extra }) => JSON.parse(extra))).toMatchObject([{}, { from: 'b' }]);
    }
    expect(recordings.topics('#', '', 10).rows).toHaveLength(2);
    const lines = recordings.series({ ...RANGE, filter: '#', field: '', points: 1 });
    expect(lines.map(({ points }) => points[0].last).sort()).toEqual([1, 2]);
    const { rows } = past.events({ ...RANGE, kinds: [], search: '', before: 0 });
    expect(rows.map(({ fields }) => typeof JSON.parse(fields))).toEqual(['object']);
    expect(past.figures(['clients'], 0, 20_000, 1).times).toEqual([10_000]);
  },
);

it.each(['CREATE TABLE figure', 'message_time ON', 'extra TEXT', 'newest INTEGER', 'message_deleted'])(
  'a file whose schema is damaged at "%s" does not keep recording from working',
  (text) => {
    const { db } = damaged(text);
    const batch = { times: Float64Array.of(3), topics: ['new'], flags: Uint8Array.of(0), ends: Uint32Array.of(0) };
    const recordings = new Recordings(db);
    recordings.write({ ...batch, payloads: Buffer.alloc(0), extras: ['{}'] });
    expect(recordings.messages({ ...RANGE, filter: 'new', newestFirst: false, after: null }).rows).toHaveLength(1);
  },
);
