// A second worker for the site, which converts °C to °F. See docs/features/services.md.
// It is JavaScript, because Node.js runs TypeScript by itself only from version 22.18 on.
import { dial } from 'tidegate/nng';

const socket = await dial('rep0', process.argv[2]);
await socket.serve((payload) => {
  const celsius = Number.parseFloat(String(payload));
  // Answer bad data too, or it comes again. An empty answer publishes nothing.
  return Number.isFinite(celsius) ? JSON.stringify({ celsius, fahrenheit: celsius * 1.8 + 32 }) : '';
});
