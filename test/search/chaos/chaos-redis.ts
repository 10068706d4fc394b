// Fault injection for two aedes gateways that share one Redis (appendfsync always) under traffic. Clients reconnect
// automatically to either gateway. Called by test/e2e/chaos.test.ts and test/search/chaos/run.ts.
import { setTimeout as pause } from 'node:timers/promises';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { FlappyLink } from '../../harness/flappy-link.ts';
import type { KillClient } from '../../harness/kill-client.ts';
import { receiver } from '../../harness/kill-crew.ts';
import { KillGateway } from '../../harness/kill-gateway.ts';
import { startRedis, type TestRedis } from '../../harness/redis.ts';
import { checkDelivery, newTally } from '../../harness/tally.ts';
import { poll } from '../../harness/wait.ts';
import { type ChaosOptions, type Outcome, pseudoRandom } from './chaos.ts';

export const REDIS_FAULTS = ['redis', 'kill', 'move', 'flap', 'stall', 'full', 'stop', 'blackout'] as const;
export type RedisFault = (typeof REDIS_FAULTS)[number];

const SETTLE_MS = 60_000;
const RECONNECT_MS = 40;

function publisher(clientId: string, qos: Qos, window: number, body = 'b'): KillClient {
  const publishes = { topic: () => `load/${clientId}`, body: () => body, qos, retain: false, window };
  // aedes reports a session as present only if it has a subscription.
  return receiver(clientId, 4, 'silent', 1, { publishes });
}

export class RedisChaos {
  private readonly options: ChaosOptions<RedisFault>;
  /** Chooses the faults; timing-dependent code must not draw from it. */
  private readonly random: () => number;
  private readonly tally = newTally();
  private readonly faults: string[] = [];
  private readonly gateways: KillGateway[] = [];
  private readonly links: FlappyLink[] = [];
  private readonly publishers = [
    publisher('p1', 1, 20),
    publisher('p2', 2, 20),
    publisher('p3', 2, 3, 'x'.repeat(3000)),
  ];
  private readonly away = receiver('away', 4, 'load/#', 2);
  private readonly receivers = [
    receiver('prompt', 4, 'load/#', 2),
    receiver('slow', 4, 'load/#', 2, { ackAfterMs: () => 10 }),
    receiver('lower', 4, 'load/#', 1),
    this.away,
  ];
  private readonly everybody = [...this.publishers, ...this.receivers];
  /** The last number of each publisher that has been checked. */
  private readonly checked = new Map<KillClient, number>();
  private dialled = 0;
  private settling = true;

  constructor(options: ChaosOptions<RedisFault>) {
    this.options = options;
    this.random = pseudoRandom(options.seed);
  }

  async run(): Promise<Outcome> {
    const { rounds, settleEvery, faults, told, goOn = false } = this.options;
    const redis = await startRedis(true);
    let timer: NodeJS.Timeout | undefined;
    try {
      await Promise.all([this.addGateway(redis), this.addGateway(redis)]);
      timer = setInterval(() => this.reconnect(), RECONNECT_MS);
      await this.settle();
      for (let round = 1; round <= rounds && (goOn || this.faults.length === 0); round++) {
        const fault = faults[round <= faults.length ? round - 1 : Math.floor(this.random() * faults.length)];
        await this.flow();
        await this.happen(fault, redis);
        await Promise.all(this.gateways.map((gateway) => gateway.start()));
        this.tally.rounds++;
        if (round % settleEvery === 0 || round === rounds) await this.settle();
        told?.(round, fault, this.tally);
      }
      const logs = this.faults.length === 0 ? [] : this.gateways.map(({ log }) => log.slice(-1500));
      return { tally: this.tally, faults: [...this.faults.slice(0, 50), ...logs] };
    } finally {
      clearInterval(timer);
      for (const client of this.everybody) client.cut();
      for (const link of this.links) link.stop();
      await redis.stop();
      await Promise.all(this.gateways.map((gateway) => gateway.remove()));
    }
  }

  private async addGateway(redis: TestRedis): Promise<void> {
    const link = new FlappyLink(Number(new URL(redis.url).port));
    this.links.push(link);
    const conf = `listeners.tcp { bind = "127.0.0.1:0" }
broker { engine = aedes, redis = "redis://127.0.0.1:${await link.start()}" }
mqtt { max_mqueue_len = 0 }
log { level = warn, format = json }`;
    const gateway = new KillGateway(this.options.program, conf);
    this.gateways.push(gateway);
    await gateway.start();
  }

  private reconnect(): void {
    const running = this.gateways.filter(({ ready }) => ready);
    if (running.length === 0) return;
    for (const client of this.everybody)
      if (!client.connected && (this.settling || client !== this.away))
        client.connect(running[this.dialled++ % running.length].port);
  }

  /** Resolves when every publisher is being acknowledged, so that the fault hits open exchanges. */
  private async flow(): Promise<void> {
    const before = this.publishers.map(({ acknowledged }) => acknowledged.size);
    for (const client of this.publishers) client.publish(true);
    await this.until('traffic', () => this.publishers.every(({ acknowledged }, i) => acknowledged.size > before[i]));
    await pause(150 * this.random());
  }

  private async happen(fault: RedisFault, redis: TestRedis): Promise<void> {
    const which = Math.floor(this.random() * 2);
    const gateway = this.gateways[which];
    const move = (): void => {
      for (const client of this.everybody) if (this.random() < 0.5) client.cut();
    };
    switch (fault) {
      case 'redis':
        await redis.pause();
        return redis.start();
      case 'kill':
        return gateway.kill();
      case 'move':
        return this.repeat(move);
      case 'flap':
        return this.repeat(() => this.links[which].cut());
      case 'stall':
        // It wakes up with unread packets of clients that have moved on.
        await Promise.all([gateway.stall(500), this.repeat(move)]);
        return;
      case 'full':
        for (const bytes of [1, 0, 1, 0]) {
          await redis.command(`CONFIG SET maxmemory ${bytes}`);
          await pause(100 * this.random() ** 3);
        }
        return;
      case 'stop':
        if ((await gateway.stop()) !== 0) this.faults.push(`an orderly stop failed: ${gateway.log}`);
        return;
      case 'blackout':
        await Promise.all([redis.pause(), ...this.gateways.map((one) => one.kill())]);
        return redis.start();
    }
  }

  private async repeat(work: () => void): Promise<void> {
    for (let i = 0; i < 3; i++) {
      await pause(20 + 150 * this.random());
      work();
    }
  }

  /** Stops publishing, waits for all messages and checks them. */
  private async settle(): Promise<void> {
    const { publishers, receivers, tally, checked } = this;
    const hasLast = (r: KillClient, p: KillClient): boolean =>
      p.last === 0 || r.received.some(({ from, n }) => n === p.last && from === p.options.clientId);
    this.settling = true;
    for (const client of publishers) client.publish(false);
    await this.until('publishers', () => this.everybody.every(({ settled }) => settled));
    await this.until('receivers', () => receivers.every((r) => publishers.every((p) => hasLast(r, p))));
    for (const p of publishers) {
      const before = checked.get(p) ?? 0;
      for (const r of receivers) this.faults.push(...checkDelivery([r], p, before + 1, r.options.clientId, tally));
      tally.sent += p.last - before;
      checked.set(p, p.last);
    }
    for (const client of this.everybody) {
      // "Server unavailable" is the right answer while Redis is down.
      this.faults.push(...client.complaints.splice(0).filter((text) => !/CONNACK (3|136)$/.test(text)));
      tally.acknowledged += client.acknowledged.size;
      tally.delivered += client.received.length;
      client.forget();
    }
    this.settling = false;
    this.away.cut();
  }

  private async until(what: string, done: () => boolean): Promise<void> {
    if (!(await poll(done, { patienceMs: SETTLE_MS }))) this.faults.push(`not done in time: ${what}`);
  }
}
