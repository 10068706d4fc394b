// A socket file when the system refuses a call, or another process gets in between two calls. Both are simulated.
import { once } from 'node:events';
import * as fs from 'node:fs';
import { connect, createServer, Socket } from 'node:net';
import { dirname } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { closeAfterGreeting, SocketFile } from '../../../src/core/transport/socket-file.ts';
import { tempFolder } from '../../harness/folders.ts';
import { otherGroup } from '../../harness/groups.ts';

vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  const calls = ['chownSync', 'linkSync', 'lstatSync', 'readFileSync', 'renameSync'] as const;
  return { ...real, ...Object.fromEntries(calls.map((name) => [name, vi.fn(real[name])])) };
});

let path: string;
beforeEach(() => {
  vi.restoreAllMocks();
  vi.resetAllMocks();
  path = `${tempFolder({})}/b`;
});

function failOnce(call: (...args: never[]) => unknown, code: string): void {
  vi.mocked(call).mockImplementationOnce(() => {
    throw Object.assign(new Error(code), { code });
  });
}

async function listen(where: object): Promise<void> {
  const server = createServer().listen(where);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
}

/** `meanwhile` runs after the path has been examined, and before the socket gets its name. */
async function bind(group: string | null = null, meanwhile = (): void => {}): Promise<SocketFile> {
  const file = new SocketFile({ path, mode: null, group });
  await file.bind((where) => listen(where).then(meanwhile), 1);
  return file;
}

async function leaveDeadSocket(): Promise<void> {
  const server = createServer().listen(`${path}2`);
  await once(server, 'listening');
  fs.renameSync(`${path}2`, path);
  await once(server.close(), 'close');
}

test.each([
  ['EPERM', 'not a member of the group 4321'],
  ['EIO', 'EIO'],
])('%s from chown is reported as "%s"', async (code, text) => {
  failOnce(fs.chownSync, code);
  await expect(bind('4321')).rejects.toThrow(text);
  expect(fs.readdirSync(dirname(path))).toEqual([]);
});

test.each(['12x', 'x12'])('the group %s is a name, not a number', async (group) => {
  await expect(bind(group)).rejects.toThrow(`no group "${group}"`);
});

test('a dead socket that another process removes first is no obstacle', async () => {
  await leaveDeadSocket();
  await bind(null, () => fs.rmSync(path));
  expect(fs.statSync(path).isSocket()).toBe(true);
});

test('a socket that disappears before it is probed is no obstacle', async () => {
  await leaveDeadSocket();
  const found = fs.statSync(path);
  fs.rmSync(path);
  vi.mocked(fs.lstatSync).mockReturnValueOnce(found);
  expect((await bind()).isLost()).toBe(false);
});

test('a dead socket that cannot be moved is reported with the cause', async () => {
  await leaveDeadSocket();
  failOnce(fs.renameSync, 'EACCES');
  await expect(bind()).rejects.toThrow('EACCES');
});

test.each([false, true])('a file that appears meanwhile is kept (in place of a dead socket: %s)', async (replaces) => {
  if (replaces) await leaveDeadSocket();
  const binding = bind(null, () => {
    fs.rmSync(path, { force: true });
    fs.writeFileSync(path, 'mine');
  });
  await expect(binding).rejects.toMatchObject({
    code: 'TRANSPORT-BIND',
    message: expect.stringMatching(/\(EADDRINUSE\)$/),
    cause: { code: 'EADDRINUSE' },
  });
  expect(fs.readFileSync(path, 'utf8')).toBe('mine');
});

test('without hard links, a socket gets its name unless a file has it', async () => {
  failOnce(fs.linkSync, 'ENOTSUP');
  const file = await bind();
  expect(fs.statSync(path).isSocket()).toBe(true);
  file.remove();
  failOnce(fs.linkSync, 'ENOTSUP');
  await expect(bind(null, () => fs.writeFileSync(path, 'mine'))).rejects.toThrow('ENOTSUP');
  expect(fs.readFileSync(path, 'utf8')).toBe('mine');
});

test('a missing file is lost, unless its path cannot be examined or its listener has stopped', async () => {
  const file = await bind();
  fs.rmSync(path);
  expect(file.isLost()).toBe(true);
  failOnce(fs.lstatSync, 'EACCES');
  expect(file.isLost()).toBe(false);
  file.remove();
  expect(file.isLost()).toBe(false);
});

test('a folder that is created again gets its group back', async (context) => {
  const { gid } = otherGroup(context);
  fs.chownSync(dirname(path), -1, gid);
  const file = await bind();
  fs.rmSync(dirname(path), { recursive: true });
  await file.restore(listen);
  expect(fs.statSync(dirname(path))).toMatchObject({ gid, uid: process.geteuid?.() });
});

test('a folder that still exists keeps the mode that it has now', async () => {
  const file = await bind();
  fs.rmSync(path);
  fs.chmodSync(dirname(path), 0o710);
  await file.restore(listen);
  expect(fs.statSync(dirname(path)).mode & 0o777).toBe(0o710);
});

test('a path that is one byte too long is refused', async () => {
  path = path.padEnd(108, 'x');
  await expect(bind()).rejects.toThrow('longer than the system allows');
});

test('a short name is refused if the private folder beside it would be too long', async () => {
  path = `${path.padEnd(98, 'x')}/b`;
  await expect(bind()).rejects.toThrow('longer than the system allows');
});

test('a group is looked up by its whole name, in lines that have a number', async () => {
  vi.mocked(fs.readFileSync).mockReturnValueOnce('plants:x:1:\nplant\nplant:x:none:\nplant:x:4321:\n');
  vi.mocked(fs.chownSync).mockReturnValueOnce();
  await bind('plant');
  expect(fs.chownSync).toHaveBeenCalledExactlyOnceWith(expect.any(String), -1, 4321);
});

test('a group may connect whatever the umask is', async () => {
  const before = process.umask(0o077);
  onTestFinished(() => void process.umask(before));
  await bind(String(process.getegid?.()));
  expect(fs.statSync(path).mode & 0o777).toBe(0o760);
});

test.each([
  ['root', 0, false, 1],
  ['a member', 1000, true, 1],
  ['another user', 1000, false, 0],
])('for a folder that is created again, %s sets the group only if it may', async (_, uid, isMember, calls) => {
  const file = await bind();
  const { gid } = fs.statSync(dirname(path));
  const user = process as Required<typeof process>;
  vi.spyOn(user, 'geteuid').mockReturnValue(uid);
  vi.spyOn(user, 'getgroups').mockReturnValue(isMember ? [gid] : []);
  vi.mocked(fs.chownSync).mockReturnValue();
  fs.rmSync(dirname(path), { recursive: true });
  await file.restore(listen);
  expect(fs.chownSync).toHaveBeenCalledTimes(calls);
});

test.each([
  ['another inode', { ino: -1 }],
  ['another device', { dev: -1 }],
  ['a plain file with the same inode', { mode: fs.constants.S_IFREG }],
])('a socket is lost if its path leads to %s', async (_, change) => {
  const file = await bind();
  vi.mocked(fs.lstatSync).mockReturnValueOnce(Object.assign(fs.statSync(path), change));
  expect(file.isLost()).toBe(true);
});

test('a live socket is reported as one that answers', async () => {
  await bind();
  await expect(bind()).rejects.toThrow('(EADDRINUSE), answers');
});

test('a socket that gives no answer in two seconds is kept', async () => {
  await leaveDeadSocket();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  vi.spyOn(Socket.prototype, 'connect').mockReturnThis();
  const binding = bind();
  vi.advanceTimersByTime(2000);
  await expect(binding).rejects.toThrow('(EADDRINUSE), no answer');
});

test('a probe ends its output, and closes only when it has been greeted', async () => {
  const server = createServer({ allowHalfOpen: true }).listen(path);
  const probe = connect(path);
  const [[peer]] = await Promise.all([once(server, 'connection'), once(probe, 'connect')]);
  onTestFinished(() => {
    peer.destroy();
    server.close();
  });
  closeAfterGreeting(probe);
  await once(peer.resume(), 'end');
  expect(probe.destroyed).toBe(false);
  peer.write('greeting');
  await once(probe, 'close');
});

test('an abstract name is refused on other systems than Linux', async () => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin');
  path = `\0${path}`;
  await expect(bind()).rejects.toThrow('on Linux only');
});
