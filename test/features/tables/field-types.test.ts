// What a table of InfluxDB remembers of its fields from one batch to the next.
import { expect, it } from 'vitest';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import type { FillingRule } from '../../../src/features/rules/rules.ts';
import { FIELDS_TABLE, FieldTypes } from '../../../src/features/tables/field-types.ts';

function remembering(state = new JournalTables(memoryJournal())) {
  const rules: FillingRule[] = [];
  const types = new FieldTypes('t', 'm', { state, rules: () => rules });
  types.beginBatch();
  return { types, state, stored: () => [...(state.all.get(`${FIELDS_TABLE}t`)?.keys() ?? [])] };
}

it('a field of a batch that failed is not remembered when a later batch is taken', () => {
  const { types, stored } = remembering();
  types.answer(null);
  types.fieldFor('v', '21.50', []);
  types.beginBatch();
  types.fieldFor('w', 1, []);
  types.accepted();
  expect([types.typeOf('v'), stored()]).toEqual([undefined, ['w']]);
});

it('a new writer begins with the stored types', () => {
  const { types, state } = remembering();
  types.fieldFor('v', 1, []);
  expect(remembering(state).types.typeOf('v')).toBe('float');
});

it('the stored types are read again only when the rules change', () => {
  const { types } = remembering();
  const field = types.fieldFor('v', 1, []);
  types.beginBatch();
  expect(types.fieldFor('v', 2, [])).toBe(field);
});

it('without a memory, a field keeps its type in the next batch', () => {
  const types = new FieldTypes('t', 'm', null);
  types.fieldFor('v', 1, []);
  types.beginBatch();
  expect(types.typeOf('v')).toBe('float');
});
