// Three sites, each in a network namespace behind a masquerading router, and a desk beside their broker. Throws if they
// do not behave; prints as JSON how long `ctl --site status` took behind a backlog, and how much was still queued.
// Usage: unshare -rnm node --import tsx nat.ts mosquitto|gateway [payload bytes] [rate of the slow line] [bridge keys]
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync, hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { SiteRow } from '../../../src/features/sites/report.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { fakeIo } from '../../harness/io.ts';
import { until } from '../../harness/wait.ts';

const [broker, payloadBytes = '200', rate = '64kbit', more = ''] = process.argv.slice(2);
const TIDEGATE = [process.execPath, path.join(import.meta.dirname, '../../../dist/main.js')];
const NAMES = ['a', 'b', 'c'];
const BACKLOG = 100_000;
const SITE = `site { name = \${SITE}, bridge = up, operators.anna { public_key = "/run/anna.pub", role = admin } }
persistence.path = "data/site.db"
bridges.mqtt.up {
  server = "mqtt-tcp://10.9.0.1:1883", clientid = \${SITE}, proto_ver = ${broker === 'gateway' ? 5 : 4}
  forwards = [{ local_topic = "s/#", remote_topic = "plants/"\${SITE}"/#", qos = 1 }]
  subscription = [{ remote_topic = "set/"\${SITE}, local_topic = "s/set", qos = 1 }]
  ${more}
}`;

interface Started {
  readonly child: ChildProcess;
  output: string;
}
const started: Started[] = [];

function sh(script: string): void {
  execFileSync('sh', ['-ec', script]);
}

function start([program, ...words]: readonly string[], site = ''): Started {
  const child = spawn(program, words, { cwd: `/run/${site}`, env: { ...process.env, SITE: site } });
  const one = { child, output: '' };
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk) => {
      one.output += chunk;
    });
  started.push(one);
  return one;
}

async function desk(words: string, input = ''): Promise<string> {
  const io = fakeIo(input);
  return `${await runCli(words.split(' '), io)} ${io.stdout.text()}${io.stderr.text()}`;
}

function untilStates(states: string): Promise<boolean> {
  return until(async () => {
    const rows: SiteRow[] = JSON.parse((await desk('sites --json')).slice(2));
    return rows
      .map(({ name, state }) => `${name} ${state}`)
      .join(', ')
      .startsWith(states);
  }, states);
}

/** The broker has no route to the sites, so only the masquerade lets them talk. */
function buildNetwork(): void {
  assert.equal(
    JSON.parse(execFileSync('ip', ['-j', 'address', 'show', 'up'], { encoding: 'utf8' })).filter(
      (one: object) => 'ifname' in one,
    ).length,
    0,
    'run this with unshare -rnm',
  );
  sh(`mount -t tmpfs none /run; ip link set lo up; ip netns add router
    ip link add name centre type veth peer name wan netns router
    ip address add 10.9.0.1/24 dev centre; ip link set centre up
    ip -n router address add 10.9.0.2/24 dev wan; ip -n router link set wan up
    ip netns exec router sh -c 'echo 1 > /proc/sys/net/ipv4/ip_forward'
    ip netns exec router nft 'add table nat; add chain nat out { type nat hook postrouting priority 100; }'
    ip netns exec router nft 'add rule nat out oifname wan masquerade'`);
  for (const [i, name] of NAMES.entries())
    sh(`ip netns add ${name}; ip -n router link add name lan${i} type veth peer name eth netns ${name}
      ip -n router address add 192.168.${i}.1/24 dev lan${i}; ip -n router link set lan${i} up
      ip -n ${name} address add 192.168.${i}.2/24 dev eth; ip -n ${name} link set eth up; ip -n ${name} link set lo up
      ip -n ${name} route add default via 192.168.${i}.1`);
}

async function startAll(): Promise<Started[]> {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  writeFileSync('/run/anna.pub', publicKey.export({ type: 'spki', format: 'pem' }));
  writeFileSync('/run/anna.key', privateKey.export({ type: 'pkcs8', format: 'pem' }));
  writeFileSync('/run/mosquitto', 'user root\nlistener 1883\nallow_anonymous true\n');
  writeFileSync('/run/gateway', 'listeners.tcp.bind = "0.0.0.0:1883", auth.allow_anonymous = true');
  const centre = start([...(broker === 'gateway' ? [...TIDEGATE, 'start'] : [broker]), '-c', broker]);
  await until(() => /GW-READY| running/.test(centre.output), 'the broker runs');
  for (const name of NAMES) {
    mkdirSync(`/run/${name}/data`, { recursive: true });
    writeFileSync(`/run/${name}/tidegate.conf`, SITE);
  }
  sh('mount --bind /run/b /run/b; mount -t tmpfs -o size=64m none /run/b/data');
  return NAMES.map((name) => start(['nsenter', `--net=/run/netns/${name}`, ...TIDEGATE, 'start'], name));
}

async function breakUplink(sites: readonly Started[]): Promise<void> {
  const words = 'sites rollout --set bridges.mqtt.up.server=mqtt-tcp://10.9.0.1:1 --settle 1s --confirm-within 4s';
  const counts = (id: string): number[] => sites.map(({ output }) => output.split(id).length - 1);
  assert.match(await desk(words), /^1 .*a: failed: it stopped answering; it runs its previous configuration again/s);
  await untilStates('a ok, b ok, c ok');
  const killed = start([...TIDEGATE, ...words.split(' ')]);
  await until(() => counts('GW-UNCONFIRMED')[0] === 2, 'the second change');
  killed.child.kill('SIGKILL');
  await until(() => counts('GW-REVERTED')[0] === 2, 'the second return');
  await untilStates('a ok, b ok, c ok');
  assert.deepEqual(
    [counts('CFG-KEPT'), counts('GW-CONFIRMED')],
    [
      [0, 0, 0],
      [0, 0, 0],
    ],
  );
}

/** The site is also sent more messages than it may leave unacknowledged, none of which it can store. */
async function fillDisk(): Promise<void> {
  spawnSync('dd', ['if=/dev/zero', 'of=/run/b/data/filler', 'bs=1M']);
  sh(
    'mount -o remount,bind,ro /run/b; ip netns exec router tc qdisc add dev wan root tbf rate 1mbit burst 4k latency 300ms',
  );
  await desk('pub -h 10.9.0.1 -t set/b -q 1 -l', `${'x'.repeat(2000)}\n`.repeat(1500));
  await untilStates('b degraded');
  assert.match(await desk('ctl --site b status'), /^0 .*degraded +store/s);
  assert.match(await desk('sites rollout --set log.level=info'), /^1 .*b: failed.*cannot be kept.*2 pending/s);
}

/** The bridge reconnects with the whole backlog waiting, as it does after an outage. */
async function answerBehindBacklog(): Promise<object> {
  sh(`ip netns exec router tc qdisc replace dev wan root tbf rate ${rate} burst 4k latency 300ms`);
  const device = start(['nsenter', '--net=/run/netns/c', ...TIDEGATE, ...'pub -h 127.0.0.1 -t s/x -q 1 -l'.split(' ')]);
  const reading = (i: number): string => hash('md5', String(i)).padEnd(Number(payloadBytes), 'x');
  device.child.stdin?.end(Array.from({ length: BACKLOG }, (_, i) => `${reading(i)}\n`).join(''));
  assert.deepEqual(await once(device.child, 'exit'), [0, null]);
  const tookMs: number[] = [];
  for (let round = 0; round < 6; round++) {
    if (round === 2) assert.match(await desk('ctl --site c set bridges.mqtt.up.keepalive=61s'), /^0 /);
    const startMs = performance.now();
    assert.match(await desk('ctl --site c status'), /^0 gateway +site c/);
    tookMs.push(Math.round(performance.now() - startMs));
  }
  return { tookMs, queued: JSON.parse((await desk('ctl --site c queue --json')).slice(2))[0].messages };
}

Object.assign(process.env, {
  PATH: `${process.env.PATH}:/usr/sbin`,
  TIDEGATE_BROKER: 'mqtt://10.9.0.1',
  TIDEGATE_SIGNING_KEY: '/run/anna.key',
});
try {
  buildNetwork();
  const sites = await startAll();
  await untilStates('a ok, b ok, c ok');
  await breakUplink(sites);
  await fillDisk();
  sites[1].child.kill('SIGKILL');
  await untilStates('b offline');
  console.log(JSON.stringify(await answerBehindBacklog()));
} catch (error) {
  for (const { output } of started) console.error(output.slice(-1500));
  throw error;
} finally {
  for (const { child } of started) child.kill('SIGKILL');
}
