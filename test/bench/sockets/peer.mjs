// One side of a load of run.ts: peer.mjs LIBRARY ROLE URL BYTES SECONDS DRIVER_FILE
const [library, role, url, bytes, seconds, driverFile] = process.argv.slice(2);
const frame = Buffer.alloc(Number(bytes), 'x');
const NONE = new Uint8Array(0);
const listens = role === 'rep' || role === 'pull';
let count = 0;

/** Prints the rate, after a warm-up of the same length. */
function counted() {
  if (count++ > 0) return;
  setTimeout(() => {
    const [before, beganMs] = [count, performance.now()];
    setTimeout(() => console.log(((count - before) * 1000) / (performance.now() - beganMs)), seconds * 1000);
  }, seconds * 1000);
}

if (library === 'tidegate/nng') {
  const { dial, listen } = await import('tidegate/nng');
  const socket = await (listens ? listen : dial)(`${role}0`, url);
  if (role === 'rep') await socket.serve((job) => job);
  if (role === 'pull') for await (const _ of socket) counted();
  while (role === 'push') await socket.send(frame);
  for (; role === 'req'; counted()) await socket.request(frame);
} else if (library === 'raw driver') {
  const { testDriver, SP_DEFAULTS } = await import(driverFile);
  const socket = testDriver().open(`${role}0`, { ...SP_DEFAULTS, overflow: 'block', resendMs: 0 });
  const flood = () => {
    while (socket.send(NONE, frame, 0, frame.length));
  };
  const ask = () => socket.request(frame, 0, { reply: counted, ended: ask });
  socket.onRequest((data, start, end, answer) => answer(data.subarray(start, end)));
  socket.onMessage(counted);
  socket[listens ? 'listen' : 'dial'](url);
  if (role === 'req') ask();
  if (role === 'push') {
    socket.onRoom(flood);
    flood();
  }
} else if (library === 'nanomsg') {
  const socket = (await import('nanomsg')).default.socket(role, { rcvmaxsize: -1 });
  // The package has no back-pressure, so its queue is refilled once in each round of the event loop.
  const flood = () => {
    while (socket.queue.length < 256) socket.send(frame);
    setImmediate(flood);
  };
  socket[listens ? 'bind' : 'connect'](url);
  socket.on('data', (data) => {
    if (role !== 'rep') counted();
    if (role !== 'pull') socket.send(data);
  });
  if (role === 'req') socket.send(frame);
  if (role === 'push') flood();
} else setInterval(() => {}, 60_000);
