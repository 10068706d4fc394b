// Run by power-cut.test.ts in a network namespace of its own. A gateway spools readings for a peer in a second
// namespace, which goes away without a word and comes back. Prints the readings that the peer got.
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { TRIAL_MS } from '../../../src/core/sp/receipts.ts';
import { clientTls, type KeyPair } from '../../harness/certificates.ts';
import { KillGateway } from '../../harness/kill-gateway.ts';
import { SP_DEFAULTS, testDriver } from '../../harness/sp-sockets.ts';
import { until } from '../../harness/wait.ts';

export interface Outage {
  readonly type: 'push' | 'pub' | 'pair';
  /** The gateway has the addresses that end in 1, and dials any other. */
  readonly url: string;
  /** `cable`: the peer keeps running. `address`: it comes back with a new one. Otherwise it only loses power. */
  readonly loses?: 'cable' | 'address';
  /** The peer only stops reading, until the buffers of both kernels are full. */
  readonly pauses?: true;
  readonly during?: 'stop' | 'kill' | 'reload' | 'stall' | 'silence';
}

const { type, url, loses, pauses, during, main, key, cert }: Outage & KeyPair & { main: string } = JSON.parse(
  process.argv[2],
);
const listens = /1]?:7081/.test(url);
const alive = setInterval(() => {}, 1000);
const children: ChildProcess[] = [];
const got: number[] = [];

function ip(machine: { pid?: number }, ...lines: string[]): void {
  execFileSync('nsenter', [`--net=/proc/${machine.pid}/ns/net`, 'ip', '-batch', '-'], { input: lines.join('\n') });
}

function plugIn(machine: { pid?: number }, device: string, host: number): void {
  const addresses = [`10.9.0.${host}/24`, `fd09::${host}/64 nodad`];
  ip(machine, ...addresses.map((address) => `address replace ${address} dev ${device}`), `link set ${device} up`);
}

/** Starts the peer in a new namespace, which takes the far end of the line from `previous`. */
async function boot(previous: { pid?: number }, host: number): Promise<ChildProcess> {
  const child = spawn('unshare', ['-n', ...process.argv, 'peer'], { stdio: ['pipe', 'pipe', 'inherit'] });
  children.push(child);
  const lines = createInterface(child.stdout);
  await once(lines, 'line');
  lines.on('line', (line) => got.push(Number(line)));
  ip(previous, `link set far netns ${child.pid}`);
  plugIn(child, 'far', host);
  child.stdin.write('\n');
  return child;
}

async function runPeer(): Promise<void> {
  console.log('booted');
  await once(process.stdin, 'data');
  const protocol = ({ push: 'pull0', pub: 'sub0', pair: 'pair0' } as const)[type];
  const socket = testDriver().open(protocol, { ...SP_DEFAULTS, tlsClient: clientTls(null, { verify: false }) });
  socket.subscribe(Buffer.alloc(0));
  socket.onMessage((bytes, start, end) => console.log(Buffer.from(bytes).toString('latin1', start, end)));
  socket[listens ? 'dial' : 'listen'](url);
}

function conf(more = ''): string {
  return `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db", log.level = info
    bridges.nng.${type}.far {
      enable = true, ${type}_url = "${url}", mode = ${listens ? 'listen' : 'dial'}, spool = 1MB
      forwards = [{ local_topic = reading, qos = 1, frame = payload }]
      ${/^(tls|wss)/.test(url) ? `tls { keyfile = "${key}", certfile = "${cert}" }` : ''}
      ${more}
    }`;
}

async function runOutage(gateway: KillGateway): Promise<void> {
  const reach = (isMet: () => boolean): Promise<boolean> =>
    until(isMet, () => `${isMet}; got ${got}\n${gateway.log}`, { patienceMs: 60_000 });
  let count = 0;
  const publish = async (total: number): Promise<void> => {
    const device = await connectAsync(`mqtt://127.0.0.1:${gateway.port}`);
    const next = () => device.publishAsync('reading', String(count++).padStart(pauses ? 2000 : 3), { qos: 1 });
    while (count < total) await Promise.all(Array.from({ length: 10 }, next));
    await device.endAsync();
  };
  ip(process, 'link set lo up', 'link add near type veth peer name far');
  plugIn(process, 'near', 1);
  const first = await boot(process, 2);
  await gateway.start();
  await publish(30);
  await reach(() => got.includes(29));
  await sleep(2 * TRIAL_MS);

  if (pauses) first.kill('SIGSTOP');
  else ip(first, 'address flush dev far');
  if (during !== 'silence') await publish(380);
  await sleep(2000);
  if (during === 'stall') await reach(() => gateway.log.includes('GW-STALLED'));
  if (during === 'reload') await gateway.reload(conf('recv_max_size = 1MB'));
  if (during === 'stop' || during === 'kill') await gateway[during]().then(() => gateway.start());

  if (pauses) first.kill('SIGCONT');
  else if (loses === 'cable') plugIn(first, 'far', 2);
  else await boot(first, loses === 'address' ? 3 : 2);
  if (during === 'silence') await reach(() => gateway.log.includes('ECONNRESET'));
  await publish(410);
  await reach(() => got.includes(409));
  // A closed socket that still has output would deliver it late.
  await reach(() => execFileSync('ss', ['-Ht', 'state', 'fin-wait-1']).length === 0);
  await sleep(TRIAL_MS);
  console.log(JSON.stringify(got));
}

if (process.argv[3] === 'peer') await runPeer();
else {
  const gateway = new KillGateway({ main, remove: () => {} }, conf());
  await runOutage(gateway).finally(() => {
    for (const child of children) child.kill('SIGKILL');
    clearInterval(alive);
    return gateway.remove();
  });
}
