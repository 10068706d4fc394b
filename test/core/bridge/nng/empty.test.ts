// Empty NNG messages through a whole gateway.
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { testGateway } from '../../../harness/gateway.ts';
import { HEAD, peerOf, sendAll } from '../../../harness/nng-gateway.ts';

const BODIES = ['', '', '', 'a', '', 'b'];

test.each([
  ['pull', 'push0', 'remote_topic = ""'],
  ['pull', 'push0', 'remote_topic = "", qos = 1, trace = strip'],
  ['pair', 'pair0', 'remote_topic = ""'],
  ['pair', 'pair0', 'frame = payload, payload = base64'],
  ['sub', 'pub0', 'frame = payload'],
] as const)('a %s bridge (from %s) publishes an empty message with %s', async (type, protocol, rule) => {
  const gateway = await testGateway(`${HEAD}bridges.nng.${type}.n {
    enable = true, ${type}_url = "tcp://127.0.0.1:0", mode = listen
    subscription = [ { remote_topic = other, local_topic = x }, { ${rule}, local_topic = raw } ] }`);
  onTestFinished(() => gateway.stop());
  const near = await mqtt.connectAsync(`mqtt://127.0.0.1:${gateway.port}`, { reconnectPeriod: 0 });
  onTestFinished(async () => void (await near.endAsync(true)));
  const got: string[] = [];
  await near.on('message', (_topic, payload) => got.push(payload.toString())).subscribeAsync('raw');
  const { socket } = await peerOf(gateway, type, 'n', protocol);
  onTestFinished(() => socket.stop(0));
  const encoding = rule.includes('base64') ? 'base64' : 'utf8';
  await sendAll(socket, BODIES.length, (i) => Buffer.from(Buffer.from(BODIES[i]).toString(encoding)));
  await expect.poll(() => got).toEqual(BODIES);
});
