// What each release has stored under each kind of authentication reaches its user whole (stored.ts). The queues of
// bridges are in data.test.ts, Redis is in redis.test.ts.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { hasOpenssl } from '../harness/certificates.ts';
import { gatewayProgram, type Program } from '../harness/kill-gateway.ts';
import { sampled } from '../harness/rounds.ts';
import { hasSlapd } from '../harness/slapd.ts';
import { readVector } from './scene.ts';
import { KINDS, openServices, RELEASES, type Recorded, type Services, Site } from './stored.ts';

describe.skipIf(!hasOpenssl())('the data folder (openssl)', () => {
  let program: Program;
  let services: Services;
  beforeAll(async () => {
    [program, services] = await Promise.all([gatewayProgram(), openServices()]);
  });
  afterAll(async () => {
    program?.remove();
    await services?.close();
  });

  describe.each(RELEASES)('of %s', (release) => {
    const kinds = Object.entries(readVector<Recorded>(`stored-${release}`));
    it.for(release === RELEASES.at(-1) ? kinds : sampled(kinds, 5, RELEASES.indexOf(release)))(
      'opens whole with %s',
      async ([name, files], { skip }) => {
        skip(KINDS[name].conf.includes('{ldap}') && !hasSlapd);
        const site = await Site.create(program, KINDS[name], services);
        onTestFinished(() => site.remove());
        const data = path.join(site.gateway.folder, 'data');
        mkdirSync(data);
        for (const [file, bytes] of Object.entries(files)) writeFileSync(path.join(data, file), bytes, 'latin1');
        await site.gateway.start();

        const visitor = await site.enter('visitor', {});
        await visitor.client.publishAsync('d/queue', 'three', { qos: 1 });
        await visitor.client.subscribeAsync('d/retained', { qos: 1 });
        // A clean start ends the session, which makes its will due.
        await site.enter('dying', {});
        const [queue, will, late] = [await site.enter('queue'), await site.enter('will'), await site.enter('late')];
        expect(queue.sessionPresent).toBe(true);
        // 0.1.0 stored no addresses, so a rule by address allows nothing for a client until it is back.
        const absent = (text: string): string[] =>
          release === RELEASES[0] && name === 'a rule by address' ? [] : [text];
        await expect
          .poll(() => [visitor, queue, will, late].map(({ got }) => got.toSorted()))
          .toEqual([
            absent('d/retained 21'),
            ['d/queue one', ...absent('d/queue three'), 'd/queue two'],
            absent('d/will bye'),
            site.delays ? ['d/late now'] : [],
          ]);
      },
    );
  });
});
