// Prints the frames of `make start` (etc/tidegate.conf). Run it with: npx tsx etc/examples/print.mts
import { dial, splitFrame } from 'tidegate/nng';

for await (const frame of await dial('sub0', 'ipc:///tmp/tidegate-out.ipc')) {
  const { topic, payload } = splitFrame(frame, ':');
  console.log(`${topic} ${payload}`);
}
