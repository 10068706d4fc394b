// What each release has left in Redis is delivered in full (redis.ts), also after a migration that was interrupted.
import type { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { nullLog } from '../../src/core/base/log/log.ts';
import { loadRedis } from '../../src/features/aedes/parts.ts';
import { upgradeRedis } from '../../src/features/aedes/upgrade.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { noRedis, startRedis, type TestRedis } from '../harness/redis.ts';
import { type Commands, DEVICE, device, dump, load, openRedis, QUEUED, redisConf, sendHalf } from './redis.ts';
import { readVector } from './scene.ts';
import { RELEASES } from './stored.ts';

describe.skipIf(noRedis() !== null)('the data in Redis (redis-server)', () => {
  let program: Program;
  let server: TestRedis;
  let redis: Redis;
  beforeAll(async () => {
    [program, server] = await Promise.all([gatewayProgram(), startRedis()]);
    redis = openRedis(server.url);
  });
  afterAll(async () => {
    redis?.disconnect();
    await server?.stop();
    program?.remove();
  });

  const loadOf = (release: string): Promise<void> => load(redis, readVector<Commands>(`redis-${release}`));
  const upgrade = (through: object = redis): Promise<void> =>
    upgradeRedis(through as Parameters<typeof upgradeRedis>[0], loadRedis().decode, nullLog);

  async function started(): Promise<KillGateway> {
    const gateway = new KillGateway(program, redisConf(server.url));
    onTestFinished(() => gateway.remove());
    await gateway.start();
    return gateway;
  }

  async function expectWhole(): Promise<void> {
    const gateway = await started();
    const enter = (clientId: string) => {
      const client = device(gateway, clientId);
      onTestFinished(() => client.endAsync(true));
      const got: string[] = [];
      client.on('packetreceive', (packet) => {
        if (packet.cmd === 'publish') got.push(`${packet.topic} ${packet.payload}${packet.dup ? ' again' : ''}`);
      });
      return { client, got };
    };
    await sendHalf(enter('sender').client);
    const visitor = enter('visitor');
    await visitor.client.publishAsync('q/after', 'new', { qos: 1 });
    await visitor.client.subscribeAsync('set');
    const all = [visitor, enter(DEVICE), enter('twin'), enter('stuck')];
    const queue = [...QUEUED, 'half once', 'q/after new'];
    await expect
      .poll(() => all.map(({ got }) => got))
      .toEqual([['set 21'], queue, queue, ['open unacknowledged again']]);
    await expect
      .poll(async () =>
        (await redis.keys('*')).filter((key) => /^(packet|outgoing|incoming|tidegate:message)/.test(key)),
      )
      .toEqual([]);
    expect(await redis.get('tidegate:version')).toBe('2');
  }

  it.each(RELEASES)('of %s is delivered in full, in order and once', async (release) => {
    await loadOf(release);
    await expectWhole();
  });

  it('survives a migration that is interrupted again and again, and one that runs twice at once', async () => {
    await loadOf(RELEASES[0]);
    for (const allowed of [1, 7, 60, 101]) {
      let left = allowed;
      const dying = (...values: Parameters<Redis['eval']>) =>
        left-- > 0 ? redis.eval(...values) : Promise.reject(new Error('killed'));
      await expect(upgrade(Object.create(redis, { eval: { value: dying } }))).rejects.toThrow(
        'the next start continues',
      );
    }
    await Promise.all([upgrade(), upgrade()]);
    await expectWhole();
  });

  it('survives a migration that finds Redis full', async () => {
    await loadOf(RELEASES[0]);
    await redis.config('SET', 'maxmemory', '1');
    await expect(upgrade().finally(() => redis.config('SET', 'maxmemory', '0'))).rejects.toThrow('OOM');
    await expectWhole();
  });

  it('of a later version stops the start and is not changed', async () => {
    await loadOf(RELEASES[0]);
    await redis.set('tidegate:version', 3);
    const before = (await dump(redis)).sort();
    await expect(started()).rejects.toThrow('a newer Tidegate wrote it');
    expect((await dump(redis)).sort()).toEqual(before);
  });
});
