// How the link to the writer thread tells an orderly end from a death: src/core/store/sqlite/link.ts.
import { once } from 'node:events';
import { expect, test } from 'vitest';
import type { WriterOptions } from '../../../src/core/store/journal/protocol.ts';
import { Link } from '../../../src/core/store/sqlite/link.ts';

test.for([
  ['closed', []],
  ['other', ['it ended']],
] as const)('a thread that says "%s" and ends before stop() has died of: %j', async ([kind, expected]) => {
  const code = `import { parentPort } from 'node:worker_threads'; parentPort.postMessage({ kind: '${kind}' });`;
  const deaths: string[] = [];
  const events = { onMessage: () => {}, onDeath: (reason: string) => deaths.push(reason) };
  const link = new Link(new URL(`data:text/javascript,${code}`), {} as WriterOptions, events);
  await once(Reflect.get(link, 'worker'), 'exit');
  expect(deaths).toEqual(expected);
});
