// Prints every message below sensor/.
// Configuration: pubsub/tidegate.conf
// Needs: echo allow-scripts=nanomsg >>.npmrc; npm install nanomsg
import nanomsg from 'nanomsg';

const socket = nanomsg.socket('sub', { chan: ['sensor/'], rcvmaxsize: -1 });
socket.on('data', (frame) => {
  const mark = frame.indexOf('#');
  console.log(`${frame.subarray(0, mark)} ${frame.subarray(mark + 1)}`);
});
socket.connect('ipc:///tmp/tidegate-out.ipc');
