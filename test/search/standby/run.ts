// Many rounds of faults for an owner and its standby: `make search NAME=standby OPTIONS="--rounds 300 --seed 1"`.
// `--faults kill,cut` names the rounds instead, and `--from COMMIT` runs the first owner on that release. Exits with 1
// at the first round that breaks a promise; a take-over may take the lease and `--margin`.
import { parseArgs } from 'node:util';
import { parseDuration } from '../../../src/gateway/config/values.ts';
import { gatewayProgram } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { checkOut } from '../../upgrade/checkout.ts';
import { FAULTS, standbyChaos } from './standby-chaos.ts';

const text = (value: string) => ({ type: 'string', default: value }) as const;
const { values } = parseArgs({
  options: {
    rounds: text('20'),
    seed: text('1'),
    lease: text('5s'),
    faults: text(''),
    from: text(''),
    margin: text('3s'),
  },
});
const seed = Number(values.seed);
const random = new Random(seed);
const named = values.faults.split(',').flatMap((name) => FAULTS.filter((fault) => fault === name));
const faults = named.length > 0 ? named : Array.from({ length: Number(values.rounds) }, () => random.pick(FAULTS));
const program = await gatewayProgram();
const first = values.from === '' ? undefined : await checkOut(values.from);
try {
  const limitMs = (parseDuration(values.lease, 's') ?? 0) + (parseDuration(values.margin, 's') ?? 0);
  const options = { seed, lease: values.lease, first, limitMs, report: console.log };
  const { acknowledged, violations, slowestMs } = await standbyChaos(program, faults, options);
  console.log(`${faults.length} rounds, ${acknowledged} acknowledged, slowest take-over ${slowestMs} ms`);
  console.log(violations.join('; ') || 'no violation');
  process.exitCode = violations.length === 0 ? 0 : 1;
} finally {
  program.remove();
  first?.remove();
}
