// Log lines that any peer can trigger are rate-limited, and the suppression is reported.
import { expect, it } from 'vitest';
import { budgetLog, type Fields } from '../../../src/core/base/log/log.ts';
import type { MsgId } from '../../../src/core/base/log/messages.ts';

it('peer-triggered lines are limited per id; suppression is logged once, counted and temporary', () => {
  let nowMs = 0;
  const lines: { id: MsgId; fields?: Fields }[] = [];
  const log = budgetLog(
    (_level, id, fields) => lines.push({ id, fields }),
    () => nowMs,
    new Set<MsgId>(['CON-REFUSED', 'CON-NOT-MQTT']),
  );
  const count = (id: MsgId): number => lines.filter((line) => line.id === id).length;
  for (let n = 0; n < 5000; n++) log('info', 'CON-REFUSED', { n });
  log('warn', 'CON-NOT-MQTT', {});
  for (let n = 0; n < 200; n++) log('info', 'CLI-CONNECT', {});
  expect([count('CON-REFUSED'), count('GW-LOG-LIMIT'), count('CON-NOT-MQTT'), count('CLI-CONNECT')]).toEqual([
    100, 1, 1, 200,
  ]);
  nowMs = 10_000;
  log('info', 'CON-REFUSED', { n: 1 });
  expect(lines.at(-1)?.fields).toEqual({ n: 1, suppressed: 4900 });
});
