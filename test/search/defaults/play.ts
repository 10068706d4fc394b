// Plays a scene on a gateway in a child process, and returns the judge's complaints.
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../../src/core/base/errors.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { poll, until } from '../../harness/wait.ts';
import { Account, excuseOutage, roomFor } from './judge.ts';
import { FAR_ENDS, type FarEnd } from './receivers.ts';
import { HOLDERS, type HolderKind, type ReceiverKind, type Scene, type SourceKind, type Step } from './scene.ts';
import { MAKE_SOURCE, publishAll, type Source } from './sources.ts';

/** Longer than a receiver's pause between two attempts. */
const PATIENCE_MS = 45_000;
const QUIET_MS = 1000;
/** A queue counts the loop mark of a bridge with the size that a User Property has in memory. */
const MARK_BYTES = 300;
/** The reasons under which the gateway counts what has found no room. */
const NO_ROOM = ['queue-full', 'evicted', 'store-full'];
/** A full store also counts each time that it refuses a box, which then sends the message again. */
const REFUSED = ['store-full'];

interface Party {
  readonly end: FarEnd;
  readonly account: Account;
  state: 'there' | 'paused' | 'away';
}

export interface Outcome {
  readonly sent: number;
  /** Messages that a receiver has missed while room was short. */
  readonly excused: number;
  /** What each receiver has missed, excused or not, to compare two builds. */
  readonly missed: Partial<Record<ReceiverKind, number>>;
  /** What the gateway has counted as dropped for want of room. */
  readonly counted: number;
  readonly complaints: string[];
}

function confOf({ hasStore, roomBytes }: Scene): string {
  const room =
    roomBytes === undefined ? '' : `${hasStore ? 'persistence.max_size' : 'mqtt.memory_budget'} = ${roomBytes}`;
  return `listeners.tcp.bind = "127.0.0.1:0", http_server { ip_addr = "127.0.0.1", port = 0 }\n${hasStore ? 'persistence.path = "{dir}/t.db"' : ''}\n${room}`;
}

class Stage {
  sent = 0;
  /** The drops of the runs that have ended. */
  counted = 0;
  refusals = 0;
  private api = '';
  readonly parties = new Map<ReceiverKind, Party>();
  private readonly sources = new Map<SourceKind, Source>();
  private readonly scene: Scene;
  private readonly gateway: KillGateway;
  private readonly patienceMs: number;

  constructor(program: Program, scene: Scene, patienceMs: number) {
    this.scene = scene;
    this.gateway = new KillGateway(program, '');
    this.patienceMs = patienceMs;
  }

  async play(): Promise<void> {
    const { scene, gateway, parties, sources } = this;
    for (const kind of scene.receivers) {
      const end = await FAR_ENDS[kind]((payload) => account.got(payload));
      const account: Account = new Account(kind, end.isUnordered !== true);
      parties.set(kind, { end, account, state: 'there' });
    }
    for (const step of scene.steps)
      if (step.kind === 'burst' && !sources.has(step.source))
        sources.set(step.source, await MAKE_SOURCE[step.source]());
    const ends = [...parties.values()].map(({ end }) => end);
    gateway.conf = [confOf(scene), ...[...ends, ...sources.values()].map(({ conf }) => conf)].join('\n');
    await this.start();
    for (const party of parties.values()) await this.arrive(party);
    for (const step of scene.steps) await this.takeInTime(step);
    for (const party of parties.values()) await this.arrive(party);
    for (const party of parties.values()) await this.settle(party);
    await this.compareDrops();
  }

  /** Whatever is missing must have been counted, and nothing else. */
  private async compareDrops(): Promise<void> {
    const { parties, scene } = this;
    const missing = (): number => [...parties.values()].reduce((sum, { account }) => sum + account.missingCount, 0);
    await this.count();
    await poll(() => missing() <= this.counted, { patienceMs: this.patienceMs, progress: missing, everyMs: 50 });
    // A kill can bring back what was dropped.
    const mayExceed = scene.steps.some(({ kind }) => kind === 'kill');
    if (missing() > this.counted || (missing() < this.counted - this.refusals && !mayExceed))
      throw new Error(`${missing()} messages are missing, and ${this.counted} are counted as dropped`);
  }

  private async start(): Promise<void> {
    await this.gateway.start();
    const port = /GW-READY.*"http":"127\.0\.0\.1:(\d+)"/.exec(this.gateway.log)?.[1];
    this.api = `http://127.0.0.1:${port}/api/v4`;
  }

  private async get<Row>(path: string): Promise<Row[]> {
    const response = await fetch(this.api + path, { headers: { connection: 'close' } });
    return ((await response.json()) as { data: Row[] }).data;
  }

  private async count(): Promise<void> {
    this.counted += await this.drops(NO_ROOM);
    if (this.sources.has('box')) this.refusals += await this.drops(REFUSED);
  }

  /** The drops of this run. A queue drops its oldest messages in the background, so it waits for that to end. */
  private async drops(reasons: readonly string[]): Promise<number> {
    for (let before = -1; ; await sleep(this.scene.roomBytes === undefined ? 0 : QUIET_MS)) {
      const rows = await this.get<{ reason: string; count: number; kept: number }>('/drops/reasons');
      const count = rows.reduce((sum, row) => sum + (reasons.includes(row.reason) ? row.count - row.kept : 0), 0);
      if (count === before) return count;
      before = count;
    }
  }

  async clear(): Promise<void> {
    await this.gateway.kill();
    for (const { end } of this.parties.values()) {
      await end.leave();
      end.close?.();
    }
    for (const source of this.sources.values()) await source.close?.();
    rmSync(this.gateway.folder, { recursive: true, force: true });
  }

  private async take(step: Step): Promise<void> {
    if (step.kind === 'burst') return this.burst(step.source, step.count, step.bytes);
    if (step.kind === 'crowd') return this.crowd(step.receiver, step.count, step.bytes);
    if (!('receiver' in step)) return this.restart(step.kind);
    const party = this.parties.get(step.receiver) as Party;
    if (step.kind === 'leave') return this.leave(party);
    await this.arrive(party);
    if (step.kind === 'return') return;
    party.end.pause?.();
    party.state = 'paused';
  }

  private async burst(source: SourceKind, count: number, bytes: number): Promise<void> {
    const parties = [...this.parties.values()];
    const fitting = roomFor(
      bytes,
      this.scene,
      parties.map(({ account }) => account),
    );
    const ids = Array.from({ length: count }, () => `${source}-${++this.sent}`);
    const counted = bytes + (source === 'box' || source === 'remote' ? MARK_BYTES : 0);
    const uplink = this.scene.hasStore ? this.parties.get('uplink')?.account : undefined;
    for (const [kind, { end, account, state }] of this.parties)
      if (!HOLDERS.some((holder) => holder === kind) && (state !== 'away' || end.isVolatile !== true))
        for (const [i, id] of ids.entries()) account.owe(id, counted, i >= fitting && account !== uplink);
    // With a store, only the subscriber without a session keeps its messages in memory.
    const stored = parties.filter(({ end, account }) => account !== uplink && end.isVolatile !== true);
    if (uplink !== undefined)
      excuseOutage(
        uplink,
        stored.map(({ account }) => account),
        this.scene,
      );
    await this.sources.get(source)?.send(
      ids.map((id) => id.padEnd(bytes, '.')),
      this.gateway,
    );
  }

  /** Fills the spare room of a holder. */
  private async crowd(kind: HolderKind, count: number, bytes: number): Promise<void> {
    const { gateway, parties } = this;
    const ids = Array.from({ length: count }, () => `side-${++this.sent}`);
    const payloads = ids.map((id) => id.padEnd(bytes, '.'));
    if (kind !== 'denied') {
      // It loses its newest messages when its spare room ends, and its oldest when it gives that back.
      for (const id of ids) parties.get(kind)?.account.owe(id, bytes, true);
      return publishAll(gateway.port, `side/${kind}`, payloads);
    }
    await publishAll(gateway.port, 'side/denied', payloads);
    // A message becomes a dead letter only while the remote takes others.
    const waiting = async (): Promise<number> =>
      (await this.get<{ name: string; messages: number }>('/queues')).find(({ name }) => name === 'mqtt:denying')
        ?.messages ?? 0;
    while ((await waiting()) > 0) await publishAll(gateway.port, 'side/allowed', payloads.slice(0, 100));
  }

  /** Throws if a step does not end, as when the gateway holds its source back for good. */
  private async takeInTime(step: Step): Promise<void> {
    let hasEnded = false;
    const taken = this.take(step).finally(() => {
      hasEnded = true;
    });
    const progress = (): number =>
      [...this.parties.values()].reduce((sum, { account }) => sum + account.missingCount, 0);
    await Promise.race([taken, until(() => hasEnded, `the step ${JSON.stringify(step)} ends`, { progress })]);
  }

  private async restart(kind: 'stop' | 'kill'): Promise<void> {
    const present = [...this.parties.values()].filter(({ state }) => state !== 'away');
    for (const party of present) if (party.end.isVolatile === true) await this.leave(party);
    await this.count();
    await this.gateway[kind]();
    await this.start();
    for (const party of present) await this.arrive(party);
  }

  private async arrive(party: Party): Promise<void> {
    await party.end.arrive(this.gateway);
    party.state = 'there';
  }

  /** A receiver that would lose what is on its way first gets all of it. */
  private async leave(party: Party): Promise<void> {
    if (party.state === 'away') return;
    if (party.end.isVolatile === true || party.end.leavesLossy === true) {
      await this.arrive(party);
      await this.settle(party);
    }
    await party.end.leave();
    party.state = 'away';
  }

  private async settle({ end, account }: Party): Promise<void> {
    const isSettled = (): boolean => {
      end.look?.(this.gateway);
      return account.isSettled;
    };
    const progress = (): number => account.missingCount;
    await poll(isSettled, { patienceMs: this.patienceMs, progress, everyMs: 50 });
    // What is excused may still be on its way, and would then take the room of the next burst.
    await poll(() => isSettled() && account.missingCount === 0, { patienceMs: QUIET_MS, progress, everyMs: 50 });
  }
}

/** @param patienceMs how long a receiver may get nothing before its messages count as lost */
export async function play(program: Program, scene: Scene, patienceMs = PATIENCE_MS): Promise<Outcome> {
  const stage = new Stage(program, scene, patienceMs);
  const failures = await stage.play().then(
    () => [],
    (error: unknown) => [errorText(error)],
  );
  const accounts = [...stage.parties.values()].map(({ account }) => account);
  const complaints = [...failures, ...accounts.flatMap((account) => account.complaints(stage.refusals))];
  const excused = accounts.reduce((sum, account) => sum + (account.isSettled ? account.missingCount : 0), 0);
  const missed = Object.fromEntries([...stage.parties].map(([kind, { account }]) => [kind, account.missingCount]));
  await stage.clear();
  return { sent: stage.sent, excused, missed, counted: stage.counted, complaints };
}
