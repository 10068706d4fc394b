// Converts °C to °F, for the gateway of `tidegate init worker`. Run it with: npx tsx worker.mts
import { dial } from 'tidegate/nng';

const socket = await dial('rep0', 'ipc:///tmp/tidegate-work.ipc');
await socket.serve((payload) => {
  const celsius = Number.parseFloat(String(payload));
  // An empty answer publishes nothing.
  return Number.isNaN(celsius) ? '' : String(celsius * 1.8 + 32);
});
