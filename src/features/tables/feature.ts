// Writes the results of rules into databases.
import type { Feature } from '../feature.ts';
import type { TableConfig } from '../rules/keys/config.ts';
import { buildTables } from './keys/build.ts';
import { TABLES } from './keys/schema.ts';

const MESSAGES = {
  'TAB-CREATED': 'a table was missing, and has been created',
  'TAB-COLUMN': 'a column was missing, and has been added',
  'TAB-REPEATS': 'the table has no unique index on a text column job_id, so a crash can repeat rows',
  'TAB-ROUNDED': 'a column is declared with fewer digits than its values have, so the database rounds them',
  'TAB-MIXED': 'a column of text gets numbers, which compare as text there; store them in a new column with double()',
  'TAB-EMPTY': 'a row has no value besides its tags and its time, so InfluxDB gets no point for it',
  'TAB-OLDER': 'a row is older than the stored row of its key, and is skipped; further cases are only counted',
  'TAB-FIELDS': 'a measurement has too many fields, so values with new names go into one field as JSON',
  'TAB-BESIDE': 'a value does not fit the type of its field in InfluxDB, so it goes into a field beside it',
  'TAB-QUOTED': 'a number in quotes begins a field of text in InfluxDB; use double() for a number, string() for an id',
  'TAB-CLOCK': 'the clock is not confirmed, so rows get the time that it shows',
  'TAB-READERS': 'the log of an SQLite file keeps growing',
  'TAB-KEEP': 'old rows cannot be deleted, so the table grows beyond keep or keep_rows',
  'TAB-DROPPED': 'rows are dropped before they reach their table',
};

const SECTIONS = { tables: TABLES };

export const TABLES_FEATURE: Feature = {
  name: 'tables',
  uses: ['recording', 'rules', 'standby'],
  log: { texts: MESSAGES },
  keys: {
    after: 'rules',
    sections: SECTIONS,
    build: (root, sink, { persistence }) => ({ tables: buildTables(root, [persistence.path, root.record.path], sink) }),
  },
  parts: [
    {
      name: 'tables',
      stage: 'receiver',
      isUsed: ({ tables }) => tables.length > 0,
      load: async (wiring) => new (await import('./part.ts')).TablesPart(wiring),
    },
  ],
  doctor: {
    after: 'disk',
    check: async ({ loaded: { config }, cwd, isDenied, dials }) => {
      const tables = config.tables.filter(({ name }) => !isDenied(`tables.${name}.path`));
      return tables.length === 0 ? [] : (await import('./doctor.ts')).checkTables({ ...config, tables }, cwd, dials);
    },
  },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly tables: readonly TableConfig[];
  }
}
