// The warning about a listener that other machines can use without a login.
import { expect, onTestFinished, test, vi } from 'vitest';
import { testGateway } from '../harness/gateway.ts';

vi.mock('../../src/core/outbound/lookup.ts', () => ({ lookupHost: async () => ['127.0.0.1'] }));

test.each([
  ['127.0.0.1', false],
  ['localhost', false],
  ['127.example.org', true],
])('an anonymous listener on %s is warned about: %s', async (host, isWarned) => {
  const { messages, stop } = await testGateway(`listeners.tcp { bind = "${host}:0" }
    auth { allow_anonymous = true }
    persistence { enable = false }`);
  onTestFinished(stop);
  expect(messages.some(({ id }) => id === 'LSN-ANONYMOUS')).toBe(isWarned);
});
