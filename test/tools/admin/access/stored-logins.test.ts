// Persistence of console sessions across a restart.
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { nullLog } from '../../../../src/core/base/log/log.ts';
import { BY_TOKEN, LoginSessions } from '../../../../src/tools/admin/access/login.ts';
import { LoginFile } from '../../../../src/tools/admin/access/stored-logins.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { tempFolder } from '../../../harness/folders.ts';

let folder: string;
beforeEach(() => {
  folder = tempFolder();
});

const MINUTE = 60_000;

/** The sessions of another process at `wallMs`. */
function restarted(before: LoginSessions, wallMs: number): LoginSessions {
  const after = new LoginSessions(new FakeClock(wallMs));
  after.restore(before.dump());
  return after;
}

test('a session survives a restart with its remaining time; a token session does not', () => {
  const clock = new FakeClock();
  const before = new LoginSessions(clock);
  const { token, session } = before.open('alice', 'admin', 'hash');
  const byToken = before.open('bob', 'viewer', `${BY_TOKEN}key`);
  clock.advance(10 * MINUTE);
  const after = restarted(before, clock.now());
  expect(after.find(token)).toEqual(session);
  expect(after.find(byToken.token)).toBeUndefined();
  expect(restarted(before, clock.now() + 15 * MINUTE).find(token)).toEqual(session);
  expect(restarted(before, clock.now() + 31 * MINUTE).find(token)).toBeUndefined();
  // Setting the clock back must not make a session outlast a new one.
  expect(restarted(before, clock.now() - 1e12).dump()[0].endsAt).toBeLessThanOrEqual(
    clock.now() - 1e12 + 12 * 60 * MINUTE + 1000,
  );
});

test('closing a session is reported immediately', () => {
  const sessions = new LoginSessions(new FakeClock());
  let told = 0;
  sessions.onClosed = () => {
    told++;
  };
  const { token } = sessions.open('alice', 'admin', 'hash');
  sessions.close(token);
  sessions.close(token);
  expect(told).toBe(1);
  expect(sessions.dump()).toEqual([]);
});

test('the file is private to its user, even after a crash, and contains no token', async () => {
  const file = path.join(folder, 'logins.json');
  writeFileSync(path.join(path.dirname(file), `.${path.basename(file)}.new`), 'left over', { mode: 0o644 });
  const sessions = new LoginSessions(new FakeClock());
  const { token } = sessions.open('alice', 'admin', 'hash');
  const logins = { pepper: Buffer.alloc(32, 1).toString('base64'), sessions: sessions.dump() };
  await new LoginFile(file, nullLog).write(logins);
  expect(statSync(file).mode & 0o777).toBe(0o600);
  expect(readFileSync(file, 'utf8')).not.toContain(token);
  expect(await new LoginFile(file, nullLog).read()).toEqual(logins);
});

test('a file in another format restores no session', async () => {
  const file = path.join(folder, 'logins.json');
  const read = (text: string): Promise<unknown> => {
    writeFileSync(file, text);
    return new LoginFile(file, nullLog).read();
  };
  expect(await new LoginFile(path.join(folder, 'none.json'), nullLog).read()).toBeNull();
  expect(await read('{')).toBeNull();
  expect(await read('[]')).toBeNull();
  const half = {
    pepper: 'x',
    sessions: [{ key: 'k', username: 'u', role: 'root', csrf: '', credentials: 'c', endsAt: 1, usedAt: 1 }, 3],
  };
  expect(await read(JSON.stringify(half))).toEqual({ pepper: 'x', sessions: [] });
});

test('the file has a version; one without is read, and one of a later version restores no session', async () => {
  const file = path.join(folder, 'logins.json');
  const logins = { pepper: 'x', sessions: [] };
  await new LoginFile(file, nullLog).write(logins);
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual({ version: 1, ...logins });
  for (const [version, wanted] of [
    [undefined, logins],
    [2, null],
  ]) {
    writeFileSync(file, JSON.stringify({ version, ...logins }));
    expect(await new LoginFile(file, nullLog).read()).toEqual(wanted);
  }
});

test('of writes that overlap, the last one stays', async () => {
  const file = new LoginFile(path.join(folder, 'overlap.json'), nullLog);
  await Promise.all(['a'.repeat(500_000), 'b', 'c'].map((pepper) => file.write({ pepper, sessions: [] })));
  expect((await file.read())?.pepper).toBe('c');
});
