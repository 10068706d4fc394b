// `doctor` reports on the gateway that was meant, and does not take a missing answer for a missing service.
import { copyFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { checkService } from '../../src/tools/cli/doctor/machine.ts';
import { PackagedBox, startedBox } from './box.ts';

test('-c asks only the gateway that runs this file', async () => {
  const box = await startedBox();
  const other = `${box.folder}/other.conf`;
  copyFileSync(box.file, other);
  expect(await box.doctor(other)).not.toMatch(/runs version|by the running gateway/);
  expect(await box.doctor()).toContain('runs version');
});

test('its dry run is not logged as a change, but a real one is', async () => {
  const box = await startedBox();
  await box.doctor();
  expect(await box.ctl('log')).not.toContain('WEB-CHANGE');
  expect(await box.ctl('audit')).toContain('/reload?dry_run=true');
  await box.ctl('reload');
  expect(await box.ctl('log')).toContain('WEB-CHANGE');
});

test('without an answer from systemctl, the unit file tells whether the service is installed', async () => {
  const { file } = new PackagedBox();
  const { config } = loadConfig({ file, env: {} });
  const said = async (answer: string | null, unit: string) =>
    (await checkService(config, async () => answer, [unit]))[0].text;
  for (const answer of [null, '']) expect(await said(answer, file)).toMatch(/is installed.*as root/);
  expect(await said(null, `${file}.absent`)).toContain('not installed');
  expect(await said('LoadState=masked\n', file)).toContain('masked');
});
