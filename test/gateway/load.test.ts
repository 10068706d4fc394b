// What the gateway says when it is short of processor time.
import { expect, test } from 'vitest';
import { Turn } from '../../src/core/base/flow/turn.ts';
import { Metrics } from '../../src/core/base/metrics.ts';
import { LoadPart } from '../../src/gateway/load.ts';
import { FakeClock } from '../harness/clock.ts';

function box() {
  const [clock, turn] = [new FakeClock(), new Turn()];
  const times = { busyMs: 0, cpuMs: 0 };
  const late = { connections: [] as { address: string; count: number }[], logins: 0 };
  const logged: string[] = [];
  const part = new LoadPart({
    clock,
    turn,
    metrics: new Metrics(),
    log: (_, id) => logged.push(id),
    times: () => times,
    lateConnections: () => late.connections,
    lateLogins: () => late.logins,
  });
  void part.prepare().commit?.();
  const pass = (seconds: number, busy: number): void => {
    for (let ms = 0; ms < seconds * 1000; ms += 500) {
      times.busyMs += 500 * busy;
      times.cpuMs += 500 * busy * 0.14;
      turn.pace.charge({ sourceName: 'client quiet' }, 5);
      turn.pace.charge({ sourceName: 'process unix:1' }, 200 * busy);
      for (let i = 0; i < 2000; i++) turn.pace.charge({ sourceName: 'process unix:1' }, 0.1 * busy);
      clock.advance(500);
    }
  };
  return { part, late, logged, pass };
}

test('a saturated loop is reported with its source although it gets little of a core, and then cleared', () => {
  const { part, logged, pass } = box();
  pass(30, 1);
  expect(part.overload).toEqual([expect.stringMatching(/14 % of a core; process unix:1 takes 80 % of its time$/)]);
  pass(5, 0.2);
  expect([part.overload, logged]).toEqual([[], ['GW-OVERLOAD']]);
  pass(300, 0.2);
  expect(logged).toEqual(['GW-OVERLOAD', 'GW-OVERLOAD-OVER']);
});

test('neither a short burst nor a busy loop is an overload', () => {
  const { logged, pass } = box();
  pass(2.5, 1);
  pass(300, 0.8);
  expect(logged).toEqual([]);
});

test('connections and logins that wait are reported although the loop has time', () => {
  const { part, late, pass } = box();
  Object.assign(late, { connections: [{ address: '0.0.0.0:1883', count: 700 }], logins: 90 });
  pass(5, 0.2);
  expect(part.overload).toEqual([expect.stringMatching(/^700 .*:1883$/), expect.stringMatching(/^90 logins/)]);
});
