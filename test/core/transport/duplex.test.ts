// A connection over a stream of an embedding program.
import { PassThrough } from 'node:stream';
import { expect, test } from 'vitest';
import { DuplexConnection } from '../../../src/core/transport/duplex.ts';

test('bytes may be reused after done(), although the stream still holds them', async () => {
  const stream = new PassThrough();
  const connection = new DuplexConnection(stream, 'test', '');
  const block = Buffer.from('mine');
  await new Promise((done) => connection.write(block, done));
  block.fill('x');
  expect(String(stream.read())).toBe('mine');
  connection.destroy();
});
