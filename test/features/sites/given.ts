// What the tests with real boxes begin with. They run side by side, since they mostly wait.
import { readFileSync } from 'node:fs';
import type { TestContext } from 'vitest';
import { type Box, Hub } from './boxes.ts';

export const ROLLOUT = 'sites rollout --settle 0';
export const SLOW = { timeout: 240_000, concurrent: true };

export async function hubFor({ onTestFinished }: TestContext): Promise<Hub> {
  const hub = await Hub.start();
  onTestFinished(() => hub.remove());
  return hub;
}

/** Starts a configured box, and waits until it answers. */
export async function running(box: Box): Promise<Box> {
  if (!(await box.start()) || !(await box.answers())) throw new Error(box.output);
  return box;
}

/** A hub with the box "a", whose device is sending. */
export async function given(context: TestContext, more = '', window = '1m') {
  const hub = await hubFor(context);
  const box = await running((await hub.box('a')).configure(more, window));
  const device = box.device();
  context.expect(await box.carries()).toBe(true);
  return { hub, box, device, expect: context.expect };
}

export function keptBy({ folder }: Box): string {
  try {
    return readFileSync(`${folder}/tidegate.d/50-console.conf`, 'utf8');
  } catch {
    return '';
  }
}

export async function valueAt(box: Box, key: string): Promise<unknown> {
  const { code, text } = await box.ctl(`config ${key} --json`);
  return code === 0 ? JSON.parse(text)[key] : undefined;
}
