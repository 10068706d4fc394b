// Publishes a counter on result/count twice a second. Run it with: npx tsx publisher.mts
// Configuration: pubsub/tidegate.conf
import { setTimeout as sleep } from 'node:timers/promises';
import { dial, joinFrame } from 'tidegate/nng';

const socket = await dial('pub0', 'ipc:///tmp/tidegate-in.ipc');
for (let count = 1; ; count++) {
  // This waits while the gateway is away.
  await socket.send(joinFrame('result/count', String(count), '#'));
  await sleep(500);
}
