// Files of mosquitto.conf with bridges, run by mosquitto itself and, converted, by the gateway, through the same
// traffic, outages and restarts: local and remote clients receive the same, or `convert` reports the difference.
// MOVEIN_BRIDGES sets how many random files are compared, MOVEIN_SEED the first one, MOVEIN_REPORT a file to which
// differences are appended.
import { appendFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { programPath } from '../harness/mosquitto.ts';
import { rounds } from '../harness/rounds.ts';
import { compare } from './move-in-bridge/compare.ts';

const FILES = Number(process.env.MOVEIN_BRIDGES ?? rounds(4, 12));
const SEED = Number(process.env.MOVEIN_SEED ?? 1);
/** A file mostly waits: mosquitto takes two seconds or more to connect again. */
const AT_ONCE = 16;

describe.skipIf(programPath('mosquitto') === null)(
  'bridges of mosquitto.conf against mosquitto (needs mosquitto)',
  () => {
    test(`${FILES} random bridges show no unreported difference`, { timeout: 180_000 + FILES * 10_000 }, async () => {
      const seeds = Array.from({ length: FILES }, (_, i) => SEED + i).values();
      const differences: string[] = [];
      const work = async (): Promise<void> => {
        for (const seed of seeds) {
          const found = await compare(seed);
          if (found === null) continue;
          differences.push(found);
          if (process.env.MOVEIN_REPORT !== undefined) appendFileSync(process.env.MOVEIN_REPORT, `${found}\n`);
        }
      };
      await Promise.all(Array.from({ length: AT_ONCE }, work));
      expect(differences).toEqual([]);
    });
  },
);
