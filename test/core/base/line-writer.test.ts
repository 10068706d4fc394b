// Lines to a descriptor: src/core/base/log/line-writer.ts. /dev/full is a full disk.
import { existsSync, fstatSync, openSync, readFileSync, write } from 'node:fs';
import path from 'node:path';
import { describe, expect, it, vi } from 'vitest';
import { LineWriter } from '../../../src/core/base/log/line-writer.ts';
import { tempFolder } from '../../harness/folders.ts';

vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  return { ...fs, write: vi.fn(fs.write) };
});

const folder = tempFolder();

describe('LineWriter', () => {
  it('writes lines in order and closes the descriptor at its end', async () => {
    const file = path.join(folder, 'order');
    const fd = openSync(file, 'w');
    const writer = new LineWriter(fd, 1 << 20, () => {});
    for (let n = 0; n < 1000; n++) {
      writer.write(`${n}\n`);
      if (n % 100 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await expect.poll(() => readFileSync(file, 'utf8').split('\n')).toHaveLength(1001);
    expect(readFileSync(file, 'utf8')).toBe(Array.from({ length: 1000 }, (_, n) => `${n}\n`).join(''));
    await writer.idle();
    writer.end();
    expect(() => fstatSync(fd)).toThrow('EBADF');
  });

  it('loses lines beyond its bound and says so once', () => {
    const told: string[] = [];
    const writer = new LineWriter(openSync(path.join(folder, 'bound'), 'w'), 10, (text) => told.push(text));
    for (let n = 0; n < 5; n++) writer.write('123456\n');
    expect(told).toEqual(['too slow, lines are lost']);
    writer.end();
  });

  it.skipIf(!existsSync('/dev/full'))('returns from a flush to a full disk, and says so once (needs /dev/full)', () => {
    const told: string[] = [];
    const writer = new LineWriter(openSync('/dev/full', 'w'), 1000, (text) => told.push(text));
    writer.write('one\n');
    writer.write('two\n');
    writer.flush();
    writer.write('three\n');
    writer.flush();
    expect(told).toHaveLength(1);
    expect(told[0]).toContain('ENOSPC');
    writer.end();
  });

  it('keeps writing after a failure, which it counts and then forgets', async () => {
    const file = path.join(folder, 'failing');
    const lost = { value: 0 };
    const writer = new LineWriter(openSync(file, 'w'), 5, () => {}, lost);
    const full = (...args: unknown[]): void =>
      void setImmediate(args.at(-1) as (error: Error) => void, new Error('ENOSPC'));
    vi.mocked(write).mockImplementationOnce(full);
    writer.write('one\n');
    await writer.idle();
    expect([writer.problem, lost.value]).toEqual(['ENOSPC', 1]);
    // Only fits if the failed line no longer counts as waiting.
    writer.write('two\n');
    await writer.idle();
    expect([writer.problem, lost.value, readFileSync(file, 'utf8')]).toEqual([null, 1, 'two\n']);
    writer.end();
  });
});
