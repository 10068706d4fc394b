// `tidegate doctor` with a store folder that cannot be used.
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { checkDisk } from '../../../src/cli/doctor/files.ts';
import { loadConfig } from '../../../src/config/load.ts';

test('a store folder that cannot be entered is a finding, not the end of the report', () => {
  const cwd = import.meta.dirname;
  const set = ['persistence.enable=true', `persistence.path=${join(import.meta.filename, 't.db')}`];
  const { config } = loadConfig({ set, env: {}, cwd });
  expect(checkDisk(config, cwd).at(-1)).toMatchObject({ state: 'fail', advice: 'the store cannot be written there' });
});
