// Publishes a counter on result/count twice a second. Run it with: npx tsx publisher.mts
// Configuration: pubsub/tidegate.conf
import { setTimeout as sleep } from 'node:timers/promises';
import { dial, joinFrame } from 'tidegate/nng';

const socket = await dial('pub0', 'ipc:///tmp/tidegate-in.ipc');
for (let count = 1; ; count++) {
  // Without a timeout, a value would wait out an outage of the gateway, and then arrive as a fresh one.
  const signal = AbortSignal.timeout(1000);
  await socket.send(joinFrame('result/count', String(count), '#'), { signal }).catch(() => console.error('not sent'));
  await sleep(500);
}
