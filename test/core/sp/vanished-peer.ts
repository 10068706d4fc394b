// Run by vanished-peer.test.ts in a network namespace of its own. A pair's peer in a second namespace loses its address
// without closing and dials from a new one. Prints why the first connection ended, what the second got, and when.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { SP_DEFAULTS, sendText, testDriver, Watch } from '../../harness/sp-sockets.ts';

const URL = 'tcp://10.9.0.1:7081';
const socket = testDriver().open('pair0', SP_DEFAULTS);
const watch = new Watch(socket);
const alive = setInterval(() => {}, 1000);

if (process.argv[2] === 'peer') {
  socket.dial(URL);
  await watch.until(() => watch.bodies.length > 0);
  console.log(watch.bodies[0]);
} else {
  const holder = spawn('unshare', ['-n', 'sh', '-c', 'echo; read end']);
  await once(holder.stdout, 'data');
  const there = ['nsenter', `--net=/proc/${holder.pid}/ns/net`];
  const run = (...words: string[]) => execFileSync(words[0], words.slice(1));
  const ip = (line: string, where: string[] = []) => run(...where, 'ip', ...line.split(' '));
  const peer = () => spawn(there[0], [there[1], process.execPath, ...process.execArgv, process.argv[1], 'peer']);
  ip(`link add near type veth peer name far netns ${holder.pid}`);
  for (const line of ['address add 10.9.0.1/24 dev near', 'link set near up']) ip(line);
  for (const line of ['address add 10.9.0.2/24 dev far', 'link set far up']) ip(line, there);
  socket.listen(URL);
  const first = peer();
  await watch.until(() => watch.count('pipe-up') === 1);
  for (const line of ['address flush dev far', 'address add 10.9.0.3/24 dev far']) ip(line, there);
  // With data in flight the system sends no keep-alive probes.
  if (process.argv[2] === 'busy') sendText(socket, 'into the void');
  const vanishedMs = performance.now();
  const second = peer();
  await watch.until(() => watch.count('pipe-up') === 2);
  sendText(socket, 'welcome back');
  const [got] = await once(second.stdout, 'data');
  const down = watch.events.find((event) => event.kind === 'pipe-down');
  const reason = down?.kind === 'pipe-down' && down.reason;
  console.log(JSON.stringify({ reason, got: String(got).trim(), tookMs: performance.now() - vanishedMs }));
  for (const child of [first, second, holder]) child.kill('SIGKILL');
  clearInterval(alive);
  await socket.stop(0);
}
