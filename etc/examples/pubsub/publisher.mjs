// Publishes a counter on result/count twice a second.
// Needs: echo allow-scripts=nanomsg >>.npmrc; npm install nanomsg
import nanomsg from 'nanomsg';

const socket = nanomsg.socket('pub');
socket.connect('ipc:///tmp/tidegate-in.ipc');
let count = 0;
// A pub socket discards what you send before it has connected.
setInterval(() => socket.send(`result/count#${++count}`), 500);
