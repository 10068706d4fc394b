// An updater may put the last release back on the store and the kept changes of this one.
import { readdirSync, readFileSync } from 'node:fs';
import { connectAsync } from 'mqtt';
import { afterAll, beforeAll, describe, test } from 'vitest';
import { checkOut, hasCommit } from '../../upgrade/checkout.ts';
import { RELEASES } from '../../upgrade/stored.ts';
import { comes, MAIN } from './boxes.ts';
import { hubFor, keptBy, ROLLOUT, running, SLOW, valueAt } from './given.ts';

const FORWARDS = `bridges.mqtt.up.forwards = [{ local_topic = "s/#", remote_topic = "works/\${site.name}/#", qos = 1 }]`;

for (const release of RELEASES.slice(-1))
  describe.skipIf(!hasCommit(release))(`a box that goes back to ${release} (needs the history)`, SLOW, () => {
    let old: Awaited<ReturnType<typeof checkOut>>;
    beforeAll(async () => {
      old = await checkOut(release);
    }, SLOW.timeout);
    afterAll(() => old.remove());

    test('delivers by its kept rules and takes changes, or refuses the store untouched', async (context) => {
      const { expect } = context;
      const hub = await hubFor(context);
      const box = await running((await hub.box('a')).configure('', '1m'));
      const publish = async (payload: string): Promise<void> => {
        const device = await connectAsync(`mqtt://127.0.0.1:${box.ports.mqtt}`);
        await device.publishAsync('s/x', payload, { qos: 1 });
        await device.endAsync();
      };
      const arrived = new Set<string>();
      const central = await connectAsync(`mqtt://127.0.0.1:${hub.port}`);
      context.onTestFinished(() => central.endAsync(true));
      await central.on('message', (topic, payload) => arrived.add(`${topic} ${payload}`)).subscribeAsync('works/#');
      box.write('change', `${FORWARDS}\nsite.operators.bob = null`);
      expect((await hub.run(`${ROLLOUT} ${box.folder}/change`)).text).toContain('1 changed');
      await box.ctl('set --keep persistence.sync=off');
      box.cut(true);
      await publish('waited');
      await box.stop();
      box.cut(false);
      const stored = (): Buffer[] =>
        readdirSync(`${box.folder}/data`).flatMap((name) =>
          name.endsWith('.db') ? readFileSync(`${box.folder}/data/${name}`) : [],
        );
      const before = stored();

      box.main = old.main;
      if (await box.start()) {
        await box.answers();
        await publish('new');
        await comes(() => arrived.size === 2);
        expect([...arrived]).toEqual(['works/a/x waited', 'works/a/x new']);
        expect([(await box.ctl('audit', 'bob')).code, (await box.ctl('set --keep log.level=info')).code]).toEqual([
          1, 0,
        ]);
      } else {
        expect(box.output).toContain('a newer Tidegate wrote it');
        expect(Buffer.concat(stored()).equals(Buffer.concat(before))).toBe(true);
      }

      await box.stop();
      box.main = MAIN;
      await running(box);
      expect(await comes(() => arrived.has('works/a/x waited'))).toBe(true);
      expect([await valueAt(box, 'persistence.sync'), keptBy(box)]).toEqual([
        'off',
        expect.stringContaining(`works/\${site.name}/#`),
      ]);
    });

    test('and returns, after a restart on trial there, runs what was confirmed', async (context) => {
      const hub = await hubFor(context);
      const box = await running((await hub.box('a', old.main)).configure('', '1m'));
      await box.ctl('set --keep mqtt.max_qos=1');
      await box.ctl('set --keep log.format=json log.level=info --confirm-within 1h');
      await box.ctl('restart --confirm-within 1h');
      await box.stop('SIGKILL');
      box.main = MAIN;
      await running(box);
      context.expect([await valueAt(box, 'log.level'), await valueAt(box, 'mqtt.max_qos')]).toEqual(['warn', 1]);
    });
  });
