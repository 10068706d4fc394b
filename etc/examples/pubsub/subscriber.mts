// Prints every message below sensor/. Run it with: npx tsx subscriber.mts
// Configuration: pubsub/tidegate.conf
import { dial, splitFrame } from 'tidegate/nng';

const socket = await dial('sub0', 'ipc:///tmp/tidegate-out.ipc', { prefixes: ['sensor/'] });
for await (const frame of socket) {
  const { topic, payload } = splitFrame(frame, '#');
  console.log(`${topic} ${payload}`);
}
