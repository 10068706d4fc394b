// Faults on the way of batches: a box sends them to a hub directly and through a mosquitto, while both gateways are
// killed and their lines cut. Publishers and the subscriber use QoS 2, so every message must arrive once and in order.
// With BATCH_DISK_FAULTS, both gateways have a real disk that fills or fails, and a further publisher uses QoS 1.
// Called by test/e2e/batches.test.ts (a few rounds) and test/search/chaos/run.ts (any number).
import { cpSync, rmSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { FlappyLink } from '../../harness/flappy-link.ts';
import { KillClient } from '../../harness/kill-client.ts';
import { receiver } from '../../harness/kill-crew.ts';
import { KillGateway } from '../../harness/kill-gateway.ts';
import { Mosquitto } from '../../harness/mosquitto.ts';
import { TestDisk } from '../../harness/mounts.ts';
import { freePort } from '../../harness/port.ts';
import { checkDelivery, newTally } from '../../harness/tally.ts';
import { type ChaosOptions, type Outcome, pseudoRandom } from './chaos.ts';

export const BATCH_FAULTS = ['kill', 'kill hub', 'flap', 'stop', 'restore', 'replace'] as const;
export const BATCH_DISK_FAULTS = ['hub disk fails', 'box disk fails', 'hub disk full', 'box disk full'] as const;
export type BatchFault = (typeof BATCH_FAULTS | typeof BATCH_DISK_FAULTS)[number];

/** Each is the name of a bridge and the first level of its topics. */
const WAYS = ['direct4', 'direct5', 'third'];
const SETTLE_MS = 60_000;
const DISK_MEGABYTES = 256;

function common(folder: string): string {
  return `persistence.path = "${folder}/data/t.db", log { level = warn, format = json }
    mqtt { max_mqueue_len = 0, max_mqueue_bytes = 0, memory_budget = 8MB }`;
}

function bridge(name: string, port: number, version: number, delay: string): string {
  return `bridges.mqtt.${name} {
    server = "mqtt-tcp://127.0.0.1:${port}", clientid = ${name}, proto_ver = ${version}, backoff_max = 200ms
    forwards = [{ local_topic = "${name}/bulk" }, { local_topic = "${name}/plain" }, { local_topic = "${name}/alarm", priority = 5 }]
    batch { topic = "batches/${name}", max_delay = ${delay} }
  }`;
}

export class BatchChaos {
  private readonly options: ChaosOptions<BatchFault>;
  private readonly random: () => number;
  private readonly box: KillGateway;
  private readonly hub: KillGateway;
  private readonly reader = receiver('reader', 5, '#', 2);
  private readonly tally = newTally();
  private readonly faults: string[] = [];
  private readonly disks = new Map<KillGateway, TestDisk>();
  /** The box may refuse messages from the first fault of its disk until the traffic has settled. */
  private boxRefuses = false;
  private links: FlappyLink[] = [];
  private publishers: KillClient[] = [];
  private generation = 0;

  constructor(options: ChaosOptions<BatchFault>) {
    this.options = options;
    this.random = pseudoRandom(options.seed);
    this.box = new KillGateway(options.program, '');
    this.hub = new KillGateway(options.program, '');
  }

  async run(): Promise<Outcome> {
    const { box, hub, tally, faults } = this;
    const { rounds, settleEvery, faults: kinds, told } = this.options;
    // With a limit on messages in flight, mosquitto 2.0 itself reorders them.
    const third = await Mosquitto.start([
      'allow_anonymous true',
      'max_queued_messages 0',
      'max_inflight_messages 0',
      'log_type all',
    ]);
    try {
      await this.begin(third);
      for (let round = 1; round <= rounds && faults.length === 0; round++) {
        const fault = kinds[round - 1] ?? kinds[Math.floor(this.random() ** 2 * kinds.length)];
        await this.resume();
        await pause(100 + 600 * this.random());
        await this.happen(fault);
        if (round % settleEvery === 0 || round === rounds) await this.settle();
        tally.rounds++;
        told?.(round, fault, tally);
      }
      return {
        tally,
        faults: faults.length > 0 ? [...faults.slice(0, 20), box.log.slice(-2000), hub.log.slice(-2000)] : [],
      };
    } finally {
      for (const client of [this.reader, ...this.publishers]) client.cut();
      for (const link of this.links) link.stop();
      await Promise.all([box.remove(), hub.remove(), third.stop()]);
      for (const disk of this.disks.values()) disk.remove();
    }
  }

  private async begin(third: Mosquitto): Promise<void> {
    const { box, hub, reader } = this;
    const port = await freePort();
    if (this.options.faults.some((fault) => fault.includes('disk')))
      for (const gateway of [box, hub]) this.disks.set(gateway, new TestDisk(DISK_MEGABYTES));
    this.links = [new FlappyLink(port), new FlappyLink(third.port, true)];
    const [toHub, toThird] = await Promise.all(this.links.map((link) => link.start()));
    hub.conf = `${common(this.folderOf(hub))}, listeners.tcp.bind = "127.0.0.1:${port}", topics.unpack = ["batches/+"]
      bridges.mqtt.in { server = "mqtt-tcp://127.0.0.1:${toThird}", clientid = hub, clean_start = false
        backoff_max = 200ms, subscription = [{ remote_topic = "batches/+", qos = 1 }] }`;
    box.conf = `${common(this.folderOf(box))}, listeners.tcp.bind = "127.0.0.1:0"
      ${bridge('direct4', toHub, 4, '0')}, ${bridge('direct5', toHub, 5, '200ms')}, ${bridge('third', toThird, 4, '50ms')}`;
    await hub.start();
    reader.connect(port);
    await this.until(() => reader.online && third.log.includes('SUBACK to hub'));
  }

  private folderOf(gateway: KillGateway): string {
    return (this.disks.get(gateway) ?? gateway).folder;
  }

  /** Starts and connects whatever is down. */
  private async resume(): Promise<void> {
    const { box, hub, reader } = this;
    await Promise.all([box.start(), hub.start()]);
    if (this.publishers.length === 0)
      this.publishers = WAYS.flatMap((way) => [
        this.publisher(`${way}/bulk`, 0, 2),
        this.publisher(`${way}/alarm`, 50, 2),
        ...(this.disks.size > 0 ? [this.publisher(`${way}/plain`, 20, 1)] : []),
      ]);
    if (!reader.connected) reader.connect(hub.port);
    for (const client of this.publishers) if (!client.connected) client.connect(box.port);
  }

  private publisher(topic: string, everyMs: number, qos: 1 | 2): KillClient {
    const publishes = {
      topic: () => topic,
      body: () => 'b'.repeat(200),
      qos,
      retain: false,
      window: 20,
      everyMs,
      mayBeRefused: () => this.boxRefuses,
    } as const;
    const client = new KillClient({ clientId: `${topic}-${this.generation}`, version: 5, publishes });
    client.publish(true);
    return client;
  }

  private async happen(fault: BatchFault): Promise<void> {
    const { box, hub } = this;
    const [data, backup] = [`${this.folderOf(box)}/data`, `${box.folder}/backup`];
    if (fault.includes('disk')) await this.spoilDisk(fault.startsWith('hub') ? hub : box, fault.endsWith('full'));
    else if (fault === 'kill hub') await this.end(hub);
    else if (fault === 'flap') {
      for (let i = 0; i < 4; i++) {
        for (const link of this.links) link.cut();
        await pause(20 + 300 * this.random());
      }
    } else await this.end(box, fault === 'stop' ? 'stop' : 'kill');
    if (fault !== 'restore' && fault !== 'replace') return;
    // The backup holds messages that arrive before it is restored, and lacks the numbers that are used meanwhile.
    rmSync(backup, { recursive: true, force: true });
    cpSync(data, backup, { recursive: true });
    await this.resume();
    await pause(300);
    await this.settle();
    await box.kill();
    rmSync(data, { recursive: true });
    if (fault === 'restore') cpSync(backup, data, { recursive: true });
    await this.resume();
    await pause(300);
  }

  private async end(gateway: KillGateway, how: 'kill' | 'stop' = 'kill'): Promise<void> {
    await gateway[how]();
    for (const client of gateway === this.hub ? [this.reader] : this.publishers) client.cut();
  }

  /** The fault lasts for up to three seconds. Every other time, the gateway is killed and starts on the bad disk. */
  private async spoilDisk(gateway: KillGateway, isFull: boolean): Promise<void> {
    const disk = this.disks.get(gateway) as TestDisk;
    // A new stored session would be refused.
    await this.until(() => this.publishers.every(({ online }) => online));
    this.boxRefuses ||= gateway === this.box;
    if (isFull) disk.fill();
    else disk.fail();
    await pause(300 + 1700 * this.random());
    if (this.random() < 0.5) {
      await this.end(gateway);
      if (!isFull) disk.readOnly();
      await this.resume();
      await pause(1000 * this.random());
    }
    disk.restore();
  }

  /** Waits for all messages and checks them. New publishers follow, so a later repeat shows as a stranger's. */
  private async settle(): Promise<void> {
    const { reader, tally, faults } = this;
    await this.resume();
    const { publishers } = this;
    const hasAll = ({ acknowledged, options }: KillClient): boolean => {
      const got = new Set(reader.received.flatMap(({ from, n }) => (from === options.clientId ? n : [])));
      return [...acknowledged].every((n) => got.has(n));
    };
    // The next publishers need a store that takes their sessions.
    if (this.boxRefuses) await this.untilAccepted();
    for (const client of publishers) client.publish(false);
    await this.until(() => publishers.every((client) => client.settled && hasAll(client)));
    faults.push(...reader.complaints.splice(0).slice(0, 3));
    for (const client of publishers) {
      faults.push(...checkDelivery([reader], client, 1, 'the hub', tally).slice(0, 5), ...client.complaints);
      tally.sent += client.last;
      tally.acknowledged += client.acknowledged.size;
      client.cut();
    }
    const old = reader.received.filter(({ from, qos }) => qos === 2 && !from.endsWith(`-${this.generation}`));
    if (old.length > 0) faults.push(`${old.length} messages came again, such as ${old[0].from} ${old[0].n}`);
    tally.delivered += reader.received.splice(0).length;
    this.publishers = [];
    this.boxRefuses = false;
    this.generation++;
  }

  /** Waits until each publisher has had a new message acknowledged. */
  private async untilAccepted(): Promise<void> {
    const { publishers } = this;
    const sent = publishers.map(({ last }) => last);
    await this.until(() => publishers.every(({ acknowledged }, i) => [...acknowledged].some((n) => n > sent[i])));
  }

  private async until(done: () => boolean): Promise<void> {
    for (let waitedMs = 0; !done() && waitedMs < SETTLE_MS; waitedMs += 50) {
      // A refusal may have closed their connections.
      if (this.boxRefuses && this.box.ready)
        for (const client of this.publishers) if (!client.connected) client.connect(this.box.port);
      await pause(50);
    }
    if (!done()) this.faults.push('the traffic did not settle');
  }
}
