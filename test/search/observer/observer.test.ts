// Whatever claims only to look changes nothing. `make search NAME=observer` plays more scenes.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { allRoutes } from '../../../src/tools/admin/api/routes.ts';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { programPath } from '../../harness/mosquitto.ts';
import { ACTS, allCommands, routeName } from './looks.ts';
import { differences } from './play.ts';

const ROUTES = await allRoutes();

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

const RENAMED = { ids: 'renamed', session: 'stored' } as const;

test('a running site is the same after every look', async () => {
  const scene = { ...RENAMED, remote: 'tidegate', version: 5, site: 'running', mode: 'dial' } as const;
  expect(await differences(program, scene)).toEqual([]);
});

test.skipIf(programPath('mosquitto') === null)('so is a stopped one, and its session (needs mosquitto)', async () => {
  const scene = { ...RENAMED, remote: 'mosquitto', version: 4, site: 'stopped', mode: 'listen' } as const;
  expect(await differences(program, scene)).toEqual([]);
});

test('each exemption names a command or route that exists, and none a GET', async () => {
  const names = [...(await allCommands()).keys(), ...ROUTES.map(routeName)];
  expect(ACTS.filter((pattern) => !names.some((name) => pattern.test(name)))).toEqual([]);
  expect(names.filter((name) => name.startsWith('GET') && ACTS.some((pattern) => pattern.test(name)))).toEqual([]);
});
