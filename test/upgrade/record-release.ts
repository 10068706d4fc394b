// Records what a release stores, for the tests of this folder: tsx test/upgrade/record-release.ts COMMIT.
// Run it once for each release, after adding the commit to RELEASES.
import { writeFileSync } from 'node:fs';
import { gzipSync } from 'node:zlib';
import { KillGateway } from '../harness/kill-gateway.ts';
import { TestPostgres } from '../harness/postgres.ts';
import { startRedis } from '../harness/redis.ts';
import { recordBacklog } from './backlog.ts';
import { checkOut } from './checkout.ts';
import { recordHeldValues } from './held-values.ts';
import { recordMeters } from './meters.ts';
import { dump, leaveInRedis, openRedis, redisConf } from './redis.ts';
import { dataOf, vector } from './scene.ts';
import {
  KINDS,
  openServices,
  RELEASES,
  type Recorded,
  Site,
  WITH_BACKLOG,
  WITH_HELD_VALUES,
  WITH_METERS,
} from './stored.ts';

const index = (RELEASES as readonly string[]).indexOf(process.argv[2]);
if (index < 0) throw new Error(`name one of ${RELEASES.join(', ')}`);
const release = RELEASES[index];
const write = (name: string, stored: unknown): void =>
  writeFileSync(vector(`${name}-${release}`), gzipSync(JSON.stringify(stored), { level: 9 }));
const [program, services] = [await checkOut(release), await openServices()];
try {
  const recorded: Recorded = {};
  for (const [name, kind] of Object.entries(KINDS)) {
    if (kind.since !== undefined && RELEASES.indexOf(kind.since) > index) continue;
    const site = await Site.create(program, kind, services);
    try {
      await site.gateway.start();
      await site.leave();
      await site.gateway.stop();
      recorded[name] = dataOf(site.gateway);
    } finally {
      await site.remove();
    }
  }
  write('stored', recorded);

  if (WITH_BACKLOG.includes(release)) {
    const database = await TestPostgres.start();
    const backlog = await recordBacklog(program, database).finally(() => database.stop());
    write('backlog', backlog);
  }

  if (WITH_METERS.includes(release)) write('meters', await recordMeters(program));
  if (WITH_HELD_VALUES.includes(release)) write('held-values', await recordHeldValues(program));

  const server = await startRedis();
  const [gateway, redis] = [new KillGateway(program, redisConf(server.url)), openRedis(server.url)];
  try {
    await gateway.start();
    await leaveInRedis(gateway);
    await gateway.stop();
    write('redis', await dump(redis));
  } finally {
    redis.disconnect();
    await gateway.remove();
    await server.stop();
  }
} finally {
  await services.close();
  program.remove();
}
