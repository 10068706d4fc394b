// What operators see of wear, and the room that a drained store gives back.
import { mkdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Fields, Log } from '../../../src/core/base/log/log.ts';
import type { Origin } from '../../../src/core/mqtt/message.ts';
import { Wear } from '../../../src/core/store/journal/wear.ts';
import { flashUnder } from '../../../src/tools/cli/doctor/flash.ts';
import { FakeClock } from '../../harness/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { message, queued, session, settled, storePath, testJournal } from '../../harness/journal.ts';

describe('the rate', () => {
  function writing() {
    const clock = new FakeClock();
    const warnings: (Fields | undefined)[] = [];
    const total = { store: 0, others: 0 };
    const log: Log = (_level, _id, fields) => warnings.push(fields);
    const wear = new Wear({ clock, log, sync: 'ack' }, () => total.store + total.others);
    const write = (seconds: number, store: number, others = 0, waiters: (Origin | null)[] = [null]): void => {
      for (let i = 0; i < seconds; i++) {
        clock.advance(1000);
        for (const origin of waiters) wear.committing(origin);
        total.store += store;
        total.others += others;
        wear.written(total.store);
      }
    };
    wear.start();
    write(5, 5_000_000, 5_000_000);
    expect(wear.bytesADay).toBe(0);
    write(5, 0);
    return { wear, warnings, write };
  }

  function client(clientId: string): Origin {
    const arrival = { listener: 'tcp.plant', remoteAddress: '', claims: null };
    return { kind: 'client', clientId, username: null, bridge: null, arrival };
  }

  test('is that of all files in the last ten minutes, without what the start wrote', () => {
    const { wear, warnings, write } = writing();
    write(60, 70_000, 30_000);
    expect(wear.bytesADay).toBe(8.64e9);
    write(610, 1000);
    expect(wear.bytesADay).toBe(86.4e6);
    write(610, 0);
    expect(wear.bytesADay).toBe(0);
    expect(warnings).toEqual([]);
  });

  test.each([
    { others: 0, waiters: [null, null, client('a')], cause: { change: 'persistence.ack_delay' } },
    { others: 900_000, waiters: [null], cause: { change: 'record.topics or log.level' } },
    {
      others: 0,
      waiters: ['a', 'b', 'b'].map(client),
      cause: { change: 'persistence.commit_gap or listeners.tcp.plant.delay_acks', clients: 'b, a' },
    },
    {
      others: 0,
      waiters: [{ ...client('rest'), kind: 'api' as const }],
      cause: { change: 'persistence.commit_gap or persistence.sync', clients: 'rest' },
    },
  ])('causes one warning that names $cause.change', ({ others, waiters, cause }) => {
    const { warnings, write } = writing();
    write(19, 1_000_000 - others, others, waiters);
    expect(warnings).toEqual([]);
    write(3600, 1_000_000 - others, others, waiters);
    expect(warnings).toEqual([{ gbADay: 86, ...cause }]);
  });
});

describe('the device under a folder', () => {
  function machine(mounts: string[], type: string): string {
    const root = tempFolder();
    const put = (file: string, text: string): void => {
      mkdirSync(dirname(join(root, file)), { recursive: true });
      writeFileSync(join(root, file), text);
    };
    const link = (name: string, target: string): void => {
      for (const folder of [dirname(name), target]) mkdirSync(join(root, folder), { recursive: true });
      symlinkSync(join(root, target), join(root, name));
    };
    const card = 'sys/devices/mmc0/block/mmcblk0';
    put(`${card}/device/type`, `${type}\n`);
    link('sys/dev/block/179:2', `${card}/mmcblk0p2`);
    link('sys/class/block/mmcblk0p2', `${card}/mmcblk0p2`);
    link('sys/dev/block/8:1', 'sys/devices/ata1/block/sda/sda1');
    link('sys/dev/block/254:0', 'sys/devices/virtual/block/dm-0');
    link('sys/devices/virtual/block/dm-0/slaves/mmcblk0p2', `${card}/mmcblk0p2`);
    mkdirSync(join(root, 'my data/store'), { recursive: true });
    const lines = mounts.map((mount) => {
      const [number, point, source, upper] = mount
        .replace('DATA', `${root}/my\\040data`)
        .replace('BESIDE', `${root}/sys`)
        .split(' ');
      const rest = upper ? `overlay ${source} rw,lowerdir=/low,upperdir=${upper},workdir=/work` : `ext4 ${source} rw`;
      return `20 1 ${number} / ${point} rw shared:1 - ${rest}\n`;
    });
    put('proc/self/mountinfo', lines.join(''));
    return root;
  }

  test.each([
    ['the root on a card', ['179:2 / /dev/root'], 'SD', 'an SD card'],
    ['the root on eMMC', ['179:2 / /dev/root'], 'MMC', 'eMMC'],
    ['btrfs', ['0:30 / /dev/mmcblk0p2'], 'SD', 'an SD card'],
    ['an encrypted partition', ['8:1 / /dev/sda1', '254:0 DATA /dev/mapper/data'], 'MMC', 'eMMC'],
    ['a disk beside a card', ['179:2 / /dev/root', '8:1 DATA /dev/sda1'], 'SD', undefined],
    ['memory above a card', ['179:2 / /dev/root', '0:40 DATA tmpfs'], 'SD', undefined],
    ['an upper layer on a card', ['0:50 / overlay /r\\040w/up', '179:2 /r\\040w /dev/mmcblk0p2'], 'SD', 'an SD card'],
    ['an upper layer in memory', ['179:2 / /dev/root', '0:40 /rw tmpfs', '0:50 DATA overlay /rw/up'], 'SD', undefined],
    [
      'an upper layer on a disk',
      ['179:2 / /dev/root', '8:1 /rw /dev/sda1', '0:50 DATA overlay /rw/up'],
      'SD',
      undefined,
    ],
    ['a hidden upper layer as large as a card', ['0:50 / overlay /host/up', '179:2 BESIDE /dev/root'], 'MMC', 'eMMC'],
    ['a hidden upper layer of another size', ['0:50 / overlay /host/up', '179:2 /proc /dev/root'], 'SD', undefined],
  ])('is found for %s', (_name, mounts, type, kind) => {
    const root = machine(mounts, type);
    expect(flashUnder(join(root, 'my data/store'), root)?.kind).toBe(kind);
  });
});

test('a drained store gives its room back while commits go on', async () => {
  const path = storePath();
  const { journal } = testJournal(path);
  onTestFinished(() => journal.close());
  await journal.load();
  journal.sessionPut(session('c'));
  for (let n = 1; n <= 240; n++) journal.messageQueued('c', queued(n, message('t', Buffer.alloc(100_000))));
  expect(await settled(journal)).toBe(0);
  const bytes = (): number => statSync(path).size + statSync(`${path}-wal`).size;
  expect(bytes()).toBeGreaterThan(24e6);
  journal.messagesDone('c', 1, 240);
  const afterCommit = async (): Promise<number> => {
    journal.retainedPut(message('r', 'x', { retain: true, qos: 1 }));
    await settled(journal);
    return bytes();
  };
  await expect.poll(afterCommit, { interval: 100, timeout: 80_000 }).toBeLessThan(1e6);
});
