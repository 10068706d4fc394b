// MQTT bridges under the supervisor: queued messages outlive workers and processes, and even their bridge.

import { expect, test } from 'vitest';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import { systemClock } from '../../../src/core/base/clock.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { Metrics } from '../../../src/core/base/metrics.ts';
import { BootClock } from '../../../src/core/broker/boot-clock.ts';
import { JournalTables } from '../../../src/core/broker/tables.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { MqttBridges } from '../../../src/features/uplinks/bridges.ts';
import {
  message,
  mqttForward,
  mqttOptions,
  queuesOver,
  type Spooled,
  StoreStub,
  spooled,
} from '../../harness/mqtt-remote.ts';
import { testDriver } from '../../harness/sp-sockets.ts';
import { StubBroker } from '../../harness/stub-broker.ts';
import { TestSupervisor } from '../../harness/supervisor.ts';

class Place {
  readonly broker = new StubBroker();
  readonly metrics = new Metrics();
  readonly spool = new StoreStub();
  readonly lines: { id: string; fields: Record<string, unknown> }[] = [];
  readonly supervisor: TestSupervisor;

  constructor(stored: readonly Spooled[] = []) {
    this.spool.all.push(...stored);
    const shared = {
      clock: systemClock,
      times: new BootClock(systemClock, new JournalTables(memoryJournal())),
      turn: new Turn(),
      metrics: this.metrics,
      log: (_level: unknown, id: string, fields?: object) => this.lines.push({ id, fields: { ...fields } }),
    };
    const queues = queuesOver(this.spool, systemClock, shared.log, this.metrics);
    const mqtt = new MqttBridges(
      {
        ...shared,
        broker: {
          attach: (local) => this.broker.attach(local),
          onEvent: () => () => {},
          subscriptions: () => [],
          tables: new JournalTables(memoryJournal()),
          times: shared.times,
          bridgeStatus: () => {},
        },
        dial: () => Promise.reject(new Error('nobody there')),
        random: () => 0,
        journal: this.spool,
        queues,
        pool: new BlockPool(),
        sessions: [],
      },
      ['up'],
    );
    const driver = testDriver();
    this.supervisor = new TestSupervisor({ ...shared, broker: this.broker, driver: () => driver, mqtt, queues }, [
      mqttOptions({ forwards: [mqttForward('up/#')] }),
    ]);
  }

  queued(): number | undefined {
    return this.supervisor.get('mqtt', 'up')?.remote?.queued;
  }
}

test('queued messages survive disabling or reconfiguring a bridge', async () => {
  const place = new Place();
  await place.supervisor.start();
  place.broker.publish('up/a', 'x', 1);
  await place.supervisor.enable('mqtt', 'up', false);
  expect(place.supervisor.get('mqtt', 'up')?.state).toBe('disabled');
  await place.supervisor.enable('mqtt', 'up', true);
  expect(place.queued()).toBe(1);
  await place.supervisor.change(mqttOptions({ server: 'mqtt-tcp://elsewhere' }));
  expect(place.queued()).toBe(1);
  await place.supervisor.stop(0);
});

test('a configured bridge takes over its queue; that of any other is kept and reported', async () => {
  const entries = [spooled('up', 5, message('a', '1')), spooled('up', 6, message('a', '2'))];
  const place = new Place([...entries, spooled('gone', 9, message('a', '3'))]);
  await place.supervisor.start();
  expect([place.queued(), place.spool.entries.length]).toEqual([2, 3]);
  const told = place.lines
    .filter(({ id }) => id === 'MQB-SPOOL')
    .map(({ fields }) => [fields.bridge, fields.configured]);
  expect(told).toEqual([
    ['up', true],
    ['gone', false],
  ]);
  await place.supervisor.stop(0);
});

test('the queue of a bridge that a reload has removed is there when it comes back', async () => {
  const place = new Place();
  await place.supervisor.start();
  place.broker.publish('up/a', 'x', 1);
  await place.supervisor.apply([]);
  await place.supervisor.apply([mqttOptions()]);
  expect(place.queued()).toBe(1);
  await place.supervisor.stop(0);
});

test('removing a bridge that was never started keeps its queue', async () => {
  const place = new Place([spooled('up', 5, message('a', '1'))]);
  await place.supervisor.remove('mqtt', 'up');
  expect(place.spool.entries.length).toBe(1);
});
