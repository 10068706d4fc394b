// Converts °C to °F, for the gateway of `tidegate init worker`. Run it with: npx tsx worker.mts
// If the variable OFFSET_FILE names a file, the number in it is added to each reading.
import { readFile } from 'node:fs/promises';
import { dial } from 'tidegate/nng';

/** Stands for anything that may be away for a while, such as a database. NaN if it is. */
async function readOffset(): Promise<number> {
  const file = process.env.OFFSET_FILE;
  return file === undefined ? 0 : Number.parseFloat(await readFile(file, 'utf8').catch(() => ''));
}

const socket = await dial('rep0', 'ipc:///tmp/tidegate-work.ipc');
await socket.serve(async (payload) => {
  const offset = await readOffset();
  // The job comes again after a pause.
  if (Number.isNaN(offset)) return '!later cannot read the offset';
  // Devices written in C may send a closing NUL.
  const fahrenheit = (Number(String(payload).replace(/\0+$/, '').trim() || Number.NaN) + offset) * 1.8 + 32;
  // A job that has failed becomes a dead letter.
  return Number.isFinite(fahrenheit) ? String(fahrenheit) : '!failed not a number';
});
