// `ctl` on a gateway without http_server, and the command with which an updater waits for it.
import { readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Command } from 'commander';
import { expect, onTestFinished, test } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { nullLog } from '../../../../src/core/base/log/log.ts';
import { loadConfig } from '../../../../src/gateway/config/load.ts';
import { Gateway } from '../../../../src/gateway/gateway.ts';
import { registerCtl } from '../../../../src/tools/cli/ctl/ctl.ts';
import { tempFolder } from '../../../harness/folders.ts';
import { fakeIo } from '../../../harness/io.ts';

function given(more = '') {
  const folder = tempFolder();
  const [file, other, run] = ['a.conf', 'b.conf', 'run'].map((name) => path.join(folder, name));
  for (const one of [file, other])
    writeFileSync(one, `persistence.enable = false, listeners.tcp.bind = "127.0.0.1:0"\n${more}`);
  const load = (set?: readonly string[], kept?: string) => loadConfig({ file, set, kept });
  const gateway = new Gateway(load(), { log: nullLog, clock: systemClock, load, relog: () => {}, controlFolder: run });
  onTestFinished(async () => {
    await gateway.stop(0);
  });
  const ctl = async (words: string, config: string | null = file): Promise<string> => {
    const [program, io] = [new Command('tidegate').exitOverride().enablePositionalOptions(), fakeIo()];
    await registerCtl(program, { io, exit: () => {} }, { TIDEGATE_RUN: run }, false);
    await program.parseAsync(['ctl', ...(config === null ? [] : ['-c', config]), ...words.split(' ')], {
      from: 'user',
    });
    return io.stdout.text();
  };
  return { gateway, ctl, other, run };
}

test('ctl reaches a gateway without http_server, and only the one whose file it names', async () => {
  const { gateway, ctl, other, run } = given();
  await gateway.start();
  expect(gateway.metrics.value('tidegate_http_requests_running')).toBeUndefined();
  const texts = await Promise.all([ctl('status'), ctl('status', null)]);
  expect(texts).toEqual([expect.stringContaining('Running'), expect.stringContaining('Running')]);
  expect(gateway.metrics.value('tidegate_http_requests_running')).toBeDefined();
  expect(await ctl('set --keep mqtt.max_qos=1')).toMatch(/^set, kept in/);
  expect(await ctl('config mqtt.max_qos --json')).toBe('{"mqtt.max_qos":1}\n');
  await ctl('top --count 1');
  await expect(ctl('status', other)).rejects.toThrow(/no control socket of a gateway that runs it/);
  await gateway.stop(0);
  expect(readdirSync(run)).toEqual([]);
});

test('wait ends once a gateway that starts later is healthy', async () => {
  const { gateway, ctl } = given();
  await expect(ctl('wait --timeout 0')).rejects.toMatchObject({
    exit: 1,
    message: expect.stringContaining('not healthy'),
  });
  const waiting = ctl('wait --for 1ms');
  await gateway.start();
  expect(await waiting).toBe('healthy\n');
});

test('wait names what is degraded or on trial, unless that is ignored', async () => {
  const { gateway, ctl } = given('bridges.nng.push.out { enable = true, push_url = "inproc://nobody", mode = dial }');
  await gateway.start();
  await ctl('set mqtt.max_qos=1 --confirm-within 1h');
  await expect(ctl('wait --timeout 0 --ignore bridges.nng.push.o')).rejects.toThrow(
    /bridges.nng.push.out: .*; trial: /,
  );
  expect(await ctl('wait --for 0 --ignore bridges.nng --ignore trial --json')).toBe('{"healthy":true}\n');
});
