// A box with two lines to one broker, and its default route on lan0. Only the last address of each line gets answers.
// It has rp_filter = 1 and follows the advice of `doctor`. Prints how many bytes each line then carried for a bridge
// that is bound to cell0, and the number of findings before and after the advice.
// Usage: unshare -rnm node --import tsx two-lines.ts SERVER
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { connectAsync } from 'mqtt';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { checkInterfaces } from '../../../src/tools/cli/doctor/interfaces.ts';
import { testGateway } from '../../harness/gateway.ts';

const sh = (script: string): string => execFileSync('sh', ['-ec', script], { encoding: 'utf8' });
const sent = (line: string): number => JSON.parse(sh(`ip -j -s link show ${line}`))[0].stats64.tx.bytes;

sh(`mount -t tmpfs none /run; ip netns add far; ip link set lo up; ip -n far link set lo up
ip -n far address add 10.9.0.1/32 dev lo; ip -n far address add fd09::1/128 dev lo`);
for (const [i, line] of ['lan0', 'cell0'].entries())
  sh(`ip link add ${line} type veth peer name ${line} netns far
ip address add 169.254.${i}.2/16 dev ${line}; ip address add 172.16.${i}.2/24 dev ${line}
ip address add 10.${i}.0.2/24 dev ${line}; ip address add fd0${i}::2/64 dev ${line} nodad; ip link set ${line} up
ip -n far address add 10.${i}.0.1/24 dev ${line}; ip -n far address add fd0${i}::1/64 dev ${line} nodad
ip -n far link set ${line} up
ip route add default via 10.${i}.0.1 metric ${i + 1}00; ip -6 route add default via fd0${i}::1 metric ${i + 1}00`);
sh('for file in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 1 >$file; done');

const LISTENERS = 'listeners { tcp.bind = "*:1883", ws.bind = "*:8083/mqtt" }';
writeFileSync('/run/far.conf', `${LISTENERS}\nauth.allow_anonymous = true`);
const main = path.join(import.meta.dirname, '../../../dist/main.js');
const far = spawn('ip', ['netns', 'exec', 'far', process.execPath, main, 'start', '-c', '/run/far.conf']);
try {
  for (let log = ''; !log.includes('GW-READY'); ) log += await once(far.stdout, 'data');
  const reader = await connectAsync('mqtt://10.0.0.1');
  await reader.subscribeAsync('up');
  const conf = `listeners.tcp.bind = "127.0.0.1:0"
bridges.mqtt.up { server = "${process.argv[2]}", tcp.bind_interface = cell0, forwards = [{ local_topic = up }] }`;
  const examine = () => checkInterfaces(loadConfig({ text: { text: conf, dialect: 'hocon' } }).config);
  const before = await examine();
  for (const { advice = '' } of before) {
    const [, key, value] = /^sysctl -w (\S+)=(\d)/.exec(advice) ?? [];
    writeFileSync(`/proc/sys/${key}`, value);
  }
  const findings = [before.length, (await examine()).length];
  const box = await testGateway(conf);
  const device = await connectAsync(`mqtt://127.0.0.1:${box.port}`);
  const arrived = new Promise((resolve) => reader.once('message', resolve));
  await device.publishAsync('up', Buffer.alloc(100_000), { qos: 1 });
  await arrived;
  console.log(JSON.stringify({ lan0: sent('lan0'), cell0: sent('cell0'), findings }));
} finally {
  far.kill();
}
process.exit(0);
