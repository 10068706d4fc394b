// Recording on a disk that really fills up, shared with the store: a small tmpfs, so root only.
import { spawnSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectAsync, type MqttClient } from 'mqtt';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';

const folder = tempFolder();
const mounted =
  process.geteuid?.() === 0 && spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=32m', 'tmpfs', folder]).status === 0;
if (!mounted) rmSync(folder, { recursive: true });
const PATIENT = { timeout: 60_000 };

describe.skipIf(!mounted)('recording (skipped where a small tmpfs cannot be mounted)', () => {
  const ballast = join(folder, 'ballast');
  let program: Program;
  let gateway: KillGateway;
  let client: MqttClient;
  let http: number;
  let sent = 0;

  const ask = async <T>(path: string): Promise<T> =>
    ((await (await fetch(`http://127.0.0.1:${http}/api/v4/${path}`)).json()) as { data: T }).data;
  const status = () => ask<{ messages: number; missed: number; last_error: string | null }>('recording');
  const newest = async () => (await ask<{ topic: string }[] | undefined>('recording/messages?limit=1'))?.[0]?.topic;
  const fill = (): void => expect(() => writeFileSync(ballast, Buffer.alloc(32 << 20))).toThrow('ENOSPC');

  async function start(): Promise<void> {
    await gateway.start();
    client = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0, protocolVersion: 5 });
  }

  /** Messages of 100 KB, numbered by their topic. */
  async function publish(count: number): Promise<void> {
    for (let i = 0; i < count; i++) await client.publishAsync(`plant/${++sent}`, 'x'.repeat(100_000), { qos: 1 });
  }

  beforeAll(async () => {
    [program, http] = [await gatewayProgram(), await freePort()];
    const conf = `listeners.tcp { bind = "127.0.0.1:0" }
      persistence { path = "${folder}/t.db" }
      record { topics = ["plant/#"] }
      http_server { port = ${http} }`;
    gateway = new KillGateway(program, conf);
    await start();
  });

  afterAll(async () => {
    await client?.endAsync(true);
    await gateway?.remove();
    program?.remove();
    spawnSync('umount', ['-l', folder]);
  });

  it('on a full disk holds up nobody, stays readable, and records or counts every message', async () => {
    await publish(2);
    await expect.poll(newest, PATIENT).toBe('plant/2');
    fill();
    await publish(200);
    await expect.poll(async () => (await status()).last_error ?? '', PATIENT).toContain('full');
    expect(await newest()).toBe('plant/2');
    const { missed } = await status();
    expect(missed).toBeGreaterThan(0);
    rmSync(ballast);
    await expect.poll(status, PATIENT).toMatchObject({ messages: sent - missed, missed, last_error: null });
  });

  it("replaces its oldest messages before it uses the store's space", async () => {
    for (let i = 0; i < 4; i++) {
      await publish(80);
      await expect.poll(newest, PATIENT).toBe(`plant/${sent}`);
    }
    expect((await status()).messages).toBeGreaterThan(150);
    expect(gateway.log).toContain('ARC-SHORT');
    const retain = () => client.publishAsync('kept', 'x', { qos: 1, retain: true });
    await expect.poll(retain, PATIENT).toBeDefined();
  });

  it('continues by itself after a kill and a start on a full disk', async () => {
    await client.endAsync(true);
    await gateway.kill();
    fill();
    await start();
    await publish(1);
    rmSync(ballast);
    await expect.poll(newest, PATIENT).toBe(`plant/${sent}`);
    expect((await status()).messages).toBeGreaterThan(150);
  });
});
