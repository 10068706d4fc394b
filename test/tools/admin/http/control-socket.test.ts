// The control socket: access, discovery by `tidegate ctl`, and stale sockets after a kill.
import { chmodSync, chownSync, existsSync, mkdirSync, readdirSync, rmSync, statSync, utimesSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import path from 'node:path';
import { Command } from 'commander';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ControlSocket } from '../../../../src/tools/admin/http/control-socket.ts';
import { registerCtl } from '../../../../src/tools/cli/ctl/ctl.ts';
import { localGateways } from '../../../../src/tools/cli/ctl/local.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { fakeIo } from '../../../harness/io.ts';
import { ConsoleStage } from '../stand-ins.ts';

let folder: string;
let stage: ConsoleStage | null = null;
beforeEach(() => {
  folder = path.join(tempFolder(), 'run');
});
afterEach(async () => {
  await stage?.stop();
  stage = null;
  rmSync(path.dirname(folder), { recursive: true, force: true });
});

const env = () => ({ TIDEGATE_RUN: folder });
const own = () => path.join(folder, `${process.pid}.sock`);

async function ctl(...words: string[]): Promise<string> {
  const program = new Command('tidegate').exitOverride().enablePositionalOptions();
  const io = fakeIo();
  await registerCtl(program, { io, exit: () => {} }, env(), false);
  await program.parseAsync(['ctl', ...words], { from: 'user' });
  return io.stdout.text();
}

describe('the control socket', () => {
  it('accepts its user as admin without address or password, and is removed with the gateway', async () => {
    stage = await new ConsoleStage({ controlFolder: folder }).start();
    expect(statSync(folder).mode & 0o777).toBe(0o700);
    expect(statSync(own()).mode & 0o777).toBe(0o600);
    expect(await localGateways(env())).toEqual([{ pid: process.pid, path: own(), open: true, trusted: true }]);
    expect(await ctl('status')).toContain(`unix:${own()}`);
    await ctl('kick', 'nobody').catch(() => {});
    expect(await ctl('audit')).toContain('local');
    await stage.stop();
    stage = null;
    expect(readdirSync(folder)).toEqual([]);
  });

  it('writes nothing above its folder, where a service may not write', async () => {
    mkdirSync(folder, { mode: 0o700 });
    utimesSync(path.dirname(folder), 0, 0);
    stage = await new ConsoleStage({ controlFolder: folder }).start();
    expect([existsSync(own()), statSync(path.dirname(folder)).mtimeMs]).toEqual([true, 0]);
  });

  it('grants nothing over TCP: the same request is refused there', async () => {
    stage = await new ConsoleStage({ controlFolder: folder }).start();
    const answer = await fetch(`http://127.0.0.1:${stage.server.port}/api/v4/audit`);
    expect(answer.status).toBe(401);
  });

  it('is not created where others could replace it, and the gateway still starts', async () => {
    mkdirSync(folder);
    chmodSync(folder, 0o777);
    stage = await new ConsoleStage({ controlFolder: folder }).start();
    expect(readdirSync(folder)).toEqual([]);
    const server = createServer();
    await listen(server, path.join(folder, '1.sock'));
    expect(await localGateways(env())).toEqual([]);
    server.close();
  });

  it('of another user is trusted by root only after sudo from that user, or when its folder is named', async () => {
    const runtime = { XDG_RUNTIME_DIR: path.dirname(folder) };
    const theirs = path.join(runtime.XDG_RUNTIME_DIR, 'tidegate');
    const socket = path.join(theirs, '1.sock');
    mkdirSync(theirs, { mode: 0o700 });
    const server = createServer();
    await listen(server, socket);
    if (process.getuid?.() === 0) for (const one of [theirs, socket]) chownSync(one, 4321, 4321);
    const trusted = async (more: Record<string, string>) =>
      (await localGateways({ ...runtime, ...more }, 0)).find((one) => one.path === socket)?.trusted;
    expect(await trusted({})).toBe(false);
    expect(await trusted({ SUDO_UID: String(statSync(theirs).uid) })).toBe(true);
    expect(await trusted({ TIDEGATE_RUN: theirs })).toBe(true);
    server.close();
  });

  it('removes stale sockets and leaves live ones', async () => {
    mkdirSync(folder, { mode: 0o700 });
    const live = createServer();
    await listen(live, path.join(folder, '1.sock'));
    const dead = createServer();
    await listen(dead, path.join(folder, 'moved'));
    // The state after a kill: a socket file without a listener.
    const { renameSync } = await import('node:fs');
    renameSync(path.join(folder, 'moved'), path.join(folder, '2.sock'));
    await new Promise((resolve) => dead.close(resolve));
    expect(existsSync(path.join(folder, '2.sock'))).toBe(true);
    const socket = new ControlSocket(folder, null);
    await socket.start(() => {});
    expect(readdirSync(folder).sort()).toEqual(['1.sock', path.basename(socket.path)].sort());
    await expect(ctl('status')).rejects.toThrow(/2 gateways run here/);
    await socket.stop();
    live.close();
  });
});

function listen(server: Server, at: string): Promise<void> {
  return new Promise((resolve) => server.listen(at, resolve));
}
