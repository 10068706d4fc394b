// `make bench-backlog`: what one message costs a full backlog, with few topics and with many. Rounds are interleaved.
import { FairBacklog } from '../../src/core/base/flow/fair-backlog.ts';
import { Random } from '../harness/random.ts';

const TOPICS = [10, 100, 1000, 10_000];
const ROUNDS = 9;
const MESSAGES = 300_000;
/** Room for three messages of each of 10,000 topics. */
const LIMITS = { maxBytes: 32 << 20, burstBytes: 0, hasSpareMemory: true, conflatedBytes: 0, dropsNewest: false };

/** Returns a function that runs one round and returns its nanoseconds per drop. */
function subject(topicCount: number): () => number {
  const random = new Random(1);
  const labels = Array.from({ length: topicCount }, (_, i) => ({
    topic: `site/${i}`,
    publisher: 'plc',
    priority: 0,
    conflate: null,
  }));
  const order = Array.from({ length: MESSAGES }, () => random.pick(labels));
  const sizes = order.map(() => 500 + random.below(1000));
  let drops = 0;
  const backlog = new FairBacklog<number>({ sizeOf: (bytes) => bytes, dropped: () => drops++ });
  return () => {
    drops = 0;
    const began = process.hrtime.bigint();
    for (let i = 0; i < MESSAGES; i++) backlog.push(sizes[i], order[i], LIMITS);
    return Number(process.hrtime.bigint() - began) / drops;
  };
}

const subjects = TOPICS.map(subject);
const rounds = Array.from({ length: ROUNDS + 1 }, () => subjects.map((run) => run())).slice(1);
const medians = TOPICS.map((_, i) => rounds.map((round) => round[i]).sort((a, b) => a - b)[ROUNDS >> 1]);
console.log('| topics | ns for a message that drops another | ratio |\n|---|---|---|');
for (const [i, topics] of TOPICS.entries())
  console.log(`| ${topics} | ${medians[i].toFixed(0)} | ${(medians[i] / medians[0]).toFixed(2)} |`);
