// Pings a broker until it gets a message, and answers that with the longest wait in milliseconds. It is a process of
// its own, or the time that a benchmark spends on the results it receives would pass for a delay of the broker.
//   fork('pinger.ts', [PORT]); its first message says that it is connected
import { setTimeout as pause } from 'node:timers/promises';
import { Device, local } from './device.ts';

const PAUSE_MS = 5;

const device = await Device.connect(local(Number(process.argv[2])), 'pinger');
let isOver = false;
process.once('message', () => {
  isOver = true;
});
process.send?.('connected');
let longestMs = 0;
for (; !isOver && process.connected; await pause(PAUSE_MS)) {
  const askedMs = performance.now();
  await device.ping();
  longestMs = Math.max(longestMs, performance.now() - askedMs);
}
process.send?.(longestMs, () => process.exit());
