// `tidegate ctl wait`: waits until the gateway is healthy, for an updater that decides by the exit code whether to keep
// a release. The gateway need not run yet, so every look finds it again.
import { setTimeout as pause } from 'node:timers/promises';
import { type Command, InvalidArgumentError, Option } from 'commander';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { formatDuration } from '../../../core/base/text/units.ts';
import { parseDuration } from '../../../gateway/config/values.ts';
import type { DataOf } from '../../admin/client.ts';
import type { Io } from '../command.ts';
import type { CtlClient } from './client.ts';
import { printable, uptimeSeconds } from './table.ts';
import { collect } from './work.ts';

const LOOK_MS = 500;

type Connect = (work: (client: CtlClient) => Promise<void>) => Promise<void>;

interface WaitOptions {
  readonly timeout: number;
  readonly for: number;
  readonly ignore?: readonly string[];
}

/** What keeps the gateway from being healthy. */
function problemsOf(node: DataOf<'GET /nodes'>[number], ignored: readonly string[]): string[] {
  const counts = (part: string): boolean => !ignored.some((name) => part === name || part.startsWith(`${name}.`));
  const isOnTrial = typeof node.confirm_in_ms === 'number' && counts('trial');
  return [
    ...(node.ready === false ? ['it is starting or stopping'] : []),
    ...(node.degraded ?? []).flatMap(({ part, problem }) => (counts(part) ? `${part}: ${problem}` : [])),
    ...(isOnTrial ? ['trial: a change is not confirmed yet'] : []),
  ];
}

/** Throws CLI-FAILED with the last problems once the time is over. */
async function wait(connect: Connect, { timeout, for: settleMs, ignore = [] }: WaitOptions): Promise<void> {
  const endMs = performance.now() + timeout;
  let [problems, uptime]: [string[], number] = [[], 0];
  for (let healthyMs: number | null = null; ; await pause(LOOK_MS)) {
    try {
      await connect(async (client) => {
        const [node] = (await client.call('GET /nodes')).data;
        const seconds = uptimeSeconds(node.uptime) ?? 0;
        // A gateway may crash and return between two looks.
        [problems, uptime] = [seconds < uptime ? ['it has restarted'] : problemsOf(node, ignore), seconds];
      });
    } catch (error) {
      if (error instanceof GatewayError && error.code === 'CLI-USAGE') throw error;
      problems = [errorText(error)];
    }
    const nowMs = performance.now();
    healthyMs = problems.length === 0 ? (healthyMs ?? nowMs) : null;
    if (healthyMs !== null && nowMs - healthyMs >= settleMs) return;
    // Once it is healthy in time, it gets all of the time to stay so.
    if (healthyMs === null && nowMs >= endMs) break;
  }
  const why = problems.map(printable).join('; ');
  throw new GatewayError('CLI-FAILED', `not healthy after ${formatDuration(timeout)}: ${why}`);
}

function duration(text: string): number {
  const ms = parseDuration(text, 's');
  if (ms === null) throw new InvalidArgumentError('It must be a duration, such as 30s or 5m.');
  return ms;
}

export function addWaitCommand(ctl: Command, io: Io, connect: Connect): void {
  ctl
    .command('wait')
    .description('wait until the gateway runs and nothing is degraded or on trial; exit 1 if that does not happen')
    .addOption(new Option('--timeout <duration>', 'how long to wait').argParser(duration).default(120_000, '2m'))
    .addOption(new Option('--for <duration>', 'how long it must stay healthy').argParser(duration).default(5000, '5s'))
    .option(
      '--ignore <part>',
      'a part that may be degraded, such as bridges.mqtt.cloud or bridges; may be repeated',
      collect,
    )
    .action(async (options: WaitOptions) => {
      await wait(connect, options);
      io.stdout.write(ctl.opts().json === true ? '{"healthy":true}\n' : 'healthy\n');
    });
}
