// Rounds of faults for an owner, its standby and their database, under a stream of QoS 2 messages. The stream goes to
// sessions, to a shared group, over an uplink to another broker, and to an NNG worker if nanomsg is installed. Before
// each fault a user is revoked. A standby that says it can take over must do so, and one that is spoiled must say so.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { setTimeout as pause } from 'node:timers/promises';
import mqtt, { type MqttClient } from 'mqtt';
import { SLOW_MS } from '../../harness/kill-client.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { freePort } from '../../harness/port.ts';
import { TestPostgres } from '../../harness/postgres.ts';
import { Random } from '../../harness/random.ts';
import { startPair, type TestNode } from '../../harness/standby.ts';
import { poll, until } from '../../harness/wait.ts';
import { SPOILABLE, SPOILS, spoilableFiles } from './standby-spoils.ts';

export const FAULTS = [
  'kill',
  'freeze',
  'cut',
  'commit',
  'bytes',
  'mid-commit',
  'spoil',
  'typo',
  'hand-over',
  'restart',
  'promote',
] as const;
export type Fault = (typeof FAULTS)[number];

/** Unacknowledged messages of the publisher, and acknowledged ones between two faults. */
const WINDOW = 20;
const BETWEEN = 100;
/** Each round revokes one of them and admits the other again. */
const USERS = ['even', 'odd'];
/** A round of the fault `bytes` cuts this many commits, each one byte later than the last. */
const CUTS = 100;
const PASSWORD = 'secret';
const OPEN_ACCESS = {
  command: 'setDefaultACLAccess',
  acls: ['subscribe', 'publishClientSend', 'publishClientReceive'].map((acltype) => ({ acltype, allow: true })),
};

export interface ChaosOutcome {
  readonly acknowledged: number;
  readonly violations: readonly string[];
  /** The longest time from an owner's failure until its standby served. */
  readonly slowestMs: number;
}

/** A persistent MQTT 5 client that tries the ports in turn. */
function roaming(clientId: string, ports: readonly number[]): MqttClient {
  const client = mqtt.connect({
    servers: ports.map((port) => ({ host: '127.0.0.1', port })),
    protocol: 'mqtt',
    protocolVersion: 5,
    clientId,
    clean: false,
    resubscribe: false,
    reconnectOnConnackError: true,
    reconnectPeriod: 100,
    connectTimeout: 3000,
    properties: { sessionExpiryInterval: 3600 },
  });
  return client.on('error', () => {});
}

/** A client without a session that stays with one gateway. Rejects if it is refused. */
async function visitor(port: number, username?: string): Promise<MqttClient> {
  const login = username === undefined ? {} : { username, password: PASSWORD };
  const options = { protocolVersion: 5, reconnectPeriod: 0, ...login } as const;
  return (await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, options, false)).on('error', () => {});
}

/** What the members of one receiver have got of the stream. */
class Receiver {
  readonly seen = new Set<number>();
  violation: string | null = null;
  private readonly exact: boolean;

  /** @param exact no message may come twice */
  constructor(exact: boolean) {
    this.exact = exact;
  }

  /** The handler of one member, which must get new messages in order. */
  member(): (payload: Buffer) => void {
    let highest = 0;
    return (payload) => {
      const n = Number(payload);
      if (this.seen.has(n)) this.violation ??= this.exact ? `${n} arrived twice` : null;
      else if (n < highest) this.violation ??= `${n} arrived after ${highest}`;
      this.seen.add(n);
      highest = Math.max(highest, n);
    };
  }

  async catchUp(acknowledged: readonly number[]): Promise<void> {
    const lost = (): number[] => acknowledged.filter((n) => !this.seen.has(n));
    if (await poll(() => lost().length === 0, { progress: () => this.seen.size, patienceMs: 80_000 })) return;
    this.violation ??= `${lost().length} are lost, first ${lost()[0]}`;
  }
}

interface RepSocket {
  on(event: 'data', handler: (payload: Buffer) => void): void;
  send(reply: Buffer): void;
  connect(url: string): void;
  close(): void;
}

function repSocket(): RepSocket | null {
  try {
    return createRequire(import.meta.url)('nanomsg').socket('rep');
  } catch {
    return null;
  }
}

class Site {
  readonly random: Random;
  primary: TestPostgres;
  replica: TestPostgres;
  nodes: readonly TestNode[] = [];
  readonly violations: string[] = [];
  readonly acknowledged: number[] = [];
  /** How long the last take-over took, and what else there is to say about the round. */
  last = { ms: 0, note: '' };
  /** A node that does not rehearse, since it is of an earlier release. */
  earlier: TestNode | null = null;
  private nextByte = 0;
  private handOvers = 0;

  constructor(seed: number, primary: TestPostgres, replica: TestPostgres) {
    this.random = new Random(seed);
    this.primary = primary;
    this.replica = replica;
  }

  logs(): string {
    return this.nodes.map(({ name, process }) => `--- ${name}\n${process.log.slice(-6000)}`).join('\n');
  }

  /** The owner and the standby. */
  roles(): Promise<[TestNode, TestNode]> {
    const [a, b] = this.nodes;
    return until(async (): Promise<[TestNode, TestNode] | null> => {
      if ((await a.is('owner')) && (await b.is('standby'))) return [a, b];
      return (await b.is('owner')) && (await a.is('standby')) ? [b, a] : null;
    }, 'there is an owner and a standby');
  }

  async inflict(fault: Fault): Promise<void> {
    const [owner, standby] = await this.roles();
    const { process, wires } = owner;
    await pause(this.random.below(100));
    this.last = { ms: 0, note: '' };
    if (fault === 'bytes') return this.cutBytes();
    if (fault === 'commit') return this.cutCommit();
    if (fault === 'restart') return this.primary.crash().then(() => this.primary.up());
    if (fault === 'promote') return this.promote();
    if (fault === 'spoil') await this.spoil(owner, standby);
    const conf = readFileSync(standby.path('kill.conf'), 'utf8');
    if (fault === 'typo') await standby.process.reload(`${conf}\nmqtt { max_qos = `);
    if (standby !== this.earlier) await standby.sees(standby, true);
    const witness = await until(() => visitor(owner.mqtt).catch(() => null), 'the owner takes a client');
    if (fault === 'mid-commit') {
      // Only within the last 15 bytes has the server begun to work.
      const at = this.random.below(2) === 0 ? -1 - this.random.below(15) : this.random.below(this.batchBytes());
      this.last.note = `at byte ${at}`;
      for (const wire of wires) wire.dieAtByte = at;
      await until(() => wires.some(({ dead }) => dead), 'a commit has begun');
      for (const wire of wires) [wire.dead, wire.dieAtByte] = [true, null];
    }
    const failedMs = performance.now();
    // Either may be asked.
    const asked = fault === 'hand-over' && this.handOvers++ % 3 === 0 ? owner : standby;
    if (['kill', 'mid-commit', 'spoil', 'typo'].includes(fault)) await process.kill();
    if (fault === 'freeze') process.signal('SIGSTOP');
    if (fault === 'cut') for (const wire of wires) wire.dead = true;
    await until(async () => {
      if (await standby.is('owner')) return true;
      if (fault === 'hand-over') await asked.call('POST', `/api/v4/cluster/handover?to=${standby.name}`);
      return false;
    }, 'the standby has taken over');
    this.last.ms = Math.round(performance.now() - failedMs);
    standby.write('kill.conf', conf);
    // Nobody subscribes to this, so only the fence keeps the old owner from acknowledging it.
    witness.on('packetreceive', ({ cmd }) => {
      if (cmd === 'puback') this.violations.push(`${owner.name} acknowledged after it was deposed`);
    });
    witness.publish('unheard', 'x', { qos: 1 }, () => {});
    if (fault === 'freeze') process.signal('SIGCONT');
    await until(() => !witness.connected, 'the old owner has closed its connections');
    witness.end(true);
    if (fault === 'cut' || fault === 'mid-commit') for (const wire of wires) wire.mend();
    await process.start();
  }

  /** Changes the run-time accounts. */
  async command(...commands: object[]): Promise<void> {
    await until(async () => {
      const [owner] = await this.roles();
      return (await owner.call('POST', '/api/v4/mqtt/dynamic_security/commands', { commands })).status === 200;
    }, 'the owner has changed the accounts');
  }

  /** Of the two users, the owner must admit exactly this one. */
  async checkUsers(admitted: string, revoked: string): Promise<void> {
    for (const username of [admitted, revoked]) {
      const answer = await until(async () => {
        const [owner] = await this.roles();
        return visitor(owner.mqtt, username).then(
          (client) => client.end(true) && 'admitted',
          ({ code }) => (code === 0x86 || code === 0x87 ? 'refused' : null),
        );
      }, 'the owner answers a login');
      if ((answer === 'admitted') !== (username === admitted)) this.violations.push(`user ${username} was ${answer}`);
    }
  }

  /** Spoils the standby until the owner reports that and refuses a hand-over, and mends it again. */
  private async spoil(owner: TestNode, standby: TestNode): Promise<void> {
    const [name, { reason, spoil }] = this.random.pick(Object.entries(SPOILS));
    this.last.note = name;
    const mend = await spoil(standby);
    await owner.sees(standby, reason);
    const { status } = await owner.call('POST', '/api/v4/cluster/handover');
    if (status === 200) this.violations.push(`a hand-over was accepted in spite of ${name}`);
    await mend();
  }

  private batchBytes(): number {
    return Math.max(...this.nodes.flatMap(({ wires }) => wires.map(({ batchBytes }) => batchBytes)));
  }

  /** Goes on from round to round, backwards from the last byte of a commit to the first, and then starts again. */
  private async cutBytes(): Promise<void> {
    const wires = this.nodes.flatMap((node) => node.wires);
    const from = this.nextByte;
    for (let n = 0; n < CUTS; n++) {
      this.nextByte = (this.nextByte - 1) % this.batchBytes();
      for (const wire of wires) wire.cutAtByte = this.nextByte;
      await until(() => wires.some(({ cutAtByte }) => cutAtByte === null), 'a commit is cut');
      for (const wire of wires) wire.cutAtByte = null;
      // An owner whose commits all fail would give up.
      const before = this.acknowledged.length;
      await until(() => this.acknowledged.length > before, 'a commit has passed');
    }
    this.last.note = `bytes ${from - 1} to ${this.nextByte} of ${this.batchBytes()}`;
  }

  private async cutCommit(): Promise<void> {
    const wires = this.nodes.flatMap((node) => node.wires);
    const cuts = (): number => wires.reduce((sum, wire) => sum + wire.cuts, 0);
    const [before, how] = [cuts(), this.random.pick(['request', 'answer'] as const)];
    for (const wire of wires) wire.cutBatch = how;
    await until(() => cuts() > before, 'a commit is cut');
    for (const wire of wires) wire.cutBatch = null;
  }

  /** The promoted server still demands a synchronous replica, so it gets one at the old primary's address. */
  private async promote(): Promise<void> {
    const { primary, replica } = this;
    await primary.stop();
    await replica.sql('SELECT pg_promote()');
    this.primary = replica;
    this.replica = await replica.replica(primary.port);
  }
}

export interface ChaosOptions {
  readonly seed?: number;
  readonly lease?: string;
  /** The first owner's program, if it is an earlier release. */
  readonly first?: Program;
  /** A take-over that takes longer is a violation. */
  readonly limitMs?: number;
  readonly report?: (line: string) => void;
}

export async function standbyChaos(
  program: Program,
  faults: readonly Fault[],
  { seed = 1, lease = '3s', first, limitMs = Number.POSITIVE_INFINITY, report = () => {} }: ChaosOptions = {},
): Promise<ChaosOutcome> {
  const primary = await TestPostgres.start();
  const site = new Site(seed, primary, await primary.replica());
  const farPort = await freePort();
  const far = new KillGateway(program, `listeners.tcp { bind = "127.0.0.1:${farPort}" }\nmqtt.max_mqueue_len = 60000`);
  const clients: MqttClient[] = [];
  const worker = repSocket();
  try {
    for (const server of [site.replica, primary]) await server.set('synchronous_standby_names', '*');
    await far.start();
    const conf = (): string => `${SPOILABLE}
    auth { allow_anonymous = true, dynamic_security { enable = true } }
    bridges.mqtt.up {
      server = "mqtt-tcp://127.0.0.1:${farPort}", proto_ver = 5, clientid = edge, clean_start = false
      conn_properties { session_expiry_interval = 3600 }
      forwards = [ { local_topic = "stream", qos = 2 } ] }
    bridges.nng.req.w { enable = ${worker !== null}, req_url = "ipc://{dir}/w.ipc",
      order = topic, work = [ { local_topic = "stream" } ] }`;
    site.nodes = await startPair(program, {
      broker: 'chaos',
      lease,
      hosts: [primary.port, site.replica.port],
      conf,
      files: spoilableFiles(),
      first,
    });
    if (first !== undefined) [site.earlier] = site.nodes;
    const ports = site.nodes.map((node) => node.mqtt);
    const users = USERS.map((username) => ({ command: 'createClient', username, password: PASSWORD }));
    await site.command(OPEN_ACCESS, ...users);
    const [session, group, uplink] = [new Receiver(true), new Receiver(true), new Receiver(true)];
    const [atLeastOnce, worked] = [new Receiver(false), new Receiver(false)];
    const receivers = Object.entries({ session, group, uplink, atLeastOnce, ...(worker === null ? {} : { worked }) });
    const reports = new Receiver(true);
    const work = worked.member();
    worker?.on('data', (payload) => {
      work(payload);
      worker.send(Buffer.alloc(0));
    });
    for (const { process } of site.nodes) worker?.connect(`ipc://${process.folder}/w.ipc`);
    for (const [id, at, filter, qos, take] of [
      ['session', ports, 'stream', 2, session.member()],
      ['at-least-once', ports, 'stream', 1, atLeastOnce.member()],
      ['member-1', ports, '$share/group/stream', 2, group.member()],
      ['member-2', ports, '$share/group/stream', 2, group.member()],
      ['reports', ports, 'report', 2, reports.member()],
      ['far', [farPort], 'stream', 2, uplink.member()],
    ] as const) {
      const client = roaming(id, at).on('message', (_, payload) => take(payload));
      clients.push(client);
      await until(() => client.subscribeAsync(filter, { qos }).catch(() => null), `${id} has subscribed`);
    }
    const publisher = roaming('publisher', ports);
    clients.push(publisher);
    const { acknowledged } = site;
    let slowestMs = 0;
    let [sent, open] = [0, 0];
    const feed = setInterval(() => {
      if (open >= WINDOW || !publisher.connected) return;
      const n = ++sent;
      open++;
      publisher.publish('stream', String(n), { qos: 2 }, (error) => {
        open--;
        if (!error) acknowledged.push(n);
      });
    }, 5);
    // A device that reports slowly: its acknowledgements wait for a shared commit.
    const device = roaming('device', ports);
    clients.push(device);
    const reported: number[] = [];
    let reportCount = 0;
    const reporting = setInterval(() => {
      if (!device.connected || reported.length < reportCount) return;
      const n = ++reportCount;
      device.publish('report', String(n), { qos: 2 }, (error) => error || reported.push(n));
    }, SLOW_MS + 300);
    const progress = async (): Promise<void> => {
      const before = acknowledged.length;
      await until(() => acknowledged.length >= before + BETWEEN, 'messages flow');
    };
    const violations = async (): Promise<string[]> => {
      const soFar = [...acknowledged];
      await Promise.all(receivers.map(([, receiver]) => receiver.catchUp(soFar)));
      await reports.catchUp([...reported]);
      const all = [...receivers, ['reports', reports] as const];
      const found = all.flatMap(([name, { violation }]) => (violation === null ? [] : `${name}: ${violation}`));
      return [...site.violations, ...found];
    };
    try {
      await progress();
      for (const [round, fault] of faults.entries()) {
        const [admitted, revoked] = round % 2 === 0 ? USERS : [...USERS].reverse();
        await site.command(
          { command: 'enableClient', username: admitted },
          { command: 'disableClient', username: revoked },
        );
        await site.inflict(fault);
        await progress();
        await site.checkUsers(admitted, revoked);
        const { ms, note } = site.last;
        slowestMs = Math.max(slowestMs, ms);
        if (ms > limitMs) site.violations.push(`the take-over took ${ms} ms`);
        const found = await violations();
        const facts = [fault, note, ms > 0 && `taken over in ${ms} ms`, `${acknowledged.length} acknowledged`];
        report(`round ${round + 1}: ${facts.filter(Boolean).join(', ')}`);
        if (found.length === 0) continue;
        report(site.logs());
        return { acknowledged: acknowledged.length, violations: found, slowestMs };
      }
    } finally {
      clearInterval(feed);
      clearInterval(reporting);
    }
    await until(() => open === 0, 'all is answered');
    return { acknowledged: acknowledged.length, violations: await violations(), slowestMs };
  } catch (error) {
    throw new Error(`${(error as Error).message}\n${site.logs()}`, { cause: error });
  } finally {
    worker?.close();
    for (const client of clients) client.end(true);
    await Promise.all([far, ...site.nodes].map((one) => one.remove()));
    await Promise.all([site.primary.stop(), site.replica.stop()]);
  }
}
