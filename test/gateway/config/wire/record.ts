// Records what the peers of a NanoMQ see in each scene, for wire.test.ts. Usage: tsx record.ts PROGRAM [PATTERN]
// NanoMQ has listeners that no key turns off, so run it in a network namespace with only loopback.
// With --print, shows where a program differs from the record instead; PROGRAM may be a Tidegate's dist/main.js.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual, parseArgs } from 'node:util';
import { FACTS_FILE, type Sights, TAKES } from './scenes.ts';
import { issueCertificates, Stage } from './stage.ts';

const { values, positionals } = parseArgs({ allowPositionals: true, options: { print: { type: 'boolean' } } });
const [program, only = ''] = positionals;
const PACE = { patienceMs: 15_000, settleMs: 1000 };
const AT_ONCE = 6;
const facts: Record<string, Sights> = existsSync(FACTS_FILE) ? JSON.parse(readFileSync(FACTS_FILE, 'utf8')) : {};
const certificates = issueCertificates();

/** Without connecting, since NanoMQ may abort if a connection closes while it starts. */
function listens(port: number): boolean {
  const hex = port.toString(16).toUpperCase().padStart(4, '0');
  return readFileSync('/proc/net/tcp', 'utf8').includes(`:${hex} 00000000:0000 0A`);
}

async function play({ scene, value }: (typeof TAKES)[number]): Promise<Sights> {
  const stage = new Stage(certificates.files, PACE);
  await stage.open(scene.conf(value));
  const env = {
    PATH: process.env.PATH,
    NANOMQ_PID_FILE: path.join(stage.folder, 'pid'),
    XDG_RUNTIME_DIR: stage.folder,
  };
  const broker = spawn(program, ['start', '--conf', stage.file], { cwd: stage.folder, env });
  let log = '';
  for (const stream of [broker.stdout, broker.stderr]) stream.on('data', (text) => (log += text));
  const ended = once(broker, 'exit');
  const runs = (): boolean => broker.exitCode === null && broker.signalCode === null;
  try {
    while (runs() && !listens(Number(stage.places.main))) await pause(300);
    await pause(2 * PACE.settleMs);
    return runs() ? JSON.parse(JSON.stringify(await scene.look(stage, value))) : { starts: false };
  } catch (error) {
    return { fails: String(error) };
  } finally {
    if (!runs()) console.log(`${scene.keys[0]}: ${value}: ended by ${broker.signalCode}: ${log.slice(-500)}`);
    broker.kill('SIGKILL');
    await ended;
    stage.close();
  }
}

const takes = TAKES.filter(({ name }) => new RegExp(only).test(name)).values();
async function work(): Promise<void> {
  for (const take of takes) {
    const [sights, known] = [await play(take), facts[take.name] ?? {}];
    if (!values.print) facts[take.name] = sights;
    for (const aspect of values.print ? Object.keys({ ...known, ...sights }) : [])
      if (!isDeepStrictEqual(sights[aspect], known[aspect]))
        console.log(`${take.name}: ${aspect}: ${JSON.stringify(sights[aspect])}, not ${JSON.stringify(known[aspect])}`);
  }
}
await Promise.all(Array.from({ length: AT_ONCE }, work));
certificates.remove();
const rows = TAKES.flatMap(({ name }) =>
  facts[name] ? `${JSON.stringify(name)}: ${JSON.stringify(facts[name])}` : [],
);
if (!values.print) writeFileSync(FACTS_FILE, `{\n${rows.join(',\n')}\n}\n`);
