// The check of source paths in drawings, which `make check` runs.
import { expect, test } from 'vitest';
import { checkDrawing } from '../../scripts/check/drawings.ts';

const SOURCES = ['queue/dispatcher.ts', 'broker/session/reader.ts'];

test.each(['queue/dispatcher', 'queue/dispatcher.ts', 'broker/session', 'retries\\nqueue/dispatcher', 'MQTT clients'])(
  'the label "%s" passes',
  (label) => {
    expect(checkDrawing('a.dot', `a [label="${label}"]`, SOURCES)).toEqual([]);
  },
);

test.each([
  ['queue/outbox\\nresending', 'queue/outbox'],
  ['queue/dispatch', 'queue/dispatch'],
  ['session/reader', 'session/reader'],
  ['queue/dispatcher\\lstore/worker (thread)', 'store/worker'],
])('the label "%s" is reported with its line', (label, name) => {
  expect(checkDrawing('a.dot', `digraph {\n  a [label="queue/dispatcher"]; b [label="${label}"]\n}`, SOURCES)).toEqual([
    { file: 'a.dot', line: 2, text: `names ${name}, which does not exist in src` },
  ]);
});
