// Small files that ask for more values than the limit allows are refused before they fill a heap of 256 MB.
import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { config } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { sampled } from '../../harness/rounds.ts';

const DEEP = '.a'.repeat(60);
const lines = (count: number, line: (i: number) => string): string =>
  Array.from({ length: count }, (_, i) => line(i)).join('\n');
const dotted = (count: number, name = 'k'): string => lines(count, (i) => `${name}${i}${DEEP} = 1`);

const CASES: readonly (readonly [string, () => Record<string, string>])[] = [
  ['dotted keys in HOCON', () => ({ 'c.conf': dotted(16_000) })],
  ['dotted keys in TOML', () => ({ 'c.toml': dotted(16_000) })],
  ['dotted keys just below the limit', () => ({ 'c.conf': dotted(8000) })],
  ['the same in TOML', () => ({ 'c.toml': dotted(8000) })],
  ['+= on many keys', () => ({ 'c.conf': `x${DEEP} {\n${lines(490_000, (i) => `k${i} += 1`)}\n}` })],
  ['dotted headers', () => ({ 'c.toml': lines(16_000, (i) => `[k${i}${DEEP}]`) })],
  [
    'drop-ins that are each below the limit',
    () => ({
      'c.conf': '',
      ...Object.fromEntries([...'abcd'].map((name) => [`tidegate.d/${name}.conf`, dotted(4000, name)])),
    }),
  ],
  ['empty entries of a list of tables', () => ({ 'c.toml': '[[a]]\n'.repeat(2_000_000) })],
];

test.each([...CASES.slice(0, 3), ...sampled(CASES.slice(3), 4, 2)])('%s count as values', async (_, make) => {
  const files = make();
  const args = ['--max-old-space-size=256', (await gatewayProgram()).main, 'check', '-c', Object.keys(files)[0]];
  const { status, stderr } = spawnSync(process.execPath, args, { cwd: tempFolder(files), encoding: 'utf8' });
  expect([status, stderr]).toEqual([78, expect.stringContaining('syntax: more than 500000 values')]);
});

test('a block counts once, however many dotted keys lead through it', () => {
  const text = `${lines(9000, (i) => `x${DEEP}.k${i} = 1`)}\nmqtt.max_qos = \${x${DEEP}.k8999}`;
  expect(config(text).mqtt.maxQos).toBe(1);
});
