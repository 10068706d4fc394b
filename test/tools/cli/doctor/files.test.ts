// `tidegate doctor` with a store folder that cannot be used.
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { checkDisk } from '../../../../src/tools/cli/doctor/files.ts';

test('a store folder that cannot be entered is a finding, not the end of the report', () => {
  const cwd = import.meta.dirname;
  const set = ['persistence.enable=true', `persistence.path=${join(import.meta.filename, 't.db')}`];
  const { config } = loadConfig({ set, env: {}, cwd });
  expect(checkDisk(config, cwd).at(-1)).toMatchObject({ state: 'fail', advice: 'the store cannot be written there' });
});
