// A client that closes its sending side still reads (RFC 9293 section 3.6). Over a real socket.
import { connect } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { generate } from 'mqtt-packet';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../../../harness/folders.ts';
import { testGateway } from '../../../harness/gateway.ts';

test('a client that half-closes while its session is being stored gets all answers', async () => {
  const folder = tempFolder();
  const { port, stop } = await testGateway(`listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${folder}/s.db"`);
  onTestFinished(() => stop());
  const packets = [generate({ cmd: 'connect', clientId: 'brief', clean: false }), generate({ cmd: 'pingreq' })];
  const answers = await buffer(connect(port, '127.0.0.1').end(Buffer.concat(packets)));
  expect(answers.toString('hex')).toBe('20020000d000');
});
