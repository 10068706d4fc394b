// A pair whose peer vanishes and returns from another address, over a virtual link (vanished-peer.ts).
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { bundledScript } from '../../harness/script.ts';
import { benchLimit } from '../../harness/timing.ts';

const hasVeth = spawnSync('unshare', ['-rn', 'ip', 'link', 'add', 'near', 'type', 'veth']).status === 0;

test.skipIf(!hasVeth).concurrent.each(['idle', 'busy'])(
  'the returning peer of a pair that was %s is served (needs a veth device in a namespace)',
  async (state) => {
    const script = [await bundledScript(path.join(import.meta.dirname, 'vanished-peer.ts')), state];
    const { stdout } = await promisify(execFile)('unshare', ['-rn', process.execPath, ...script]);
    const { tookMs, ...seen } = JSON.parse(stdout);
    expect(seen).toEqual({ reason: expect.stringMatching(/no longer|ETIMEDOUT/), got: 'welcome back' });
    benchLimit(tookMs, 15_000);
  },
);
