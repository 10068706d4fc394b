// Damage costs what is damaged: a block, a row, or a page that SQLite cannot read. The rest is delivered.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { limitsOf, newEnvelope } from '../../../src/core/queue/queue.ts';
import { checkStore } from '../../../src/tools/cli/store/store.ts';
import { Sink } from '../../harness/io.ts';
import { crashCopy, message, session, settled, storePath, subscription, testJournal } from '../../harness/journal.ts';
import { testQueues } from '../../harness/queues.ts';

async function opened(path: string) {
  const { journal, logged } = testJournal(path);
  const made = testQueues({ store: journal });
  const restored = await journal.load();
  made.queues.restore(restored.queues);
  onTestFinished(async () => {
    made.queues.stop();
    await journal.close();
    rmSync(dirname(dirname(path)), { recursive: true, force: true });
  });
  return { ...made, journal, restored, stored: logged, queue: made.queues.open('mqtt:up', limitsOf(null)) };
}

/** A closed store with a session, a retained message and `count` queued messages of `size` bytes. */
async function filled(count: number, size: number): Promise<string> {
  const path = storePath();
  const { journal, queue } = await opened(path);
  journal.sessionPut(session('device'));
  journal.subscriptionPut('device', subscription('filter/of/the/device'));
  journal.retainedPut(message('retained/topic/one', 'x', { retain: true }));
  journal.retainedPut(message('retained/topic/two', 'x', { retain: true }));
  for (let n = 0; n < count; n++) {
    queue.append(message(`queued/topic/${n}/`, Buffer.alloc(size)), newEnvelope(1));
    if (n % 100 === 99) await settled(journal);
  }
  await journal.close();
  return path;
}

/** Flips the high bit of a byte in a text, wherever the file has it. */
function flip(path: string, text: string): void {
  const bytes = readFileSync(path);
  const at = bytes.indexOf(text);
  expect(at).toBeGreaterThan(0);
  bytes[at + 1] ^= 0x80;
  writeFileSync(path, bytes);
}

/** Zeroes the first leaf page in the second half of the file, where there are only blocks. */
function destroyPage(path: string): void {
  const TABLE_LEAF = 0x0d;
  const bytes = readFileSync(path);
  const size = bytes.readUInt16BE(16);
  let at = size * Math.floor(bytes.length / size / 2);
  while (at < bytes.length && bytes[at] !== TABLE_LEAF) at += size;
  writeFileSync(path, bytes.fill(0, at, at + size));
}

async function delivered({ queue }: Awaited<ReturnType<typeof opened>>): Promise<number[]> {
  const found: number[] = [];
  queue.online = true;
  await queue.drain((entry) => {
    found.push(Number(entry.message.topic.split('/')[2]));
    queue.done(entry);
  });
  expect(found).toEqual([...found].sort((a, b) => a - b));
  return found;
}

test('a flipped bit in a queued topic costs its block, which is counted and logged', async () => {
  const path = await filled(1000, 200);
  flip(path, 'queued/topic/450/');
  const out = new Sink();
  expect(checkStore(crashCopy(path), out)).toBe(false);
  expect(out.text()).toMatch(/damaged: 100 queued messages/);
  const store = await opened(path);
  expect((await delivered(store)).length).toBe(900);
  expect([store.drops.count('damaged'), store.logged, store.queue.length]).toEqual([100, ['QUE-DAMAGED'], 0]);
  expect(readdirSync(dirname(path)).filter((name) => name.includes('bad'))).toEqual([]);
});

test.each(['client_id TEXT', 'options INTEGER', 'queued_at INTEGER', 'marks BLOB', 'version INTEGER'])(
  'a damaged name of the column %s costs nothing',
  async (text) => {
    const path = await filled(1000, 200);
    writeFileSync(path, readFileSync(path, 'latin1').replaceAll(text, `z${text.slice(1)}`), 'latin1');
    const again = await opened(path);
    expect(again.stored).toContain('STO-DAMAGED');
    expect(again.restored.sessions.map((s) => [s.session.clientId, s.subscriptions.length])).toEqual([['device', 1]]);
    expect(again.restored.retained).toHaveLength(2);
    expect(await delivered(again)).toHaveLength(1000);
  },
);

test.each(['retained/topic/one', 'filter/of/the/device'])('a flipped high bit in %s costs that row', async (text) => {
  const path = await filled(10, 10);
  flip(path, text);
  expect(checkStore(crashCopy(path), new Sink())).toBe(false);
  const { restored, stored, queue } = await opened(path);
  expect(restored.retained.length + restored.sessions[0].subscriptions.length).toBe(2);
  expect([stored.includes('STO-ROWS'), queue.length]).toEqual([true, 10]);
});

test.each([
  ['a small store, found at the start', 5000, 200],
  ['a large store, found while it drains', 10_000, 2000],
])('a destroyed page of %s costs the messages on it', async (_, count, size) => {
  const path = await filled(count, size);
  destroyPage(path);
  const store = await opened(path);
  expect([store.restored.sessions.length, store.restored.retained.length]).toEqual([1, 2]);
  const found = await delivered(store);
  expect(found.length).toBeGreaterThan(count * 0.7);
  expect([found[0], found.at(-1), found.length + store.drops.count('damaged')]).toEqual([0, count - 1, count]);
  expect(store.stored).toContain('STO-DAMAGED');
  expect(readdirSync(dirname(path)).some((name) => name.startsWith('t.db.bad-'))).toBe(true);
  await expect.poll(() => store.journal.accepting).toBe(true);
  expect(store.queue.append(message('t'), newEnvelope(1))).toBe('queued');
  expect(await settled(store.journal)).toBe(0);
  expect((await opened(crashCopy(path))).queue.length).toBe(1);
});
