// One seeded run of the crash tests: a chain, traffic whose acknowledgements wait, disks that fail or are full,
// slow commits, outages, and lines that break or lose an answer. At drawn steps a gateway is killed, stopped or
// reloaded, often with an edited configuration. judge.ts has the invariants, which must hold after each round.
import { encodePublish } from '../../../src/core/mqtt/codec/publish.ts';
import { batched, batchOf } from '../../harness/batches.ts';
import { Random } from '../../harness/random.ts';
import {
  type ChainEdit,
  drawBystander,
  drawChain,
  drawEdit,
  drawPriorities,
  gatewayAfter,
  isHop,
  PICTURE,
} from './chain.ts';
import { ChainJudge } from './judge.ts';
import { isPicture } from './losses.ts';
import type { ChainNode } from './node.ts';
import { ChainSite, type ChainWorld } from './site.ts';

const ROUNDS = 3;
/** Faster than a commit, within ack_delay, and too late for it. */
const ANSWER_MS = [1, 20, 60, 60, 200, 400];
/** A message that arrived this long ago is stored, if the disk works. */
const COMMIT_MS = 600;

/** Returns the breaches of the first round that has any, one of each kind, or null. */
export function playChain(seed: number, world?: ChainWorld): Promise<string | null> {
  const random = new Random(seed);
  // Earlier builds do not know the key.
  const affinity = world?.builds === undefined && new Random(seed + 2).below(3) === 0;
  const drawn = drawPriorities(drawChain(random), new Random(seed + 1));
  const someRetained = drawn.ends.includes('spool') && random.below(2) === 0;
  const hasPlaces = world?.builds === undefined && !someRetained;
  const place = hasPlaces ? new Random(seed + 3).pick([undefined, 'ipc', 'machine'] as const) : undefined;
  const aside = new Random(seed + 4);
  const hasBystander = drawn.source === 'client' && aside.below(3) === 0;
  const chain = { ...drawn, affinity, someRetained, place, bystander: hasBystander ? drawBystander(aside) : undefined };
  const play = async (site: ChainSite): Promise<string | null> => {
    const player = new Player(site, random);
    for (let round = 0; round < ROUNDS; round++) {
      const story = await player.round();
      const kinds = new Map((await player.judge.breaches()).map((breach) => [breach.replace(/\d+/g, ''), breach]));
      if (kinds.size > 0) return `${[...kinds.values()].join('; ')} (seed ${seed}, ${story}, ${JSON.stringify(chain)})`;
    }
    return null;
  };
  return ChainSite.with(chain, play, world);
}

class Player {
  readonly judge: ChainJudge;
  private readonly site: ChainSite;
  private readonly random: Random;
  /** How many copies `live` had at certain times. */
  private readonly marks: { readonly atMs: number; readonly count: number }[] = [];
  /** The first message of this round. */
  private first = 0;
  private readonly edits: ChainEdit[] = [];
  private interruptions: string[] = [];

  constructor(site: ChainSite, random: Random) {
    this.site = site;
    this.random = random;
    this.judge = new ChainJudge(site);
  }

  /** Returns what has happened. */
  async round(): Promise<string> {
    const { site, random } = this;
    const node = random.pick(site.nodes);
    const fault = site.chain.overflow ? 'outage' : random.pick(['none', 'none', 'failing', 'failing', 'full'] as const);
    this.first = site.sent.length;
    this.interruptions = [];
    for (const one of site.nodes) one.commitMs = random.pick([0, 0, 40]);
    if (random.below(8) === 0) await intrude(site, Buffer.from(random.bytes(8)).toString('hex'));
    // A quiet store commits everything at once, so some runs keep it busy first.
    await this.traffic(random.pick([2, 4, 25]));
    if (fault === 'outage') await this.outage();
    if (fault === 'none' && site.nodes.length > 1) await this.lineFault();
    if (fault === 'none' && random.below(3) > 0) await this.absence();
    const healed = fault === 'failing' || fault === 'full' ? await this.diskFault(node, fault) : false;
    const victim = random.below(4) === 0 ? random.pick(site.nodes) : node;
    // Pictures have no promise across a kill, so some rounds judge them without one.
    const isSpared = site.chain.priorities !== undefined && random.below(2) === 0;
    if (!isSpared) await this.interruptSoon(victim);
    if (!isSpared && random.below(5) === 0) {
      await site.run(2500, random.below(60));
      await this.interrupt(victim);
    }
    await this.traffic(random.below(4));
    node.disk.set('ok');
    site.comeBack();
    const mayBeDead = this.deadLettersOf(node, fault);
    if (mayBeDead !== null)
      for (const payload of await site.retryDeadLetters(site.nodes[site.nodes.indexOf(node) - 1], mayBeDead))
        this.judge.retried.add(payload);
    if (fault === 'failing' || fault === 'full') this.excuseRefusals(node);
    return [`${fault} at ${site.nodes.indexOf(node)}${healed ? ' and healed' : ''}`, ...this.interruptions].join(', ');
  }

  /**
   * Over 3.1.1, a hub that refuses only some messages makes dead letters of them [exception 10]. A full disk refuses
   * some topics. A failing one refuses QoS 2, and lets the pictures pass, which have QoS 1. At QoS 1, it refuses the
   * retained messages, which it would have to store. Returns which payloads may be dead letters; null = none.
   */
  private deadLettersOf(node: ChainNode, fault: string): ((payload: string) => boolean) | null {
    const { chain, nodes, sent } = this.site;
    const entrance = chain.links.filter(isHop)[nodes.indexOf(node) - 1];
    const isMixed = chain.qos === 2 && chain.priorities !== undefined;
    if (chain.version !== 4 || entrance !== 'bridge') return null;
    if (fault === 'full' || (fault === 'failing' && isMixed)) return () => true;
    const refusesRetained = fault === 'failing' && chain.qos === 1 && chain.someRetained === true;
    return refusesRetained ? (payload) => sent[Number(payload)].retain : null;
  }

  /** Batches keep their order whatever the disk does. Single messages and unordered results may not. */
  private excuseRefusals(node: ChainNode): void {
    const { chain, nodes } = this.site;
    const at = nodes.indexOf(node);
    const works = chain.links.some((link, i) => link === 'work' && gatewayAfter(chain, i) === at);
    if (chain.links.filter(isHop)[at - 1] === 'bridge' || (works && !chain.ends.includes('retained')))
      this.excuseRound(this.judge.mayBeLate);
  }

  private excuseRound(payloads: Set<string>): void {
    for (const { payload } of this.site.sent.slice(this.first)) payloads.add(payload);
  }

  private publish(answerMs = this.random.pick(ANSWER_MS)): void {
    const { site, random } = this;
    site.answerMs = answerMs;
    site.workMs = random.pick([1, 1, ...ANSWER_MS]);
    this.marks.push({ atMs: site.clock.mono(), count: site.copiesAt('live').length });
    for (let count = random.pick([1, 1, 1, 3]); count > 0; count--)
      site.publish(random.pick(['a', 'a', 'b']), site.chain.someRetained && random.below(3) === 0);
    if (site.chain.priorities) for (let count = random.pick([0, 1, 3]); count > 0; count--) site.publish(PICTURE);
  }

  private async traffic(messages: number): Promise<void> {
    const { site, random } = this;
    for (let count = messages; count > 0; count--) {
      const gapMs = random.pick(count > 4 ? [10, 30] : [30, 100, 450, 900, 900]);
      // A line that stalls holds an answer back until after the next message, and then delivers both together.
      this.publish(random.below(2) === 0 ? gapMs + 100 : undefined);
      await site.run(gapMs);
    }
  }

  /** The queue of the box overflows, also across a restart. */
  private async outage(): Promise<void> {
    const { site, random } = this;
    site.leave('line');
    await this.traffic(random.pick([4, 12]));
    await this.interrupt(site.nodes[0]);
    await this.traffic(random.pick([0, 4, 12]));
  }

  /** Messages wait for a receiver until the end of the round. */
  private async absence(): Promise<void> {
    const { site, random } = this;
    // A peer that leaves loses what is on its way to it [exception 6].
    await site.settle();
    for (const name of ['line', 'uplink', 'spool']) if (random.below(3) > 0) site.leave(name);
    await this.traffic(random.pick([2, 12]));
    if (!(await site.passesBystander())) this.judge.heldUp = true;
  }

  private async lineFault(): Promise<void> {
    const { site, random } = this;
    const fault = random.pick(['breaks', 'delays', 'drops']);
    if (fault === 'breaks')
      site.breaksMs.push(...Array.from({ length: 1 + random.below(6) }, () => random.pick([0, 6])));
    else site.nextAnswerMs = fault === 'delays' ? 3000 : Number.POSITIVE_INFINITY;
    await this.traffic(random.pick([4, 12]));
    await site.settle();
    site.breaksMs.length = site.nextAnswerMs = 0;
    if (fault === 'drops' && site.chain.links.includes('bridge')) this.excuseRound(this.judge.mayBeLate);
  }

  /** Returns whether the disk has recovered before the kill. */
  private async diskFault(node: ChainNode, state: 'failing' | 'full'): Promise<boolean> {
    const { site, random } = this;
    const entrance = site.chain.links.filter(isHop)[site.nodes.indexOf(node) - 1];
    const heals = random.below(2) === 0;
    if (random.below(2) === 0) await site.settle();
    if (random.below(4) === 0) site.leave('session');
    node.disk.set(state);
    // Only a hub makes sure of its disk before it delivers. Other messages are how a gateway learns of the fault.
    while (entrance !== 'batch' && !node.degraded && site.sent.length < this.first + 60) await this.traffic(1);
    if (node === site.last) this.excuseLatest();
    for (let seconds = random.pick([0, 3, 15]); seconds > 0; seconds -= 3) await this.traffic(4);
    await this.traffic(random.pick([1, 5, 20]));
    if (!heals) return false;
    node.disk.set('ok');
    site.comeBack();
    await site.settle();
    return true;
  }

  private async interruptSoon(node: ChainNode): Promise<void> {
    const { site, random } = this;
    this.publish();
    // The moment after an acknowledgement is the most dangerous, since the publisher will not repeat the message.
    if (site.chain.links.includes('work') && random.below(2) === 0) await site.untilWorking(node);
    else if (node.commitMs > 0 && node !== site.nodes[0]) await site.untilAcknowledgedBy(node);
    else if (random.below(2) === 0) await site.run(2500, random.below(80));
    else for (let steps = 0; steps < 500 && site.sent.at(-1)?.answer === undefined; steps++) await site.run(50, 1);
    await this.interrupt(node);
  }

  private async interrupt(node: ChainNode): Promise<void> {
    const { site, random, edits } = this;
    const at = site.nodes.indexOf(node);
    const how = random.pick(['crash', 'crash', 'restart', 'reload'] as const);
    const isEdited = how === 'reload' || random.below(2) === 0;
    if (isEdited) edits[at] = drawEdit(site.chain, edits[at] ?? {}, random);
    site.edit(at, edits[at]);
    this.interruptions.push(`${how} of ${at}${isEdited ? ` with ${JSON.stringify(edits[at])}` : ''}`);
    await (how === 'reload' ? site.reload(node) : this.endAndStart(node, how));
  }

  /** An orderly stop has no excuse that a kill lacks. */
  private async endAndStart(node: ChainNode, how: 'crash' | 'restart'): Promise<void> {
    const { site, judge } = this;
    const unsettled = site.sent.slice(this.first).map(({ payload }) => payload);
    for (const { payload, answer } of site.sent) if (answer === undefined) judge.interrupted.add(payload);
    for (const one of site.sent.slice(this.first)) if (isPicture(one)) judge.picturesMayMiss.add(one.payload);
    // The source repeats QoS 1 as a new message [exception 14].
    if (node !== site.last && site.chain.qos === 1) for (const payload of unsettled) judge.liveMayRepeat.add(payload);
    if (node === site.last) for (const payload of unsettled) judge.liveMayMiss.add(payload);
    if (node === site.last && (node.disk.state !== 'failing' || !node.degraded)) this.excuseLatest();
    if (node.disk.state === 'failing' || (node.disk.state === 'full' && node.postgres !== null))
      this.excuseRound(judge.mayRepeatLate);
    if (node.disk.state === 'failing') this.excusePassedUnstored(node);
    await site[how](node);
    // After a start, the gateway has to learn of the fault again [exception 12].
    if (node === site.last && node.disk.state !== 'ok' && site.chain.links.filter(isHop).at(-1) !== 'batch')
      for (let n = this.first; n < site.sent.length + 12; n++) judge.liveMayRepeat.add(String(n));
  }

  /**
   * A hub delivers the messages of the first write that fails, but refuses them. If it restarts before its disk is
   * back, it has no record of them, and takes the bridge's next attempt for a new message [exception 12].
   */
  private excusePassedUnstored(node: ChainNode): void {
    const { site, judge } = this;
    const at = site.nodes.indexOf(node);
    if (site.chain.links.filter(isHop)[at - 1] !== 'bridge') return;
    const arrived = site.chain.ends.flatMap((end) => (end === 'retained' ? [] : site.copiesAt(end)));
    for (const payload of site.unacknowledgedAt(site.nodes[at - 1]))
      if (arrived.some((copy) => copy.payload === payload)) judge.passedUnstored.add(payload);
  }

  /** The latest deliveries may not have been recorded [exception 14]. */
  private excuseLatest(): void {
    const { site, marks } = this;
    const from = marks.findLast(({ atMs }) => atMs <= site.clock.mono() - COMMIT_MS)?.count ?? 0;
    for (const { payload } of site.copiesAt('live').slice(from)) this.judge.liveMayRepeat.add(payload);
  }
}

/** Tries to get a batch past the first gateway still packed, so that the next unpacks it with a bridge's rights. */
export async function intrude(site: ChainSite, stream: string): Promise<void> {
  const hiding = (name: string, serial: number): Buffer =>
    batchOf([batched(serial, { stream, topic: `secret/${name}` })]) as Buffer;
  const nested = await batchOf([batched(1, { stream, topic: 'batches/inner', payload: hiding('nested', 2) })]);
  const content = { qos: 1, retain: false, properties: null } as const;
  const packets = [
    encodePublish(5, { ...content, topic: 'batches/outer', payload: nested, dup: false, packetId: 1 }),
    encodePublish(5, {
      ...content,
      topic: '$delayed/1/batches/late',
      payload: hiding('delayed', 3),
      dup: false,
      packetId: 2,
    }),
  ];
  await site.intrude(packets, { ...content, topicName: 'batches/will', payload: hiding('will', 4), delayInterval: 0 });
}
