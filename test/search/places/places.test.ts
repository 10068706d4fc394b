// The sized cases of the table of places, and a sample of its cells. `make search NAME=places` plays all pairs.
import { existsSync } from 'node:fs';
import { beforeAll, describe, expect, test } from 'vitest';
import type { Built } from '../../harness/built-once.ts';
import { gatewayProgram, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { sampled } from '../../harness/rounds.ts';
import { playBystander } from './bystander.ts';
import { bystanderName, USUAL_BYSTANDERS } from './bystander-cases.ts';
import { allPairs, excused, nameOf, SIZED_CASES } from './cases.ts';
import { hasVeth } from './hosts.ts';
import { compileTools, playPlace } from './play.ts';

const CASES = [...SIZED_CASES, ...sampled(allPairs(new Random(1)), 12)];
const hasPeers = ['/usr/include/nng/nng.h', '/usr/bin/mosquitto_sub', '/usr/sbin/nft'].every(existsSync);

describe.skipIf(!hasVeth() || !hasPeers)(
  '(needs libnng-dev, mosquitto_sub, nft and a veth device in a namespace)',
  () => {
    let program: Program;
    let tools: Built;
    beforeAll(async () => {
      [program, tools] = [await gatewayProgram(), await compileTools()];
      return tools.remove;
    });

    test.concurrent.for(CASES.map((one) => [nameOf(one), one] as const))(
      '%s',
      { timeout: 400_000 },
      async ([, one]) => {
        const { broken, detail, log } = await playPlace(one, program, tools.folder);
        expect(
          broken.filter((promise) => !excused(one).includes(promise)),
          `${detail}\n${log}`,
        ).toEqual([]);
      },
    );

    test.concurrent.for(USUAL_BYSTANDERS.map((one) => [bystanderName(one), one] as const))(
      '%s',
      { timeout: 400_000 },
      async ([, one]) => {
        const { broken, detail, log } = await playBystander(one, program, tools.folder);
        expect(broken, `${detail}\n${log}`).toEqual([]);
      },
    );
  },
);
