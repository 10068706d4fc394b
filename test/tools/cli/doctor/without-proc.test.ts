// Without /proc, as on macOS, `tidegate doctor` cannot see which process has an address.
import { createServer } from 'node:net';
import { expect, test, vi } from 'vitest';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { checkPorts } from '../../../../src/tools/cli/doctor/ports.ts';
import { onLoopback } from '../../../harness/loopback.ts';

vi.mock('../../../../src/core/base/system/optional-files.ts', () => ({
  namesOrEmpty: () => [],
  textOrEmpty: () => '',
}));

test.each([
  ['no gateway', 'fail', [], []],
  ['the gateway of this file', 'skip', [7], []],
  ['only a gateway of another file', 'warn', [7], [7]],
])('while %s runs, an address in use is a "%s"', async (_, state, pids, others) => {
  const text = `listeners.tcp.bind = "127.0.0.1:${await onLoopback(createServer())}"`;
  const { config } = loadConfig({ text: { text, dialect: 'hocon' } });
  expect(await checkPorts(config, pids, others)).toMatchObject([{ state }]);
});
