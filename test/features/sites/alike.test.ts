// Boxes with one file stay alike, whatever their names, after a roll-out and after a card is cloned.
import { cpSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { configDigest } from '../../../src/features/sites/part/digest.ts';
import { load } from '../../harness/config-files.ts';
import { hubFor, ROLLOUT, running, SLOW, valueAt } from './given.ts';

const HOCON = `site { name = \${SITE}, bridge = central }, persistence.path = "data/tidegate.db"
  listeners.tcp { one.bind = "127.0.0.1:1883", two.bind = "127.0.0.1:1884" }
  bridges.mqtt.central { server = "mqtt-tcp://localhost:1883", clientid = \${SITE}
    forwards = [{ local_topic = "sensor/#", remote_topic = "plants/"\${site.name}"/sensor/#" }] }`;
const TOML = `site = { bridge = "central" }
  persistence.path = "data/tidegate.db"
  listeners.tcp = { two = { bind = "127.0.0.1:1884" }, one = { bind = "127.0.0.1:1883" } }
  [bridges.mqtt.central]
  server = "mqtt-tcp://localhost:1883"
  clientid = "\${site.name}"
  forwards = [{ local_topic = "sensor/#", remote_topic = "plants/\${site.name}/sensor/#" }]`;

const digest = (name: string, more = ''): string =>
  configDigest(load(`${HOCON}\n${more}`, { env: { SITE: name } }), name);

describe('the digest', () => {
  test.each(['plant-2', 'central', 'sensor', 'plants', 'data', 'localhost', 'tidegate', 'info', '1', '127', '1883'])(
    'is the same for a site named %s, in HOCON and in TOML',
    (name) => {
      const toml = load(TOML, { ext: 'toml', set: [`site.name=${name}`] });
      expect([digest(name), configDigest(toml, name)]).toEqual([digest('plant-1'), digest('plant-1')]);
    },
  );

  test.each(['alarms', 'plants', '1'])('is the same for a site named %s after a roll-out with that word', (name) => {
    const kept = `bridges.mqtt.central.forwards = [
      { local_topic = "alarms/1/#", remote_topic = "plants/\${site.name}/alarms/#" }]`;
    const files = { 'tidegate.d/50-console.conf': kept };
    const rolledOut = (site: string): string => configDigest(load(HOCON, { env: { SITE: site }, files }), site);
    expect(rolledOut(name)).toBe(rolledOut('plant-1'));
    expect(rolledOut(name)).not.toBe(digest(name));
  });

  test('is the same for a file that names its site', () => {
    expect(configDigest(load(HOCON.replaceAll(/\$\{SITE\}/g, 'plant-2')), 'plant-2')).toBe(digest('plant-1'));
  });

  test('differs with a setting', () => {
    expect(digest('plant-1', 'log.level = error')).not.toBe(digest('plant-1'));
  });
});

describe('a clone of a card', SLOW, () => {
  test.for([
    ['change.conf', `bridges.mqtt.up.username = "of-"\${site.name}`],
    ['change.toml', `bridges.mqtt.up.username = "of-\${site.name}"`],
  ])('has its own name in what %s has rolled out', async ([file, text], context) => {
    const hub = await hubFor(context);
    const box = await running((await hub.box('a')).configure());
    box.write(file, text);
    const rollOut = async (): Promise<string> => (await hub.run(`${ROLLOUT} ${box.folder}/${file}`)).text;
    context.expect(await rollOut()).toContain('done: 1 changed');
    const clone = (await hub.box('b')).configure();
    cpSync(`${box.folder}/tidegate.d`, `${clone.folder}/tidegate.d`, { recursive: true });
    await running(clone);
    const names = [await valueAt(box, 'bridges.mqtt.up.username'), await valueAt(clone, 'bridges.mqtt.up.username')];
    context.expect(names).toEqual(['of-a', 'of-b']);
    context.expect(await rollOut()).toContain('done: 2 up-to-date');
  });
});
