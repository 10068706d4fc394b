// Runs one random file on mosquitto and, converted, on the gateway, step by step, until their clients see a difference.
import { vi } from 'vitest';
import { converted } from '../../harness/converting.ts';
import { testGateway } from '../../harness/gateway.ts';
import { Mosquitto } from '../../harness/mosquitto.ts';
import { Random } from '../../harness/random.ts';
import { randomFile } from './file.ts';
import { allowing, type Trial } from './reported.ts';
import { randomScript, type Step } from './script.ts';
import { type Launch, type Sight, Site } from './site.ts';

/** Only ends the wait for a message that never comes. */
const MISSING_MS = 15_000;
const STEP_MS = 60_000;

function converting(text: string): { out: string; told: readonly string[] } {
  const { code, out, err, told } = converted(text);
  if (code !== 0) throw new Error(err);
  return { out, told };
}

function textOf({ by, topic, payload, qos, retain, more }: Sight, loosely = false): string {
  return `${by}: ${topic} "${payload}"${loosely ? '' : ` qos ${qos} retain ${retain} ${more}`}`;
}

/** What `all` has more of than `others`. */
function surplus(all: readonly Sight[], others: readonly Sight[]): Sight[] {
  const left = [...all];
  for (const other of others) {
    const at = left.findIndex((sight) => textOf(sight) === textOf(other));
    if (at >= 0) left.splice(at, 1);
  }
  return left;
}

function copies(sights: readonly Sight[], sight: Sight): number {
  return sights.filter((one) => textOf(one, true) === textOf(sight, true)).length;
}

/** Before MQTT 5, a remote's plain message removes the value that came from there, as every converted file says. */
function isRemoved({ by, payload }: Sight, { file }: Trial, played: readonly Step[]): boolean {
  const fives = file.lines.filter((line) => line === 'bridge_protocol_version mqttv50');
  const remote = played.flatMap((step) => (step.do === 'publish' && typeof step.by === 'number' ? step : []));
  const value = remote.find((step) => step.retain && step.payload === payload);
  if (by !== 'newcomer' || fives.length === file.bridges.length || value === undefined) return false;
  return remote
    .slice(remote.indexOf(value))
    .some((step) => !step.retain && step.by === value.by && step.topic === value.topic);
}

/** @param played the steps so far */
async function differences(theirs: Site, ours: Site, trial: Trial, played: readonly Step[]): Promise<string[]> {
  const { repeated } = trial;
  await Promise.all([theirs.settle(), ours.settle()]);
  const reconnects = played.at(-1)?.do === 'reconnect';
  const { forwarded } = ours;
  const retained = played.flatMap((step) => (step.do === 'publish' && step.retain ? step : []));
  const repeats = ({ payload }: Sight): boolean =>
    repeated === 'all' || retained.some((one) => one.payload === payload);
  const replaced = ({ payload }: Sight): boolean =>
    retained.some(
      (one, i) => one.payload === payload && retained.slice(i + 1).some(({ topic }) => topic === one.topic),
    );
  // mosquitto queues the retained messages again at every attempt to connect, as every converted file says.
  const again = (sight: Sight): boolean => copies(ours.history, sight) > 0 || (reconnects && replaced(sight));
  const missing = (): Sight[] =>
    surplus(theirs.sights, ours.sights).filter(
      (sight) => !(repeats(sight) && again(sight)) && !isRemoved(sight, trial, played),
    );
  // Pings do not wait for a read from the gateway's disk.
  if (missing().length > 0) {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, MISSING_MS);
      ours.onSight = () => {
        if (missing().length > 0) return;
        clearTimeout(timer);
        resolve();
      };
    });
    await ours.settle();
  }
  // A repetition at another QoS may stand for a message of the gateway, but never for two.
  const stands = (sight: Sight): boolean =>
    repeated !== 'none' && repeats(sight) && copies(ours.sights, sight) <= copies(theirs.sights, sight);
  // The other deliberate repetition: of QoS 1 messages that the remote acknowledged amid QoS 2 just before a cut.
  const resent = ({ qos, payload }: Sight): boolean => reconnects && qos < 2 && forwarded.has(payload);
  const extra = surplus(ours.sights, theirs.sights).filter((sight) => !stands(sight) && !resent(sight));
  return [
    ...missing().map((sight) => `only mosquitto: ${textOf(sight)}`),
    ...extra.map((sight) => `only gateway:   ${textOf(sight)}`),
  ].map(shortened);
}

function shortened(text: string): string {
  return text.replace(/\.{4,}/, '...');
}

function bounded<T>(work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error('the step does not end')), STEP_MS);
    void work.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

async function play(trial: Trial, played: Step[]): Promise<string[]> {
  const { file, script, keys } = trial;
  const gateway: Launch = (text) => testGateway(converting(text).out + keys, STEP_MS);
  // Without Nagle's algorithm only the pace differs.
  const mosquitto: Launch = async (text) => {
    const broker = await Mosquitto.run(`set_tcp_nodelay true\n${text}`);
    // A bridge subscribes locally at its first attempt, which may come a second after the start.
    const attempts = (): Set<string> => new Set(broker.log.match(/(?<=Connecting bridge .*)up\d/g));
    await vi.waitUntil(() => attempts().size === file.bridges.length, STEP_MS);
    return { stop: () => broker.stop('SIGTERM') };
  };
  const [theirs, ours] = [new Site(file, script, mosquitto), new Site(file, script, gateway)];
  try {
    await theirs.open();
    await ours.open();
    let found = await differences(theirs, ours, trial, played);
    for (const step of script.steps) {
      if (found.length > 0) break;
      played.push(step);
      found = await bounded(
        Promise.all([theirs.play(step), ours.play(step)]).then(() => differences(theirs, ours, trial, played)),
      );
    }
    return found;
  } finally {
    await Promise.all([theirs.close(), ours.close()]);
  }
}

/** The file of this seed, the steps up to its first unreported difference, and that difference; null if it has none. */
export async function compare(seed: number): Promise<string | null> {
  const r = new Random(seed);
  const file = randomFile(r);
  const { told } = converting(file.lines.join('\n').replace(/\{\w+\}/g, () => `${1 + r.below(60_000)}`));
  const trial = allowing(file, randomScript(r, file), told);
  const played: Step[] = [];
  const found = await play(trial, played).catch((error: unknown) => [`failed: ${error}`]);
  if (found.length === 0) return null;
  const log = played.map((step) => shortened(JSON.stringify(step)).replaceAll('"', ''));
  return [`seed ${seed}`, ...trial.file.lines, JSON.stringify(trial.script.logins), ...log, ...found, ''].join('\n');
}
