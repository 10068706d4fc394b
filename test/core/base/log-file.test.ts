// A log file: order, rotation, reopening, and the count of lost lines.
import { existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { LogFile } from '../../../src/core/base/log/log-file.ts';
import { tempFolder } from '../../harness/folders.ts';

describe('a log file', () => {
  let folder = '';
  beforeEach(() => {
    folder = tempFolder();
  });

  function open(rotation = { size: 0, count: 2 }) {
    const file = path.join(folder, 'sub/access.log');
    const errors: string[] = [];
    const log = new LogFile(file, rotation, (error) => errors.push(error));
    log.open();
    return { log, file, errors };
  }
  const holds = (file: string, text: string): Promise<void> =>
    expect.poll(() => (existsSync(file) ? readFileSync(file, 'utf8') : ''), { interval: 2 }).toBe(text);

  it('writes lines in order and flushes on close', async () => {
    const { log, file } = open();
    log.write('1\n');
    log.write('2\n');
    await holds(file, '1\n2\n');
    log.write('3\n');
    log.close();
    await holds(file, '1\n2\n3\n');
  });

  it('continues in a new file after the old one was moved away', async () => {
    const { log, file } = open();
    log.write('old\n');
    await holds(file, 'old\n');
    renameSync(file, `${file}.moved`);
    log.reopen();
    log.write('new\n');
    await holds(file, 'new\n');
    expect(readFileSync(`${file}.moved`, 'utf8')).toBe('old\n');
    log.close();
  });

  it('rotates a full file and keeps the configured number', async () => {
    const { log, file } = open({ size: 4, count: 2 });
    for (const line of ['aaaa\n', 'bbbb\n', 'cccc\n', 'dddd\n']) {
      log.write(line);
      await holds(file, line);
    }
    await holds(`${file}.1`, 'cccc\n');
    await holds(`${file}.2`, 'bbbb\n');
    expect(existsSync(`${file}.3`)).toBe(false);
    log.close();
  });

  it('stays with its file when a new one cannot be opened, and says so', async () => {
    const { log, file, errors } = open();
    rmSync(path.dirname(file), { recursive: true });
    const blocked = path.dirname(file);
    // A file where the folder was.
    writeFileSync(blocked, '');
    log.reopen();
    log.write('kept\n');
    expect(errors).toHaveLength(1);
    log.close();
  });

  it.skipIf(!existsSync('/dev/full'))('counts each line that a full disk refuses (needs /dev/full)', async () => {
    const lost = { value: 0 };
    const log = new LogFile('/dev/full', { size: 0, count: 1 }, () => {}, lost);
    log.open();
    for (const line of ['1\n', '2\n', '3\n']) log.write(line);
    await log.idle();
    expect([lost.value, log.problem]).toEqual([3, expect.stringContaining('ENOSPC')]);
    log.close();
  });
});
