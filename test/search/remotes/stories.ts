// What the tests of this folder build their stories from.
import { vi } from 'vitest';
import { Random } from '../../harness/random.ts';
import { Box } from './box.ts';
import type { Make, Sent } from './remote.ts';

export const FIRST = Number(process.env.SEED ?? 1);
export const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => FIRST + i);
export const UP = 'clientid = box, forwards = [{ local_topic = "up/#" }]';
export const DOWN = 'subscription = [{ remote_topic = "down/#", qos = 1 }]';
export const BOTH = `clientid = box, forwards = [{ local_topic = "down/#", stored = true }], ${DOWN}`;

/** The pauses between logins are drawn. */
export function seedPauses(seed: number): void {
  const random = new Random(seed);
  vi.spyOn(Math, 'random').mockImplementation(() => random.next() / 2 ** 32);
}

export function started(make: Make, keys: string, story: (box: Box) => Promise<void>, stores = true): Promise<void> {
  return Box.play(make, { keys, stores }, async (box) => {
    await box.start();
    await box.until(() => box.isIdle, 60_000);
    await box.run(2000);
    await story(box);
  });
}

export const payloads = (messages: readonly Sent[]): string[] => messages.map(({ payload }) => payload);

export const value = (payload: string, topic = 'down/pump'): Sent => ({ topic, payload, qos: 1, retain: true });
export const plain = (payload: string, topic = 'down/pump'): Sent => ({ topic, payload, qos: 1 });

export async function outage(box: Box, meanwhile: () => void, endsSession: boolean, thenMs = 10_000): Promise<void> {
  box.remote.refusal = 'closes';
  box.remote.cut();
  await box.run(500);
  if (endsSession) box.remote.sessions.clear();
  meanwhile();
  box.remote.refusal = null;
  await box.run(thenMs);
}
