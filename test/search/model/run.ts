// The long form of the model test: `make search NAME=model`, or `npx tsx test/search/model/run.ts` with
//   --scripts N --seed N   the number of scripts, and the first of their consecutive seeds
//   --seconds N            ends earlier, after this much processor time
//   --script FILE          runs one script in JSON, as a report prints it, and shows its trace
//   --flows                only the scripts of flows/: whole configurations and every kind of source; --core: only
//                          the others. With --script: the file is a flow script
//   --mosquitto            against mosquitto, clear of the known differences; with --raw as the scripts are
//   --no-shrink            names a difference without looking for a smaller script
// Exit code 1 at the first difference. The last line has the figures, as JSON.

import { readFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { processCpuMs } from '../../../src/core/base/clock.ts';
import { avoiding } from './differences.ts';
import { flowScriptOf } from './flows/script.ts';
import { explainFlow, tryFlow } from './flows/trial.ts';
import { scriptOf } from './generate.ts';
import { tryMosquitto } from './mosquitto.ts';
import { explain, report, tryGateway } from './trial.ts';

const { values } = parseArgs({
  options: {
    scripts: { type: 'string', default: '2000' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000_000) },
    seconds: { type: 'string', default: 'Infinity' },
    script: { type: 'string' },
    mosquitto: { type: 'boolean' },
    flows: { type: 'boolean' },
    core: { type: 'boolean' },
    raw: { type: 'boolean' },
    'no-shrink': { type: 'boolean' },
  },
});
const trial = values.mosquitto ? tryMosquitto : tryGateway;
const tell = (text: string): unknown => process.stdout.write(`${text}\n`);

async function search(firstSeed: number, count: number, seconds: number): Promise<boolean> {
  const sums = { firstSeed, scripts: 0, packets: 0, kills: 0, reloads: 0, differences: 0 };
  while (sums.scripts < count && sums.differences === 0 && processCpuMs() < seconds * 1000) {
    if (sums.scripts % 200 === 0) tell(JSON.stringify(sums));
    const seed = firstSeed + sums.scripts++;
    const script = values.mosquitto && !values.raw ? avoiding(scriptOf(seed)) : scriptOf(seed);
    const { trace, finding } = await trial(script).catch((cause) => {
      throw new Error(`the script of seed ${seed} could not be run`, { cause });
    });
    sums.packets += trace.filter((entry) => 'packet' in entry).length;
    sums.kills += trace.filter(({ is }) => is === 'killed').length;
    sums.reloads += trace.filter(({ is }) => is === 'reloaded').length;
    if (finding === null) continue;
    sums.differences++;
    tell(`difference with --seed ${seed}: ${finding.text} [${finding.clause}]`);
    if (!values['no-shrink']) tell(await explain(trial, script, finding));
  }
  tell(JSON.stringify({ ...sums, cpuSeconds: Math.round(processCpuMs() / 1000) }));
  return sums.differences === 0;
}

async function searchFlows(firstSeed: number, count: number, seconds: number): Promise<boolean> {
  const sums = { firstSeed, flowScripts: 0, differences: 0 };
  const beganMs = processCpuMs();
  while (sums.flowScripts < count && sums.differences === 0 && processCpuMs() - beganMs < seconds * 1000) {
    if (sums.flowScripts % 200 === 0) tell(JSON.stringify(sums));
    const seed = firstSeed + sums.flowScripts++;
    const [breach] = await tryFlow(flowScriptOf(seed));
    if (breach === undefined) continue;
    sums.differences++;
    tell(`difference with --flows --seed ${seed}: ${breach.text} [${breach.invariant}]`);
    if (!values['no-shrink']) tell(await explainFlow(flowScriptOf(seed), breach));
  }
  tell(JSON.stringify({ ...sums, cpuSeconds: Math.round((processCpuMs() - beganMs) / 1000) }));
  return sums.differences === 0;
}

if (values.script === undefined) {
  const bounds = [Number(values.seed), Number(values.scripts), Number(values.seconds)] as const;
  if (!Number.isInteger(bounds[0]) || !(bounds[1] > 0 && bounds[2] > 0))
    throw new RangeError('--seed, --scripts and --seconds take numbers');
  const core = values.flows || (await search(...bounds));
  process.exitCode = core && (values.core || values.mosquitto || (await searchFlows(...bounds))) ? 0 : 1;
} else if (values.flows) {
  const breaches = await tryFlow(JSON.parse(readFileSync(values.script, 'utf8')));
  for (const { invariant, text } of breaches) tell(`${text} [${invariant}]`);
  process.exitCode = breaches.length === 0 ? 0 : 1;
} else {
  const outcome = await trial(JSON.parse(readFileSync(values.script, 'utf8')));
  tell(report(outcome));
  process.exitCode = outcome.finding === null ? 0 : 1;
}
