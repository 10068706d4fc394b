// Plays one case with a real gateway and a real peer, and judges what the peer's program got.
import { execFileSync } from 'node:child_process';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { MqttClient } from 'mqtt';
import { type Built, built } from '../../harness/built-once.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import type { Broken, PlaceCase } from './cases.ts';
import { FAR, Hosts, NEAR } from './hosts.ts';

const HERE = import.meta.dirname;
const PROTOCOLS = { pub: 'sub0', push: 'pull0', pair: 'pair0', work: 'rep0', pull: 'push0' };
/** The promise of progress. */
const PROGRESS_MS = 60_000;
const STALL_MS = 36_000;

export interface PlaceOutcome {
  readonly broken: Broken[];
  readonly detail: string;
  readonly log: string;
}

export function compileTools(): Promise<Built> {
  return built(path.join(HERE, '../../..'), async (folder) => {
    execFileSync('gcc', ['-o', `${folder}/process`, `${HERE}/process.c`, '-lnng']);
    execFileSync('gcc', ['-shared', '-fPIC', '-o', `${folder}/no-sock-diag.so`, `${HERE}/no-sock-diag.c`]);
  });
}

function urlOf({ place, dials }: PlaceCase, folder: string): string {
  if (place === 'ipc' || place === 'container') return `ipc://${folder}/p.ipc`;
  return `tcp://${place === 'loopback' ? '127.0.0.1' : dials === 'peer' ? NEAR : FAR}:7081`;
}

/** Another `reconnectSeconds` replaces the socket of the bridge. */
function confOf(one: PlaceCase, reconnectSeconds: number): string {
  const type = one.kind === 'work' ? 'req' : one.kind;
  const out = 'spool = 32MB, overflow = block, forwards = [{ local_topic = reading, qos = 1, frame = payload }]';
  const back = 'subscription = [{ local_topic = result, qos = 1, frame = payload }]';
  const work = 'order = topic, work = [{ local_topic = reading, frame = payload }]';
  const rules = { pub: out, push: out, pair: `${out}, ${back}`, pull: back, req: work, mqtt: null }[type];
  const bridge = `bridges.nng.${type}.p { enable = true, ${type}_url = "${urlOf(one, '{dir}')}"
    mode = ${one.dials === 'peer' ? 'listen' : 'dial'}, reconnect_max = ${reconnectSeconds}s, ${rules} }`;
  return `listeners.tcp.own.bind = "127.0.0.1:1883", listeners.tcp.line.bind = "${NEAR}:1883"
    listeners.unix.path = "{dir}/m.sock", auth.allow_anonymous = true
    persistence.path = "{dir}/t.db", log.level = info, ${rules === null ? '' : bridge}`;
}

function commandOf(one: PlaceCase, folder: string, tools: string): string[] {
  const { kind, place, manner } = one;
  if (kind === 'mqtt') {
    const where = { loopback: ['-h', '127.0.0.1'], machine: ['-h', NEAR] }[place as string];
    const session = one.isClean ? [] : ['-c', '-i', 'process'];
    return ['mosquitto_sub', ...(where ?? ['--unix', `${folder}/m.sock`]), ...session, '-q', '1', '-t', 'reading'];
  }
  const workMs = one.workMs ?? (kind === 'pull' || manner === 'behind' || manner === 'answering' ? 30 : 0);
  const answers = Number(kind === 'work' || manner === 'answering');
  const mode = one.dials === 'peer' ? 'dial' : 'listen';
  return [`${tools}/process`, PROTOCOLS[kind], mode, urlOf(one, folder), String(workMs), String(answers)];
}

export async function playPlace(one: PlaceCase, program: Program, tools: string): Promise<PlaceOutcome> {
  const hosts = new Hosts();
  await hosts.open();
  const gateway = new KillGateway(program, confOf(one, 1), {
    launcher: hosts.near,
    nodeArgs: one.lacks === 'koffi' ? ['--require', `${HERE}/no-koffi.cjs`] : [],
    env: one.lacks === 'sock_diag' ? { LD_PRELOAD: `${tools}/no-sock-diag.so` } : {},
  });
  const options = { clientId: 'device', clean: false, reconnectPeriod: 200, keepalive: 0 };
  const device = new MqttClient(() => connect(`${gateway.folder}/m.sock`), options).on('error', () => {});
  try {
    await gateway.start();
    return await story(one, hosts, gateway, device, commandOf(one, gateway.folder, tools));
  } finally {
    device.end(true);
    await gateway.remove();
    hosts.close();
  }
}

/** The kernel goes on sending such output, and chance decides whether it arrives behind newer frames. */
function hasOrphanedOutput({ near: [launcher, ...args] }: Hosts): boolean {
  return execFileSync(launcher, [...args, 'ss', '-Htn', 'state', 'fin-wait-1', 'dst', FAR]).length > 0;
}

async function story(
  one: PlaceCase,
  hosts: Hosts,
  gateway: KillGateway,
  device: MqttClient,
  command: string[],
): Promise<PlaceOutcome> {
  const { kind, place, manner, event, count = 100, bytes = 20, idleMs, outageMs = 3000 } = one;
  const got: number[] = [];
  let [sent, heardMs, log] = [0, 0, ''];
  const hear = (text: unknown): void => {
    heardMs = performance.now();
    // mosquitto_sub gets the retained first reading at every connection.
    if (Number(String(text)) > 0 || got.length === 0) got.push(Number(String(text)));
  };
  const until = async (isMet: () => boolean): Promise<boolean> => {
    for (heardMs = performance.now(); !isMet() && performance.now() < heardMs + PROGRESS_MS; ) await sleep(100);
    return isMet();
  };
  const publish = (length: number, retain = false): Promise<unknown> =>
    Promise.all(
      Array.from({ length }, () => device.publishAsync('reading', String(sent++).padEnd(bytes), { qos: 1, retain })),
    );

  const answers = new Set<string>();
  device.on('message', (_, payload) => (kind === 'pull' ? hear(payload) : answers.add(String(payload))));
  await device.subscribeAsync('result', { qos: 1 });
  await publish(1, true);
  const peer = hosts.run([...(place === 'container' || place === 'machine' ? hosts.far : hosts.near), ...command]);
  createInterface(peer.stdout).on('line', hear);
  if (!(await until(() => got.length > 0))) throw new Error(`the peer never came\n${gateway.log}`);
  await sleep(idleMs ?? 1000);

  const isBusy = kind === 'mqtt' && manner === 'behind';
  if (manner === 'hung' || isBusy) peer.kill('SIGSTOP');
  if (event.startsWith('outage')) await hosts.unplug();
  if (idleMs === undefined) await publish(count);
  await sleep(event === 'wait' ? STALL_MS : event.startsWith('outage') ? outageMs : 300);
  if (isBusy) setTimeout(() => peer.kill('SIGCONT'), 1500);
  if (event === 'wait') {
    const isReported = (): boolean => gateway.log.includes('GW-STALLED');
    const isRight = manner === 'hung' ? await until(isReported) : !isReported();
    return { broken: isRight ? [] : ['report'], detail: isReported() ? 'stalled' : 'healthy', log: gateway.log };
  }
  if (event.endsWith('reload')) await gateway.reload(confOf(one, 2));
  else if (event !== 'outage') {
    await (event.endsWith('kill') ? gateway.kill() : gateway.stop());
    log = gateway.log;
    await gateway.start();
  }
  const dialsAgain =
    event.startsWith('outage and') && one.dials === 'gateway' && ['pub', 'push', 'work'].includes(kind);
  const leavesOutput = dialsAgain && hasOrphanedOutput(hosts);
  await hosts.plugIn();
  if (!one.isClean) await publish(10);
  if (manner === 'hung') await sleep(1000).then(() => peer.kill('SIGCONT'));

  // Nothing acknowledges the frames of a pull bridge, so a restart may lose some.
  const last = kind === 'pull' ? Math.max(...got) + 100 : sent - 1;
  const hasMoved = await until(() => got.some((number) => number >= last));
  if (kind !== 'pull') await until(() => performance.now() > heardMs + 2000);
  const firsts = [...new Set(got)];
  const verdicts: Record<string, boolean> = {
    progress: hasMoved,
    loss: (kind === 'pull' && event !== 'outage') || firsts.length === Math.max(last, ...got) + 1,
    answers: !one.keepsAnswers || (await until(() => answers.size === sent)),
    order: firsts.every((number, i) => i === 0 || number > firsts[i - 1]),
    'last value': kind === 'pull' || (got.at(-1) === last && !leavesOutput),
  };
  return {
    broken: Object.keys(verdicts).filter((name) => !verdicts[name]) as Broken[],
    detail: `${firsts.length} of ${Math.max(last, ...got) + 1}, ${got.length - firsts.length} repeats${answers.size > 0 ? `, ${answers.size} answers` : ''}`,
    log: log + gateway.log,
  };
}
