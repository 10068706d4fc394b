// Converts °C to °F, for the gateway of `tidegate init worker`. Run it with: npx tsx worker.mts
import { dial } from 'tidegate/nng';

const socket = await dial('rep0', 'ipc:///tmp/tidegate-work.ipc');
await socket.serve((payload) => {
  // Devices written in C may send a closing NUL.
  const fahrenheit = Number(String(payload).replace(/\0+$/, '').trim() || Number.NaN) * 1.8 + 32;
  // Answer bad data too, or it comes again. An empty answer publishes nothing.
  return Number.isFinite(fahrenheit) ? String(fahrenheit) : '';
});
