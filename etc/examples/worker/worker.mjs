// Converts °C to °F, for the gateway of `tidegate init worker`.
// Needs: echo allow-scripts=nanomsg >>.npmrc; npm install nanomsg
import nanomsg from 'nanomsg';

const socket = nanomsg.socket('rep');
socket.on('data', (payload) => {
  const celsius = Number.parseFloat(payload.toString());
  // Reply to every request. An empty reply publishes nothing.
  socket.send(Buffer.from(Number.isNaN(celsius) ? '' : String(celsius * 1.8 + 32)));
});
socket.connect('ipc:///tmp/tidegate-work.ipc');
