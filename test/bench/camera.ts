// The row of `make bench` for a camera behind an uplink: ten pictures of 300 KB a second, over TLS on both sides. It
// counts full collections, which the growth of the heap decides (gateway/tidy.ts). Linux only.
//   npx tsx test/bench/camera.ts [--node PROGRAM] [FOLDER ...]
// Each folder is a build; they run side by side. The effect is largest on Node.js 24.
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { userInfo } from 'node:os';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { encodePublish } from '../../src/core/mqtt/codec/publish.ts';
import { Authority, clientTls } from '../harness/certificates.ts';
import { tempFolder } from '../harness/folders.ts';
import { programPath } from '../harness/mosquitto.ts';
import { freePort } from '../harness/port.ts';
import { Device } from './device.ts';
import { Server } from './server.ts';

const PICTURE = Buffer.alloc(300 * 1024, 'picture');
const PERIOD_MS = 100;
const WARM_SECONDS = 15;
const SECONDS = 30;

async function measure(build: string, node: string): Promise<string> {
  const [folder, port, authority] = [tempFolder(), await freePort(), new Authority()];
  const { cert, key } = authority.issue({ name: 'box', alt: ['IP:127.0.0.1'] });
  const hub = await Server.mosquitto(
    programPath('mosquitto') ?? 'mosquitto',
    `user ${userInfo().username}\nlistener {tls} 127.0.0.1\ncertfile ${cert}\nkeyfile ${key}`,
  );
  writeFileSync(
    `${folder}/camera.conf`,
    `listeners.ssl { bind = "127.0.0.1:${port}", certfile = "${cert}", keyfile = "${key}" }
     persistence.path = "${folder}/camera.db"
     bridges.mqtt.central { server = "tls+mqtt-tcp://127.0.0.1:${hub.tlsPort}", proto_ver = 5
       ssl.cacertfile = "${authority.ca}", forwards = [{ local_topic = camera, qos = 1 }] }`,
  );
  const start = [node, '--trace-gc', `${build}/dist/main.js`, 'start', '-c', `${folder}/camera.conf`];
  // Without stdbuf, V8's trace would reach the file only in blocks.
  const gateway = Server.program('tidegate', port, [
    'sh',
    '-c',
    'exec stdbuf -oL "$@" > "$0"',
    `${folder}/log`,
    ...start,
  ]);
  const collections = (): number => readFileSync(`${folder}/log`, 'utf8').match(/Mark-Compact/g)?.length ?? 0;
  try {
    await hub.start();
    await gateway.start();
    const camera = await Device.connect(
      { kind: 'tls', host: '127.0.0.1', port, tls: clientTls(authority.ca) },
      'camera',
    );
    let [sent, acknowledged] = [0, 0];
    camera.onPacket = () => acknowledged++;
    const beganMs = performance.now();
    const sendUntil = async (seconds: number): Promise<void> => {
      while (sent * PERIOD_MS < seconds * 1000) {
        const message = { topic: 'camera', payload: PICTURE, qos: 1, retain: false, dup: false } as const;
        camera.wire.write(encodePublish(4, { ...message, packetId: ++sent, properties: null }));
        await pause(Math.max(0, beganMs + sent * PERIOD_MS - performance.now()));
      }
    };
    await sendUntil(WARM_SECONDS);
    const before = { collections: collections(), seconds: gateway.cpuSeconds(), acknowledged };
    await sendUntil(WARM_SECONDS + SECONDS);
    const share = (100 * (gateway.cpuSeconds() - before.seconds)) / SECONDS;
    const cells = [collections() - before.collections, `${share.toFixed(1)} %`, gateway.rssMb('VmHWM').toFixed(0)];
    camera.wire.close();
    return `| ${path.basename(build)} | ${acknowledged - before.acknowledged} | ${cells.join(' | ')} |`;
  } finally {
    await gateway.stop();
    await hub.stop();
    authority.remove();
    rmSync(folder, { recursive: true });
  }
}

export async function cameraLines(builds: readonly string[], node = process.execPath): Promise<string[]> {
  return [
    `| camera behind an uplink, build | pictures in ${SECONDS} s | full collections | of a core | peak MB |`,
    '|---|--:|--:|--:|--:|',
    ...(await Promise.all(builds.map((build) => measure(path.resolve(build), node)))),
  ];
}

if (process.argv[1] === import.meta.filename) {
  const { values, positionals } = parseArgs({ allowPositionals: true, options: { node: { type: 'string' } } });
  const builds = positionals.length > 0 ? positionals : [path.join(import.meta.dirname, '../..')];
  console.log((await cameraLines(builds, values.node)).join('\n'));
}
