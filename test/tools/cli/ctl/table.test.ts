// Values and names as `ctl` prints them.
import { expect, test } from 'vitest';
import type { QueueJson } from '../../../../src/tools/admin/api/queues.ts';
import { type Column, column, facts, table, timeText } from '../../../../src/tools/cli/ctl/table.ts';

test('a name that the user chose cannot send control characters to the terminal', () => {
  expect(facts([['rules.a\x1b[2J', 1]])).toBe('rules.a\\x1b[2J  1\n');
});

test('a number that is no time is shown as none', () => {
  expect([0, 1e20, null].map(timeText)).toEqual(['1970-01-01T00:00:00.000Z', null, null]);
});

test('a column for a field that the route lacks fails the type check', () => {
  // @ts-expect-error: the field is called "messages"
  const typed: Column<QueueJson> = column('MESSAGES', 'mesages');
  // @ts-expect-error: without the type of its rows, a column takes no field
  const untyped = column('NAME', 'name');
  expect(table([typed, untyped], [])).toBe('MESSAGES  NAME\n');
});
