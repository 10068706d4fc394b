// The sockets of `tidegate/nng` with libnng, with certificates, and as a program of another user.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { PROTOCOLS } from '../../../../src/core/sp/protocol.ts';
import { socketTypeOf } from '../../../../src/core/sp/socket-types.ts';
import type { Protocol } from '../../../../src/core/sp/sp.ts';
import type { NngSocket } from '../../../../src/tools/library/nng/nng.ts';
import { Authority, hasOpenssl } from '../../../harness/certificates.ts';
import { NngPeers } from '../../../harness/nng-peer.ts';
import { dial, ipcUrl, listen } from './sockets.ts';

const peers = new NngPeers();
afterEach(() => peers.clear());
afterAll(() => peers.remove());

describe.skipIf(peers.missing !== null).for(['dial', 'listen'])('we %s (needs libnng and a compiler)', (mode) => {
  test.for(Object.keys(PROTOCOLS) as Protocol[])('%s talks to libnng', async (pattern) => {
    const { sends, receives, peer: number } = PROTOCOLS[pattern];
    const opened = await (mode === 'dial' ? dial(pattern, ipcUrl()) : listen(pattern, 'tcp://127.0.0.1:0'));
    const socket = opened as NngSocket<'pair0'> & NngSocket<'req0'> & NngSocket<'rep0'> & NngSocket<'surveyor0'>;
    const echo = pattern === 'req0' || pattern === 'surveyor0' ? ['--echo'] : [];
    const peer = peers.start(socketTypeOf(number), mode === 'dial' ? 'listen' : 'dial', socket.url, ...echo);
    await Promise.all([socket.connected(), peer.line('up')]);
    if (pattern === 'req0') expect(String(await socket.request('ours'))).toBe('ours');
    else if (pattern === 'surveyor0')
      expect((await socket.survey('ours', { timeoutMs: 3000 })).map(String)).toEqual(['ours']);
    else if (pattern === 'rep0' || pattern === 'respondent0') {
      void socket.serve((frame) => String(frame).replace('their', 'our'));
      peer.send('theirs');
    } else {
      if (sends) await socket.send('ours');
      if (receives) peer.send('theirs');
      if (receives) expect(String(await socket.receive())).toBe('theirs');
    }
    await expect.poll(() => peer.messages).toEqual(sends ? ['ok ours'] : []);
  });
});

test.skipIf(!hasOpenssl()).for(['tls+tcp', 'wss'])('%s checks both certificates (needs openssl)', async (scheme) => {
  const authority = new Authority();
  onTestFinished(() => authority.remove());
  const { key, cert } = authority.issue({ name: 'localhost' });
  const tls = { ca: authority.ca, key, cert };
  const pull = await listen('pull0', `${scheme}://localhost:0`, { tls, onError: () => {} });
  for (const lacking of [{}, { ca: tls.ca }])
    await expect(dial('push0', pull.url, { tls: lacking }).then((one) => one.connected())).rejects.toThrow(
      /certificate/i,
    );
  await (await dial('push0', pull.url, { tls })).send('a');
  expect(String(await pull.receive())).toBe('a');
});

const LIBRARY = new URL('../../../../dist/nng.js', import.meta.url);
const run = (code: string) =>
  promisify(execFile)(process.execPath, ['--input-type=module', '-e', `import { dial } from '${LIBRARY}'; ${code}`]);

test('a program sends what waits when it closes its socket, and then ends', async () => {
  const pull = await listen('pull0', ipcUrl());
  const received = Promise.all(Array.from({ length: 5000 }, () => pull.receive()));
  await run(`const socket = await dial('push0', '${pull.url}');
    for (let i = 0; i < 5000; i++) socket.send(String(i).padEnd(1000));
    await socket.close({ timeoutMs: 60_000 });`);
  expect((await received).map((frame) => Number(String(frame)))).toEqual([...Array(5000).keys()]);
});

test('a missing permission ends a program with its cause', async () => {
  const { url } = await listen('pull0', ipcUrl(), { ipcMode: '0000' });
  const ended = run(`if (process.getuid() === 0) process.setuid(65534); await dial('push0', '${url}');`);
  await expect(ended).rejects.toMatchObject({ stderr: expect.stringMatching(/EACCES.*ipc_group/) });
});
