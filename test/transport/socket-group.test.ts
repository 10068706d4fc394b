// A gateway that may not give its socket to the configured group. Root may, so the refusal of the system is played.
import { expect, test, vi } from 'vitest';
import { listenUnix } from '../../src/transport/unix.ts';
import { Door } from '../harness/carrier.ts';
import { folder } from '../harness/config-files.ts';

vi.mock('node:fs', async (original) => ({
  ...(await original<object>()),
  chownSync: () => {
    throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' });
  },
}));

test('the error names the group', async () => {
  const listener = listenUnix({ ...new Door().options(), path: `${folder({})}/b`, mode: null, group: '4321' });
  await expect(listener.start()).rejects.toThrow('not a member of the group 4321');
});
