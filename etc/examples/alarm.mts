// For `make start` (etc/tidegate.conf). Run it with: npx tsx etc/examples/alarm.mts
import { dial, splitFrame } from 'tidegate/nng';

const results = await dial('pub0', 'ipc:///tmp/tidegate-in.ipc');
for await (const frame of await dial('sub0', 'ipc:///tmp/tidegate-out.ipc', { prefixes: ['sensors:'] })) {
  const degrees = Number(String(splitFrame(frame, ':').payload).replace(/\0+$/, ''));
  if (Number.isFinite(degrees) && degrees > 30) await results.send(`result/alarm:${degrees}`);
}
