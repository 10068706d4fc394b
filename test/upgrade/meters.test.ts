// What each release has stored for meters (meters.ts) goes on: its open windows, its keyed rows and its points.
import { describe, expect, it, onTestFinished } from 'vitest';
import { openDatabase } from '../../src/core/store/sqlite/driver.ts';
import { hasInflux, TestInflux } from '../harness/influx.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { metersConf, report } from './meters.ts';
import { restoreData } from './scene.ts';
import { WITH_METERS } from './stored.ts';

describe.skipIf(!hasInflux)('the meters (needs influxd)', () => {
  it.each(WITH_METERS)('of %s lose no window, row or point', async (release) => {
    const [program, influx] = [await gatewayProgram(), await TestInflux.start()];
    const gateway = new KillGateway(program, metersConf(influx.url));
    onTestFinished(async () => {
      await gateway.remove();
      await influx.stop();
      program.remove();
    });
    restoreData(gateway, `meters-${release}`);
    await gateway.start();
    // The first reading is older than the stored row. The next ends the open minute, unless its wait has passed.
    await report(gateway, 'a', [[-60, 1, 4000]]);
    await report(gateway, 'b', [[180, 700, 5011]]);

    const minutes = async (field: string, name: string): Promise<unknown[]> => {
      const where = `device = 'b' AND "name" = '${name}' AND time < '2026-03-02T10:03:00Z'`;
      return (await influx.query(`SELECT ${field} FROM minutes WHERE ${where}`)).map((point) => point[field]);
    };
    await expect.poll(() => minutes('mean', 'power')).toEqual([150, 300, 500]);
    await expect.poll(() => minutes('increase', 'used')).toEqual([1, 2, 7]);

    await gateway.stop();
    const table = openDatabase(`${gateway.folder}/data/newest.db`);
    onTestFinished(() => table.close());
    expect(table.prepare('SELECT device, power FROM newest ORDER BY device', true).all([])).toEqual([
      ['a', 600],
      ['b', 700],
    ]);
    expect(gateway.log).not.toMatch(/DAMAGED|FAILED|UNCLAIMED/);
  });
});
