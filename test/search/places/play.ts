// Plays one case with a real gateway and a real peer, and judges what the peer's program got.
import { type ChildProcess, execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { build } from 'esbuild';
import { MqttClient } from 'mqtt';
import { type Built, built } from '../../harness/built-once.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { compileWorker } from '../../harness/libnng.ts';
import { poll } from '../../harness/wait.ts';
import type { Broken, PlaceCase } from './cases.ts';
import { FAR, Hosts, NEAR } from './hosts.ts';

const HERE = import.meta.dirname;
export const PROTOCOLS = { pub: 'sub0', push: 'pull0', pair: 'pair0', work: 'rep0', pull: 'push0' };
/** The promise of progress. */
const PROGRESS_MS = 60_000;
const STALL_MS = 36_000;
/** From how long an outage has lasted the gateway may report it, as docs/operation/monitoring.md says. */
const REPORTED_MS: Readonly<Record<string, number>> = { silent: 15_000, stalled: 30_000, degraded: 30_000 };
/**
 * TCP retransmits after 51 s, and next after 102 s. So a machine that is away for longer than 51 s stays unheard for
 * the minute after which a peer that holds up others loses its backlog.
 */
const HEARD_IN_TIME_MS = 51_000;
const LOG_IDS = { silent: 'NNG-SILENT', warning: 'GW-NOTHING-TAKEN', stalled: 'GW-STALLED' };

export interface PlaceOutcome {
  readonly broken: Broken[];
  readonly detail: string;
  readonly log: string;
}

export function compileTools(): Promise<Built> {
  return built(path.join(HERE, '../../..'), async (folder) => {
    compileWorker(`${HERE}/process.c`, `${folder}/process`);
    execFileSync('gcc', ['-shared', '-fPIC', '-o', `${folder}/no-sock-diag.so`, `${HERE}/no-sock-diag.c`]);
    const files = { entryPoints: [`${HERE}/process.ts`], outfile: `${folder}/process.mjs` };
    await build({ ...files, bundle: true, packages: 'external', format: 'esm', platform: 'node' });
  });
}

function urlsOf(one: PlaceCase, folder: string): string[] {
  return [urlOf(one, folder), ...(one.peers === 'two peers' ? [`ipc://${folder}/second.ipc`] : [])];
}

/** Jobs of one topic never run at the same time, so a concurrent worker needs several. */
function topicCountOf({ kind, library }: PlaceCase): number {
  return kind === 'work' && library === 'tidegate/nng' ? 8 : 1;
}

function urlOf({ place, dials }: PlaceCase, folder: string): string {
  if (place === 'ipc' || place === 'container') return `ipc://${folder}/p.ipc`;
  return `tcp://${place === 'loopback' ? '127.0.0.1' : dials === 'peer' ? NEAR : FAR}:7081`;
}

/** Another `reconnectSeconds` replaces the socket of the bridge. */
function confOf(one: PlaceCase, reconnectSeconds: number): string {
  const type = one.kind === 'work' ? 'req' : one.kind;
  const out = `spool = ${one.drops === 'without spool' ? 0 : '32MB'}, overflow = ${one.drops ? 'drop_oldest' : 'block'}
    forwards = [{ local_topic = "reading/+", qos = 1, frame = payload }]`;
  const back = 'subscription = [{ local_topic = result, qos = 1, frame = payload }]';
  const work = 'order = topic, work = [{ local_topic = "reading/+", frame = payload }]';
  const rules = { pub: out, push: out, pair: `${out}, ${back}`, pull: back, req: work, mqtt: null }[type];
  const bridge = `bridges.nng.${type}.p { enable = true, ${type}_url = ${JSON.stringify(urlsOf(one, '{dir}'))}
    mode = ${one.dials === 'peer' ? 'listen' : 'dial'}, reconnect_max = ${reconnectSeconds}s, ${rules} }`;
  return `listeners.tcp.own.bind = "127.0.0.1:1883", listeners.tcp.line.bind = "${NEAR}:1883"
    listeners.unix.path = "{dir}/m.sock", auth.allow_anonymous = true, http_server.port = 8081
    persistence.path = "{dir}/t.db", log.level = info, ${rules === null ? '' : bridge}`;
}

function commandOf(one: PlaceCase, url: string, folder: string, tools: string): string[] {
  const { kind, place, manner } = one;
  if (kind === 'mqtt') {
    const where = { loopback: ['-h', '127.0.0.1'], machine: ['-h', NEAR] }[place as string];
    const session = one.isClean ? [] : ['-c', '-i', 'process'];
    return ['mosquitto_sub', ...(where ?? ['--unix', `${folder}/m.sock`]), ...session, '-q', '1', '-t', 'reading/+'];
  }
  const workMs = one.workMs ?? (kind === 'pull' || manner === 'behind' || manner === 'answering' ? 30 : 0);
  const answers = Number(kind === 'work' || manner === 'answering');
  const mode = one.dials === 'peer' ? 'dial' : 'listen';
  const program = one.library === 'libnng' ? [`${tools}/process`] : [process.execPath, `${tools}/process.mjs`];
  return [...program, PROTOCOLS[kind], mode, url, String(workMs), String(answers)];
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
  device.on('connect', () => device.stream.setMaxListeners(0));
  try {
    await gateway.start();
    const commands = urlsOf(one, gateway.folder).map((url, i) => [
      ...(i === 0 && ['container', 'machine'].includes(one.place) ? hosts.far : hosts.near),
      ...commandOf(i === 0 ? one : { ...one, manner: 'quick' }, url, gateway.folder, tools),
    ]);
    return await story(one, hosts, gateway, device, commands, program);
  } finally {
    device.end(true);
    await hosts.close();
    await gateway.remove();
  }
}

/** The kernel goes on sending such output, and chance decides whether it arrives behind newer frames. */
function hasOrphanedOutput({ near: [launcher, ...args] }: Hosts): boolean {
  return execFileSync(launcher, [...args, 'ss', '-Htn', 'state', 'fin-wait-1', 'dst', FAR]).length > 0;
}

/** What the log has said so far, and whether an updater would find the gateway degraded now. */
export async function reportsOf(hosts: Hosts, { log }: KillGateway, { main }: Program): Promise<string[]> {
  const words = 'ctl --url http://127.0.0.1:8081 wait --timeout 0 --for 0'.split(' ');
  const child = hosts.run([...hosts.near, process.execPath, main, ...words]);
  const [[code], complaint] = await Promise.all([once(child, 'exit'), text(child.stderr)]);
  const logged = Object.entries(LOG_IDS).flatMap(([name, id]) => (log.includes(id) ? name : []));
  return code === 0 ? logged : [...logged, complaint.includes('bridges.nng') ? 'degraded' : complaint];
}

export function isRising(numbers: readonly number[]): boolean {
  return [...new Set(numbers)].every((number, i, firsts) => i === 0 || number > firsts[i - 1]);
}

async function story(
  one: PlaceCase,
  hosts: Hosts,
  gateway: KillGateway,
  device: MqttClient,
  commands: string[][],
  program: Program,
): Promise<PlaceOutcome> {
  const { kind, manner, event, count = 100, bytes = 20, idleMs, outageMs = 3000 } = one;
  const topicCount = topicCountOf(one);
  const byPeer = commands.map((): number[] => []);
  let [sent, heardMs, log] = [0, 0, ''];
  const hear = (numbers: number[], text: unknown): void => {
    heardMs = performance.now();
    // mosquitto_sub gets the retained first reading at every connection.
    if (Number(String(text)) > 0 || numbers.length === 0) numbers.push(Number(String(text)));
  };
  const startPeer = (index: number): ChildProcess => {
    const child = hosts.run(commands[index]);
    createInterface(child.stdout).on('line', (line) => hear(byPeer[index], line));
    return child;
  };
  const happens = (isMet: () => boolean): Promise<boolean> =>
    poll(isMet, { patienceMs: PROGRESS_MS, progress: () => heardMs, everyMs: 100 });
  const publish = async (length: number, qos: 0 | 1 = 1, retain = false): Promise<void> => {
    const next = () =>
      device.publishAsync(`reading/${sent % topicCount}`, String(sent++).padEnd(bytes), { qos, retain });
    await Promise.all(Array.from({ length }, next));
    if (qos === 0) await device.publishAsync('all-read', '', { qos: 1 });
  };
  /** Publishes until every peer has got a new reading. */
  const reachAll = async (): Promise<boolean> => {
    const [first, endMs] = [sent, performance.now() + PROGRESS_MS];
    const isMet = (): boolean => byPeer.every((numbers) => numbers.some((number) => number >= first));
    while (!isMet() && performance.now() < endMs) await publish(1).then(() => sleep(500));
    return isMet();
  };

  const answers = new Set<string>();
  device.on('message', (_, payload) => (kind === 'pull' ? hear(byPeer[0], payload) : answers.add(String(payload))));
  await device.subscribeAsync('result', { qos: 1 });
  const [peer] = commands.map((_, i) => startPeer(i));
  if (kind !== 'mqtt') await happens(() => gateway.log.split('"up":true').length > commands.length);
  // A frame from the spool would make the gateway follow this connection's output before the outage.
  if (one.trickles) await sleep(1000);
  await publish(1, one.trickles ? 0 : 1, true);
  if (!(await happens(() => byPeer.flat().length > 0))) throw new Error(`the peer never came\n${gateway.log}`);
  await sleep(idleMs ?? 1000);

  const isBusy = kind === 'mqtt' && manner === 'behind';
  if (manner === 'hung' || isBusy) peer.kill('SIGSTOP');
  const unpluggedMs = performance.now();
  if (event.startsWith('outage')) await hosts.unplug(one.link);
  if (one.losesPower) await hosts.forgetOrphans().then(() => peer.kill('SIGKILL'));
  await sleep(one.offMs ?? 0);
  if (one.isLossy) await hosts.losePackets();
  if (one.isLossy || one.trickles) {
    const [startMs, everyMs] = [performance.now(), (one.isLossy ? STALL_MS : outageMs) / count];
    while (sent <= count) {
      await publish(1, one.qos);
      await sleep(Math.max(0, startMs + (sent - 1) * everyMs - performance.now()));
    }
  } else {
    if (idleMs === undefined) await publish(count, one.qos);
    await sleep(event === 'wait' ? STALL_MS : event.startsWith('outage') ? outageMs : 300);
  }
  if (isBusy) setTimeout(() => peer.kill('SIGCONT'), 1500);
  const isSteady = event === 'wait' || event === 'outage';
  const reports = isSteady ? await reportsOf(hosts, gateway, program) : [];
  // A busy machine takes longer to publish and to ask, so the outage may have outlasted the plan.
  const [plannedMs, lastedMs] = [(one.offMs ?? 0) + outageMs, performance.now() - unpluggedMs];
  const isOverrun = (limitMs: number): boolean => event === 'outage' && plannedMs < limitMs && lastedMs >= limitMs;
  const expected: readonly string[] = one.reports ?? [];
  const judged = reports.filter((report) => expected.includes(report) || !isOverrun(REPORTED_MS[report]));
  const isReportRight = String(judged) === String(expected);
  if (event === 'wait' && !one.isLossy)
    return { broken: isReportRight ? [] : ['report'], detail: reports.join(', ') || 'healthy', log: gateway.log };
  if (event === 'close') {
    peer.kill('SIGTERM');
    if (!(await happens(() => peer.stdout?.closed === true)))
      return { broken: ['progress'], detail: 'the process does not end', log: gateway.log };
  } else if (event.endsWith('reload')) await gateway.reload(confOf(one, 2));
  else if (!isSteady) {
    await (event.endsWith('kill') ? gateway.kill() : gateway.stop());
    log = gateway.log;
    await gateway.start();
  }
  const dialsAgain =
    event.startsWith('outage and') && one.dials === 'gateway' && ['pub', 'push', 'work'].includes(kind);
  const leavesOutput = dialsAgain && (one.qos > 0 || one.trickles) && hasOrphanedOutput(hosts);
  await hosts.plugIn();
  if (one.losesPower || event === 'close') startPeer(0);
  if (!one.isClean) await publish(10);
  if (manner === 'hung') await sleep(1000).then(() => peer.kill('SIGCONT'));

  const isAlone = byPeer.length === 1;
  const areAllBack = isAlone || (await reachAll());
  // Nothing acknowledges the frames of a pull bridge, so a restart may lose some.
  const last = kind === 'pull' ? Math.max(...byPeer[0]) + 100 : sent - 1;
  const hasLastOf = (topic: number): boolean =>
    byPeer.flat().some((number) => number % topicCount === topic && number > last - topicCount);
  const topics = [...Array(topicCount).keys()];
  const hasMoved = await happens(() => topics.every(hasLastOf));
  heardMs = performance.now();
  if (kind !== 'pull') await happens(() => performance.now() > heardMs + 2000);
  const got = byPeer.flat();
  const [total, distinct] = [Math.max(last, ...got) + 1, new Set(got).size];
  // Otherwise two peers share the readings, or the spool serves the subscriber that is back first.
  const getsAll = isAlone || (kind === 'pub' && isSteady);
  const series = (getsAll ? byPeer : []).flatMap((numbers) =>
    topics.map((topic) => numbers.filter((number) => number % topicCount === topic)),
  );
  // The spool of a `pub` protects only one subscriber, so the one that stayed must still have everything.
  const owed = !getsAll ? [got] : !isAlone && isOverrun(HEARD_IN_TIME_MS) ? byPeer.slice(1) : byPeer;
  const verdicts: Record<Broken, boolean> = {
    progress: hasMoved && areAllBack,
    loss: (kind === 'pull' && !isSteady) || owed.every((some) => new Set(some).size === total),
    answers: !one.keepsAnswers || (await happens(() => answers.size === sent)),
    order: series.every(isRising),
    // Neither a job that throws nor close() may make a finished job run again.
    repeats: kind !== 'work' || event !== 'close' || got.length === distinct,
    'last value': kind === 'pull' || (series.every((some) => (some.at(-1) ?? 0) > last - topicCount) && !leavesOutput),
    report: isReportRight,
  };
  const repeats = (kind === 'pub' ? byPeer : [got]).reduce((sum, some) => sum + some.length - new Set(some).size, 0);
  const counts = [`${distinct} of ${total}`, `${repeats} repeats`];
  if (event === 'outage') counts.push(`away for ${Math.round(lastedMs / 1000)} s`);
  return {
    broken: (Object.keys(verdicts) as Broken[]).filter((name) => !verdicts[name]),
    detail: [...counts, ...(answers.size > 0 ? [`${answers.size} answers`] : []), ...reports].join(', '),
    log: log + gateway.log,
  };
}
