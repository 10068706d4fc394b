// A socket file when the system refuses a call, or another process gets in between two calls. Both are simulated.
import { once } from 'node:events';
import * as fs from 'node:fs';
import { createServer } from 'node:net';
import { dirname } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { SocketFile } from '../../src/transport/socket-file.ts';
import { folder } from '../harness/config-files.ts';
import { otherGroup } from '../harness/groups.ts';

vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  const calls = ['chownSync', 'linkSync', 'lstatSync', 'renameSync'] as const;
  return { ...real, ...Object.fromEntries(calls.map((name) => [name, vi.fn(real[name])])) };
});

let path: string;
beforeEach(() => {
  vi.resetAllMocks();
  path = `${folder({})}/b`;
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
