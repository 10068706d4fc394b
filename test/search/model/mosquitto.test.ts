// The model against an independent broker: it agrees with mosquitto except for the rows of differences.ts.
import { spawnSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import { programPath } from '../../harness/mosquitto.ts';
import { rounds } from '../../harness/rounds.ts';
import { avoiding, DIFFERENCES } from './differences.ts';
import { scriptOf } from './generate.ts';
import { tryMosquitto } from './mosquitto.ts';
import { report, tryGateway } from './trial.ts';

const program = programPath('mosquitto');
const known = program !== null && spawnSync(program, ['-h']).stdout.includes('version 2.0.11\n');

describe.skipIf(!known)('mosquitto (needs its version 2.0.11)', () => {
  test.each(DIFFERENCES)('$text, unlike the gateway', async ({ script }) => {
    expect((await tryMosquitto(script)).finding).not.toBeNull();
    expect((await tryGateway(script)).finding).toBeNull();
  });

  test.each([1, 2, 3, 4, 5].slice(0, rounds(2, 5)))(
    'shows no other difference in the script of seed %i',
    async (seed) => {
      const outcome = await tryMosquitto(avoiding(scriptOf(seed)));
      expect(outcome.finding, report(outcome).slice(-3000)).toBeNull();
    },
  );
});
