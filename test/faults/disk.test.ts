// A gateway on real file systems that are full, fail, are read-only, lie in RAM or lack shared mappings.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { QUOTA_EXCEEDED } from '../../src/core/mqtt/reason.ts';
import { openStore } from '../../src/core/store/sqlite/open.ts';
import { openArchive } from '../../src/features/recording/file.ts';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, type Program } from '../harness/kill-gateway.ts';
import { canMount, TestDisk } from '../harness/mounts.ts';
import { ALL_PATHS, RECEIVERS, SickSite, type SitePath } from '../harness/sick-site.ts';
import { DISK_FAULTS, DiskChaos } from '../search/chaos/chaos-disk.ts';

let program: Program;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program.remove());

/** @param conf more configuration, given the folder of the disk */
async function begin(conf: (folder: string) => string = () => ''): Promise<SickSite> {
  const site = new SickSite(program);
  onTestFinished(() => site.remove());
  await site.begin(conf(site.disk.folder));
  await site.flows('all');
  await allArrive(site);
  return site;
}

const allArrive = (site: SickSite): Promise<void> => expect.poll(() => site.missing()).toEqual([]);
const textOf = async (site: SickSite, path: string): Promise<string> => (await site.get(`/api/v4/${path}`)).text();

/** The distinct reason codes of `count` messages, sent 50 at a time. */
async function burst(site: SickSite, path: SitePath, count: number, bytes?: number): Promise<number[]> {
  const codes = new Set<number>();
  for (let n = 0; n < count; n += 50)
    for (const code of await Promise.all(Array.from({ length: 50 }, () => site.publish(path, { qos: 1 }, bytes))))
      codes.add(code);
  return [...codes];
}

/** The store learns of a fault by writing, which a retained value makes it do. */
async function noticed(site: SickSite): Promise<void> {
  await site.publish('local', { qos: 1, retain: true });
  await site.storeIs('down');
}

/** Restores the disk. A message for an absent receiver must then be acknowledged, and survive a kill. */
async function storesAgain(site: SickSite): Promise<void> {
  site.disk.restore();
  await site.storeIs('ok');
  site.leave('uplink');
  expect(await site.publish('up')).toBe(0);
  await site.gateway.kill();
  site.away.clear();
  await site.start();
  await allArrive(site);
}

describe.skipIf(!canMount())('a disk that fails (needs root and loop devices)', () => {
  it.for(['fill', 'fail'] as const)('%s: connected receivers get all, absent ones mean refusal', async (fault) => {
    // By default, a spool without a peer makes its publishers wait instead.
    const site = await begin(() => 'bridges.nng.push.spool.queue.overflow = drop_oldest');
    // A message that shares the first failing write with the publisher's will is refused (exception 12).
    await site.willIsStored();
    site.disk[fault]();
    for (let n = 0; n < 10; n++) expect(await site.publish('ruled')).toBe(0);
    await noticed(site);
    for (const path of ALL_PATHS) expect(await burst(site, path, 100), path).toEqual([0]);
    for (const path of ALL_PATHS) await site.publish(path, { qos: 0 });
    await allArrive(site);
    for (const receiver of RECEIVERS) {
      site.leave(receiver);
      await expect.poll(() => site.publish('all'), { message: receiver }).toBe(QUOTA_EXCEEDED);
      site.away.clear();
      await site.flows('all');
    }
    for (const path of ['local', 'up'] as const) expect(await site.publish(path, { qos: 2 })).toBe(QUOTA_EXCEEDED);
    for (const path of ['hook', 'spool', 'job'] as const) expect(await site.publish(path, { qos: 2 })).toBe(0);
    for (const said of [await textOf(site, 'drops'), await textOf(site, 'nodes'), site.gateway.log]) {
      expect(said).toMatch(/(its|the) disk/i);
      expect(said).not.toContain('max_size');
    }
    await storesAgain(site);
  });

  it("refuses no message because another client's will cannot be written", async () => {
    const site = await begin();
    site.disk.fail();
    await noticed(site);
    const will = { topic: 'gone', payload: 'x' };
    const other = await connectAsync(`mqtt://127.0.0.1:${site.gateway.port}`, { will, reconnectPeriod: 0 });
    // The will of a clean session goes to the store after a second.
    const endMs = performance.now() + 2000;
    while (performance.now() < endMs) expect(await site.publish('local')).toBe(0);
    await other.endAsync();
    await allArrive(site);
  });

  it.for([
    ['webhook', 'to_webhook = true'],
    ['spool', 'to_nng = spool'],
  ] as const)("refuses a rule's input undelivered while the %s is away", async ([receiver, target]) => {
    const site = await begin(
      () => `rules.aside { from = [local], ${target} }, bridges.nng.push.spool.overflow = drop_oldest`,
    );
    site.disk.fail();
    await noticed(site);
    site.leave(receiver);
    await expect.poll(() => site.publish(receiver === 'spool' ? 'spool' : 'hook')).toBe(QUOTA_EXCEEDED);
    expect(await site.publish('local')).toBe(QUOTA_EXCEEDED);
    const refused = site.sent;
    site.away.clear();
    await site.flows('local');
    expect(site.arrived('session')).not.toContain(refused);
  });

  it('sends an old backlog first, and gives none of it up for room', async () => {
    const site = await begin(() => 'mqtt.memory_budget = 4MB');
    site.leave('uplink');
    expect(await burst(site, 'up', 4000, 5000)).toEqual([0]);
    site.disk.fill();
    site.disk.fail();
    await noticed(site);
    site.away.clear();
    await site.flows('up');
    expect(site.missing()).toEqual([]);
    const firsts = [...new Set(site.arrived('uplink'))];
    expect(firsts).toEqual([...firsts].sort((a, b) => a - b));
    await storesAgain(site);
  });

  it.for(['local', 'up'] as const)('lets QoS 1 pass a QoS 2 message that waits for the disk: %s', async (path) => {
    const site = await begin();
    const receiver = path === 'up' ? 'uplink' : 'session';
    site.leave(receiver);
    // After a restart the gateway cannot take the receiver for connected, and so does not begin the exchange.
    await site.gateway.stop();
    await site.start();
    expect(await site.publish(path, { qos: 2 })).toBe(0);
    const n = site.sent;
    const copies = (): number[] => site.arrived(receiver).filter((one) => one === n);
    site.disk.fail();
    await noticed(site);
    site.away.clear();
    await site.flows(path);
    expect(await burst(site, path, 100)).toEqual([0]);
    expect(copies()).toEqual([]);
    site.disk.restore();
    await expect.poll(copies).toContain(n);
  });

  it.for(['readOnly', 'fill'] as const)('stores into emptied queues after a start on a disk: %s', async (fault) => {
    const site = await begin();
    const storeForAll = async (): Promise<void> => {
      expect(await burst(site, 'all', 50)).toEqual([0]);
      await site.gateway.kill();
      site.away.clear();
      await site.start();
      await allArrive(site);
    };
    for (const receiver of RECEIVERS) site.leave(receiver);
    await storeForAll();
    await site.flows('all');
    await site.gateway.stop();
    site.disk[fault]();
    for (const receiver of RECEIVERS) site.leave(receiver);
    await site.start();
    site.disk.restore();
    await site.storeIs('ok');
    await storeForAll();
  });

  it.for([
    ['readOnly', 'kill'],
    ['readOnly', 'stop'],
    ['fill', 'kill'],
    ['fill', 'stop'],
  ] as const)('starts after %s and a %s, and delivers what was stored', async ([fault, end]) => {
    const site = await begin((folder) => `listeners.unix.path = "${folder}/mqtt.sock"`);
    const { folder } = site.disk;
    for (const receiver of RECEIVERS) site.leave(receiver);
    expect(await burst(site, 'all', 100)).toEqual([0]);
    await site.gateway[end]();
    expect(existsSync(join(folder, 'data/t.db-wal'))).toBe(end === 'kill');
    site.disk[fault]();
    site.away.clear();
    await site.start();
    await site.storeIs('down');
    await site.flows('all');
    await allArrive(site);
    await storesAgain(site);
    const [log] = readdirSync(join(folder, 'log'));
    expect(readFileSync(join(folder, 'log', log), 'utf8')).toContain('STO-ROOM');
  });

  it('starts with a store that is damaged and read-only, and sets it aside when it can', async () => {
    const site = await begin();
    const data = join(site.disk.folder, 'data');
    await site.gateway.stop();
    writeFileSync(join(data, 't.db'), 'not a header', { flag: 'r+' });
    site.disk.readOnly();
    await site.start();
    await site.flows('up');
    await storesAgain(site);
    expect(readdirSync(data).join()).toContain('t.db.bad-');
  });

  it.for([
    ['data/t.db', 'checksum', '1', 'calc', 'EBADMSG'],
    ['data/t.db-wal', 'links_count', '0', '1', 'EUCLEAN'],
    ['data', 'checksum', '1', 'calc', 'EBADMSG'],
  ])(
    'serves with a damaged inode of %s, and has its store again after the repair',
    async ([file, field, bad, good, code]) => {
      const site = await begin();
      site.leave('uplink');
      expect(await burst(site, 'up', 50)).toEqual([0]);
      await site.gateway.kill();
      site.disk.setInode(file, field, bad);
      site.away.clear();
      await site.start();
      await site.flows('up');
      expect(await textOf(site, 'nodes')).toContain(`the file system is damaged (${code})`);
      await site.gateway.stop();
      site.disk.setInode(file, field, good);
      await site.start();
      await allArrive(site);
    },
  );

  it.for(['log', 'run'])('serves with a damaged inode of the folder %s', async (file) => {
    const site = await begin((folder) => `listeners.unix.path = "${folder}/run/mqtt.sock"`);
    await site.gateway.kill();
    site.disk.setInode(file, 'checksum', '1');
    await site.start();
    await site.flows('all');
  });

  it('reads a read-only store with libsql where node:sqlite cannot, as in Node.js 22.13', async () => {
    const site = await begin();
    await site.gateway.stop();
    site.disk.readOnly();
    const path = join(site.disk.folder, 'data/t.db');
    const { db, readOnly } = openStore({ path, synchronous: 'full', checkpointBytes: 0, driver: 'node:sqlite' });
    db.close();
    expect(readOnly).toContain('EROFS');
  });

  it('opens no recording in the last kilobytes of a disk with small blocks, where SQLite would crash', () => {
    const disk = new TestDisk();
    onTestFinished(() => disk.remove());
    const file = join(disk.folder, 'archive.db');
    for (const kilobytes of [12, 20, 28, 36]) {
      disk.fill(kilobytes << 10);
      expect(() => openArchive(file, false)).toThrow('the disk is full');
      disk.restore();
    }
    expect(() => openArchive(file, false).db.close()).not.toThrow();
  });

  it('does not start with a store that it has no permission to write', async () => {
    const site = await begin();
    await site.gateway.kill();
    site.disk.fail();
    await expect(site.start()).rejects.toThrow(/t\.db cannot be written \(permission denied/);
  });

  it("passes the image's health check without uplink and disk", async () => {
    const site = await begin();
    const dockerfile = readFileSync(join(import.meta.dirname, '../../etc/docker/Dockerfile'), 'utf8');
    site.leave('uplink');
    site.disk.fail();
    await noticed(site);
    expect((await site.get('/readyz')).status).toBe(503);
    expect((await site.get(String(/:8081(\/readyz.*?)'/.exec(dockerfile)?.[1]))).status).toBe(200);
  });

  it('loses nothing acknowledged while receivers come and go', async () => {
    const outcome = await new DiskChaos({ program, seed: 1, rounds: 6, settleEvery: 3, faults: DISK_FAULTS }).run();
    expect(outcome.faults).toEqual([]);
  });
});

describe.skipIf(!canMount())('other file systems (needs root and loop devices)', () => {
  /** Runs a script that mounts something on "top" in a new folder, and returns the path of that. */
  function mounted(script: string): string {
    const folder = tempFolder();
    for (const name of ['low', 'high', 'top']) mkdirSync(join(folder, name));
    onTestFinished(() => {
      spawnSync('umount', ['-l', join(folder, 'top')]);
    });
    execFileSync('sh', ['-ec', script], { cwd: folder });
    return join(folder, 'top');
  }

  it.for([
    ['-t tmpfs none', true],
    ['-t ramfs none', true],
    ['-o loop image', false],
  ] as const)('an overlay over a hidden mount %s is in memory for doctor and the start: %s', async ([upper, warns]) => {
    const top = mounted(`mkfs.ext4 -q image 32M; mount ${upper} high; mkdir high/data high/work
      mount -t overlay -o lowerdir=low,upperdir=high/data,workdir=high/work none top; umount -l high`);
    const { gateway } = await begin(() => `persistence.path = "${top}/t.db"`);
    const words = [program.main, 'doctor', '-c', join(gateway.folder, 'kill.conf')];
    const findings = (await spawn(process.execPath, words).stdout.toArray()).join('');
    expect([gateway.log.includes('STO-VOLATILE'), findings.includes('a reboot')]).toEqual([warns, warns]);
  });

  it.skipIf(spawnSync('bindfs', ['-V']).status !== 0 || !existsSync('/dev/fuse'))(
    'records without shared mappings (bindfs)',
    async () => {
      const top = mounted('bindfs -o direct_io low top');
      const site = await begin(() => `persistence.path = "${top}/t.db"`);
      const recorded = (): Promise<string> => textOf(site, 'recording/messages');
      await expect.poll(recorded).toContain('"all"');
      await site.gateway.kill();
      await site.start();
      await expect.poll(recorded).toContain('"all"');
    },
  );
});
