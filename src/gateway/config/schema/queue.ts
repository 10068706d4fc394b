// The keys of a `queue` block, which all receivers have alike. Data for mqtt.ts, uplinks/keys/schema.ts, nng.ts,
// tables/keys/schema.ts and webhook/keys.ts. A key that is absent leaves the receiver's own default (limitsOf() in
// queue/queue.ts).
import { block, only } from './blocks.ts';
import type { Checked, Key } from './key.ts';
import { duration, flag, int, size, word } from './keys.ts';
import { ALWAYS, type When } from './when.ts';

export const QUEUE_LIMITS = {
  max_size: size({
    default: null,
    example: '2GB',
    text: 'Bytes that may wait: on disk with persistence, otherwise in memory. 0 = as much as its share allows.',
    when: ALWAYS,
  }),
  max_count: int({ default: null, example: 1_000_000, text: 'Messages that may wait. 0 = no limit.', when: ALWAYS }),
  max_age: duration({
    default: null,
    max: 3650 * 24 * 3600 * 1000,
    example: '7d',
    text: 'A message that has waited this long is dropped. 0 = no limit.',
    when: ALWAYS,
  }),
  overflow: word(['drop_oldest', 'drop_newest', 'block'], {
    default: null,
    example: 'drop_oldest',
    text: 'When the queue is full: drop the oldest message, drop the new one, or make publishers of QoS 1 and 2 wait.',
    when: ALWAYS,
  }),
};

const QUEUE_KEYS = {
  ...QUEUE_LIMITS,
  dead_letters: int({
    default: null,
    example: 1000,
    text: 'How many dead letters are kept. Absent = as many as fit its share of the store; in memory 1000.',
    when: ALWAYS,
  }),
};

/** A `queue` block, with the conditions that its keys have for this kind of receiver. */
export function queueWith(conditions: Partial<Record<keyof typeof QUEUE_KEYS, When>>): Key<Checked<typeof QUEUE_KEYS>> {
  const keys = Object.entries(QUEUE_KEYS).map(([name, key]) => [
    name,
    only(conditions[name as 'max_age'] ?? ALWAYS, key),
  ]);
  return block(Object.fromEntries(keys) as typeof QUEUE_KEYS, {
    unknown: 'error',
    text: 'Limits of the queue for this receiver.',
  });
}

export const QUEUE = queueWith({});

export const CONFLATE = flag({
  default: false,
  text:
    'While messages have to wait, keep only the newest of each topic. ' +
    'They stay in memory, and are acknowledged without being stored.',
  when: ALWAYS,
});

/** The key of a forwarding rule. */
export const PRIORITY = int({
  default: 0,
  max: 9,
  text: 'Waiting messages of a higher priority, 0 to 9, are sent first and dropped last.',
  when: ALWAYS,
});
