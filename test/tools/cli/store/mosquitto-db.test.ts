// `tidegate store import FILE mosquitto.db`: imports the data stored by a real mosquitto.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCli } from '../../../../src/tools/cli/cli.ts';
import { readMosquittoDb } from '../../../../src/tools/cli/store/mosquitto-db.ts';
import { dial } from '../../../harness/dynsec.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { fakeIo } from '../../../harness/io.ts';
import { loadWhole, storePath, testJournal } from '../../../harness/journal.ts';
import { Mosquitto, programPath } from '../../../harness/mosquitto.ts';

it.skipIf(programPath('mosquitto') === null)(
  'a mosquitto database is imported into a store (needs mosquitto)',
  async () => {
    const lines = [
      'allow_anonymous true',
      'persistence true',
      'persistence_location {dir}/',
      'autosave_on_changes true',
      'autosave_interval 1',
    ];
    const broker = await Mosquitto.start(lines);
    const session = { clean: false, properties: { sessionExpiryInterval: 3600 } };
    const away = await dial(broker.port, { clientId: 'away', username: 'bob', ...session });
    await away.subscribeAsync('b', { qos: 1 });
    await away.subscribeAsync('a/#', { qos: 2, rap: true, nl: true, properties: { subscriptionIdentifier: 300 } });
    await away.endAsync();
    const writer = await dial(broker.port, { clientId: 'writer' });
    const properties = { contentType: 'text/plain', userProperties: { k: 'v' } };
    await writer.publishAsync('r/1', 'kept', { qos: 1, retain: true, properties });
    await writer.publishAsync('a/1', 'first', { qos: 1 });
    await writer.publishAsync('a/2', 'second', { qos: 2 });
    await writer.endAsync();
    const file = join(broker.folder, 'mosquitto.db');
    await expect.poll(() => readText(file)).toContain('second');
    const path = storePath();
    const io = fakeIo();
    const copy = join(tempFolder(), 'mosquitto.db');
    writeFileSync(copy, readFileSync(file));
    await broker.stop();
    expect(await runCli(['store', 'import', path, copy], io)).toBe(0);
    const { journal } = testJournal(path);
    const { sessions, retained } = await loadWhole(journal);
    await journal.close();
    expect(retained.map(({ topic, payload, properties: p }) => [topic, String(payload), p?.contentType])).toEqual([
      ['r/1', 'kept', 'text/plain'],
    ]);
    const [{ session: stored, subscriptions, queue }] = sessions;
    expect(stored).toMatchObject({ clientId: 'away', username: 'bob', expiryInterval: 3600 });
    expect(subscriptions).toEqual(
      expect.arrayContaining([
        expect.objectContaining({ topicFilter: 'a/#', qos: 2, noLocal: true, retainAsPublished: true }),
        expect.objectContaining({ topicFilter: 'b', qos: 1 }),
      ]),
    );
    expect(queue.map(({ message, qos, state }) => [message.topic, String(message.payload), qos, state])).toEqual([
      ['a/1', 'first', 1, 'queued'],
      ['a/2', 'second', 2, 'queued'],
    ]);
    expect(queue.map((entry) => entry.subscriptionIdentifiers)).toEqual([[300], [300]]);
    // A truncated file is either refused or read up to its last complete chunk.
    const bytes = readFileSync(copy);
    const time = { wallMs: Date.now(), steadyMs: 0 };
    for (let end = 0; end < bytes.length; end++) {
      try {
        expect(readMosquittoDb(bytes.subarray(0, end), time).restored.retained.length).toBeLessThanOrEqual(1);
      } catch (error) {
        expect(String(error)).toContain('the mosquitto database cannot be read');
      }
    }
  },
);

function readText(file: string): string {
  try {
    return readFileSync(file, 'latin1');
  } catch {
    return '';
  }
}
