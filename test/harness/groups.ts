// A group for tests that change the group of a file.
import { readFileSync } from 'node:fs';
import type { TestContext } from 'vitest';

/** A group other than its own that this process may give a file to. Skips the test if there is none. */
export function otherGroup(context: TestContext): { name: string; gid: number } {
  for (const [, name, id] of readFileSync('/etc/group', 'utf8').matchAll(/^([\w-]+):[^:]*:(\d+):/gm)) {
    const gid = Number(id);
    const mayGive = process.geteuid?.() === 0 || process.getgroups?.().includes(gid);
    if (mayGive && gid !== process.getegid?.()) return { name, gid };
  }
  const reason = 'needs root or a second group';
  Object.assign(context.task.meta, { reason });
  return context.skip(reason);
}
