// When a bridge asks the remote for its retained values again. If the remote strips RETAIN from live messages, any of
// them may have changed a value, and only a new SUBSCRIBE tells. That brings all values of its filter, so the rate is
// bounded in time and in bytes.
import { TokenBucket } from '../../../base/flow/token-bucket.ts';

/** The pause between two questions doubles from FIRST_MS. Most topics never have a value, so theirs grows further. */
const FIRST_MS = 1000;
const MAX_MS = { valued: 10_000, plain: 600_000 } as const;
/** Beyond a first megabyte, the answers take at most 22 MB a day. */
const ANSWER_BYTES = { perSecond: 256, burst: 1 << 20 } as const;
const MAX_WANTED = 10_000;

class Pause {
  readonly wanted = new Set<string>();
  lastMs = Number.NEGATIVE_INFINITY;
  lengthMs = 0;
}

export class Refetches {
  /** For the topics that have had a retained value, and for the others. */
  private readonly pauses = { valued: new Pause(), plain: new Pause() };
  private readonly bytes: TokenBucket;

  constructor(nowMs: number) {
    this.bytes = new TokenBucket(ANSWER_BYTES.perSecond, nowMs, ANSWER_BYTES.burst);
  }

  /** @param subject a topic filter of the bridge, or a topic that one of them matches */
  want(subject: string, hasValue: boolean): void {
    const { wanted } = hasValue ? this.pauses.valued : this.pauses.plain;
    if (wanted.size < MAX_WANTED) wanted.add(subject);
  }

  /** A value has come in answer. `isFirst`: its topic had none. */
  answered(bytes: number, isFirst: boolean): void {
    this.bytes.take(bytes);
    if (isFirst) this.pauses.plain.lengthMs = 0;
  }

  /** Takes the subjects that are to be asked for now. */
  due(nowMs: number): string[] {
    const subjects: string[] = [];
    for (const kind of ['valued', 'plain'] as const) {
      const pause = this.pauses[kind];
      const waitedMs = nowMs - pause.lastMs;
      if (pause.wanted.size === 0 || waitedMs < pause.lengthMs || this.bytes.waitMs(nowMs) > 0) continue;
      const hasRested = kind === 'valued' && waitedMs >= 2 * pause.lengthMs;
      pause.lengthMs = hasRested ? FIRST_MS : Math.min(MAX_MS[kind], 2 * pause.lengthMs || FIRST_MS);
      pause.lastMs = nowMs;
      subjects.push(...pause.wanted);
      pause.wanted.clear();
    }
    return subjects;
  }
}
