// Fills, breaks and restores a real disk under traffic that never stops, while receivers come and go and the gateway is
// killed. Guarantees: every acknowledged message arrives, messages flow on a bad disk once all receivers are there, and
// storing resumes unaided. Called by test/faults/disk.test.ts (a few rounds) and test/search/chaos/run.ts.
import { setTimeout as pause } from 'node:timers/promises';
import { ALL_PATHS, RECEIVERS, SickSite, type SitePath } from '../../harness/sick-site.ts';
import { newTally } from '../../harness/tally.ts';
import { until } from '../../harness/wait.ts';
import { type ChaosOptions, type Outcome, pseudoRandom } from './chaos.ts';

export const DISK_FAULTS = ['disk full', 'disk fails', 'disk nearly full', 'disk read-only', 'disk back'] as const;
export type DiskFault = (typeof DISK_FAULTS)[number];

/** Unanswered messages on each path. */
const WINDOW = 4;

export class DiskChaos {
  private readonly options: ChaosOptions<DiskFault>;
  private readonly random: () => number;
  private readonly site: SickSite;
  private readonly tally = newTally();
  private running = true;
  private startedReadOnly = false;

  constructor(options: ChaosOptions<DiskFault>) {
    this.options = options;
    this.random = pseudoRandom(options.seed);
    this.site = new SickSite(options.program);
  }

  async run(): Promise<Outcome> {
    const { site, tally } = this;
    const { rounds, settleEvery, faults, told } = this.options;
    try {
      await site.begin();
      for (const path of ALL_PATHS) for (let i = 0; i < WINDOW; i++) void this.keepPublishing(path);
      for (let round = 1; round <= rounds; round++) {
        const fault = faults[round - 1] ?? faults[Math.floor(this.random() * faults.length)];
        await this.round(fault);
        if (round % settleEvery === 0 || round === rounds) await this.settle();
        tally.rounds = round;
        tally.sent = site.sent;
        tally.delivered = RECEIVERS.reduce((sum, receiver) => sum + site.arrived(receiver).length, 0);
        tally.acknowledged = site.acknowledged.size;
        told?.(round, fault, tally);
      }
      return { tally, faults: [] };
    } catch (error) {
      tally.lost = site.missing().length;
      return { tally, faults: [String(error), ...site.missing().slice(0, 20), site.gateway.log.slice(-2000)] };
    } finally {
      this.running = false;
      await site.remove();
    }
  }

  private async keepPublishing(path: SitePath): Promise<void> {
    while (this.running) {
      await this.site.publish(path, { qos: 1 }, 1000);
      await pause(40);
    }
  }

  private async round(fault: DiskFault): Promise<void> {
    const { site, random } = this;
    const { disk } = site;
    disk.restore();
    // Such a gateway opens its store again, and the files of fail() would then have wrong permissions.
    if (fault === 'disk fails' && this.startedReadOnly) await site.storeIs('ok');
    this.startedReadOnly = fault === 'disk read-only' || (this.startedReadOnly && fault !== 'disk fails');
    if (fault === 'disk read-only') await this.restart(() => disk.readOnly());
    else if (fault === 'disk fails') disk.fail();
    else if (fault !== 'disk back') disk.fill(fault === 'disk full' ? 0 : 2 << 20);
    for (let step = 0; step < 3; step++) {
      site.away.clear();
      if (random() < 0.5) site.leave(RECEIVERS[Math.floor(random() * RECEIVERS.length)]);
      await pause(600 * random());
    }
    // To a new process, the files of fail() have wrong permissions.
    if (random() < 0.5) await this.restart(() => fault === 'disk fails' && disk.restore());
  }

  private async restart(meanwhile: () => unknown): Promise<void> {
    await this.site.gateway.kill();
    meanwhile();
    await this.site.start();
  }

  private async settle(): Promise<void> {
    const { site } = this;
    site.away.clear();
    await site.flows('all');
    const owed = new Set(site.missing());
    await until(() => !site.missing().some((one) => owed.has(one)), 'all that was acknowledged has arrived');
    site.disk.restore();
    await site.storeIs('ok');
  }
}
