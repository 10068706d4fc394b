// People begin their file as a copy of the reference, which spells out blocks that they do not use.
import { expect, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';

test('the unused persistence block of the reference file of 3.0.0 still loads', () => {
  const text = `persistence {
    path = "", url = "", broker = default, node = "", lease = 10s
    sync = ack, ack_delay = 250ms, interval = 100ms, max_size = 1GB, on_corrupt = start
  }`;
  const { config, warnings } = loadConfig({ text: { text, dialect: 'hocon' }, env: {}, cwd: '/' });
  expect([config.persistence.enable, warnings]).toEqual([false, []]);
});
