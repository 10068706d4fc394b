// Which worker a topic belongs to, with `affinity = topic`. Invariants:
//   1. A topic keeps its worker for as long as the workers are the same.
//   2. The first topics are dealt out from a table, since a hash shares eight machines badly among three workers. The
//      shares differ by one topic at most, and a worker that joins or leaves moves no more topics than that needs.
//   3. Once the table is full, further topics go by rendezvous hashing, which needs no memory.
import { crc32 } from 'node:zlib';
import { ownText } from '../../base/text/brief.ts';

const TABLE = { topics: 4096, characters: 512 * 1024 } as const;

interface Share<W> {
  readonly worker: W;
  readonly seed: number;
  readonly topics: string[];
}

/** The finalizer of MurmurHash3. A CRC is linear, so without it the same worker would win too often. */
function mixed(value: number): number {
  const once = Math.imul(value ^ (value >>> 16), 0x85ebca6b);
  const twice = Math.imul(once ^ (once >>> 13), 0xc2b2ae35);
  return twice ^ (twice >>> 16);
}

function highest<T>(items: readonly T[], scoreOf: (item: T) => number): T {
  return items.reduce((best, item) => (scoreOf(item) > scoreOf(best) ? item : best));
}

export class TopicAffinity<W> {
  private shares: Share<W>[] = [];
  private readonly owners = new Map<string, Share<W>>();
  private characters = 0;
  private joins = 0;

  join(worker: W): void {
    const share: Share<W> = { worker, seed: mixed(++this.joins), topics: [] };
    this.shares.push(share);
    for (;;) {
      const { topics } = highest(this.shares, (one) => one.topics.length);
      if (topics.length <= share.topics.length + 1) return;
      // Topics that came early may have fallen silent, so those that move are taken from all over the share.
      this.deal(topics.splice((mixed(share.topics.length) >>> 0) % topics.length, 1)[0]);
    }
  }

  leave(worker: W): void {
    const topics = this.shares.find((share) => share.worker === worker)?.topics ?? [];
    this.shares = this.shares.filter((share) => share.worker !== worker);
    if (this.shares.length > 0) for (const topic of topics) this.deal(topic);
    else {
      this.owners.clear();
      this.characters = 0;
    }
  }

  /** Assigns a topic that is new. While its worker is not `usable`, always the same other one stands in, if any. */
  assign(topic: string, usable: (worker: W) => boolean): W | undefined {
    const { shares, owners } = this;
    if (!owners.has(topic) && shares.length > 0 && owners.size < TABLE.topics && this.characters < TABLE.characters) {
      this.characters += topic.length;
      this.deal(ownText(topic));
    }
    const owner = owners.get(topic)?.worker;
    if (owner !== undefined && usable(owner)) return owner;
    const candidates = shares.filter(({ worker }) => usable(worker));
    const hash = crc32(topic);
    return candidates.length === 0 ? undefined : highest(candidates, ({ seed }) => mixed(hash ^ seed)).worker;
  }

  private deal(topic: string): void {
    const share = highest(this.shares, ({ topics }) => -topics.length);
    share.topics.push(topic);
    this.owners.set(topic, share);
  }
}
