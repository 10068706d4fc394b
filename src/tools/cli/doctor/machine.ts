// `tidegate doctor`, machine: file descriptors, memory, clock and service limits. Called by doctor.ts. Runs system
// tools, if installed, with a short timeout. Sources: getrlimit(2), systemctl(1), timedatectl(1),
// systemd.resource-control(5).
import { existsSync } from 'node:fs';
import { totalmem } from 'node:os';
import { Descriptors } from '../../../core/transport/descriptors.ts';
import type { Config } from '../../../gateway/config/config.ts';
import { sessionLimits } from '../../../gateway/options.ts';
import { type Ask, askSystem } from '../ask-system.ts';
import { isForService, type ServiceUnit, serviceUnit } from '../service.ts';
import { type Finding, Findings, sizeWords } from './finding.ts';

/** Baseline memory for Node.js, the store and the pages. */
const OWN_BYTES = 150 * 1024 * 1024;
/** Reserved for files, peers and the console. */
const OWN_DESCRIPTORS = 256;
const FEW_DESCRIPTORS = 4096;
/** An earlier time means the clock was never set. */
const EARLIEST_MS = Date.UTC(2025, 0, 1);

/** Total connection limit; null if any listener is unlimited or there are none. */
function mostConnections({ listeners }: Config): number | null {
  const limits = listeners.map(({ maxConnections }) => maxConnections);
  return limits.length === 0 || limits.includes(0) ? null : limits.reduce((sum, one) => sum + one, 0);
}

export function checkLimits(config: Config, limit: number | null = new Descriptors().limit): Finding[] {
  const found = new Findings('limits');
  const wanted = mostConnections(config);
  if (limit === null) found.skip('the limit of open files is unknown');
  else if (wanted !== null && wanted + OWN_DESCRIPTORS > limit)
    found.warn(
      `${limit} files may be open, max_connections of the listeners allow ${wanted} clients`,
      `ulimit -n ${wanted + OWN_DESCRIPTORS}, or LimitNOFILE of the service`,
    );
  else if (wanted === null && limit < FEW_DESCRIPTORS)
    found.warn(
      `${limit} files may be open: about ${Math.max(0, limit - OWN_DESCRIPTORS)} clients`,
      'ulimit -n 65536, or LimitNOFILE of the service',
    );
  else found.ok(`${limit} files may be open`);
  return found.list;
}

export function checkMemory(
  config: Config,
  memory: number = totalmem(),
  group: number = process.constrainedMemory?.() ?? 0,
): Finding[] {
  const found = new Findings('memory');
  const { memoryBudget, keptBudget } = sessionLimits(config);
  const have = group > 0 ? Math.min(memory, group) : memory;
  // Queues count as full at one and a half budgets (gateway/options.ts).
  const need = 1.5 * memoryBudget + keptBudget + OWN_BYTES;
  const text = `up to ${sizeWords(need)} of ${sizeWords(have)} may be used`;
  if (need <= have) found.ok(text);
  else {
    const advice = 'lower mqtt.memory_budget and mqtt.kept_budget, or set broker.profile = "small"';
    found.warn(text, advice);
  }
  return found.list;
}

export async function checkClock(ask: Ask = askSystem, nowMs: number = Date.now()): Promise<Finding[]> {
  const found = new Findings('clock');
  const shown = new Date(nowMs).toISOString().slice(0, 19).replace('T', ' ');
  if (nowMs < EARLIEST_MS) {
    found.fail(`the clock says ${shown} UTC`, 'set it: certificates are not valid yet at this time');
    return found.list;
  }
  const answer = await ask('timedatectl', ['show', '--property=NTPSynchronized', '--value']);
  const synchronized = answer?.trim();
  if (synchronized === 'yes') found.ok(`the clock is synchronised: ${shown} UTC`);
  else if (synchronized === 'no')
    found.warn(
      `the clock is not synchronised: ${shown} UTC`,
      'timedatectl set-ntp true: certificates, tokens and logs need the right time',
    );
  else found.ok(`the clock says ${shown} UTC (without timedatectl, synchronisation is unknown)`);
  return found.list;
}

const UNIT_FILES = ['/etc', '/run', '/usr/local/lib', '/usr/lib', '/lib'].map(
  (root) => `${root}/systemd/system/tidegate.service`,
);

function checkState(unit: ServiceUnit, file: string | undefined, found: Findings): void {
  const [state, result] = [unit.get('ActiveState'), unit.get('Result') ?? 'success'];
  // The unit restarts the gateway without end, so most failures never lead to the state `failed`.
  const isLooping = unit.get('SubState')?.startsWith('auto-restart') === true && result !== 'success';
  if (state !== 'failed' && !isLooping) {
    found.ok(`tidegate.service is ${state}, as user ${unit.get('User') || 'root'}`);
    return;
  }
  const text = `tidegate.service has failed${isLooping ? `, and systemd is starting it again (${result})` : ''}`;
  const advice = '`journalctl -u tidegate -n 20` says why; remove the cause, then `systemctl restart tidegate`';
  found[file === undefined || isForService(unit, file) ? 'fail' : 'warn'](text, advice);
}

/** @param file the main file that is examined. If the service runs another, its failure is only a warning. */
export async function checkService(
  config: Config,
  ask: Ask = askSystem,
  unitFiles: readonly string[] = UNIT_FILES,
  file?: string,
): Promise<Finding[]> {
  const found = new Findings('service');
  const values = await serviceUnit(ask);
  const state = values.get('LoadState');
  if (state !== 'loaded') {
    // Without D-Bus, as on a minimal Debian, systemd answers only root.
    const unit = unitFiles.find((file) => existsSync(file));
    if (state === undefined && unit !== undefined)
      found.skip(`${unit} is installed, but systemctl gives no answer: run doctor as root to check the service`);
    else if (state === undefined || state === 'not-found') found.skip('tidegate is not installed as a systemd service');
    else found.warn(`systemd cannot start tidegate.service: ${state}`, '`systemctl status tidegate` says why');
    return found.list;
  }
  checkState(values, file, found);
  const number = (name: string): number => {
    const text = values.get(name) ?? '';
    return /^\d{1,15}$/.test(text) ? Number(text) : Number.POSITIVE_INFINITY;
  };
  const wanted = mostConnections(config);
  const files = number('LimitNOFILE');
  if (wanted !== null && wanted + OWN_DESCRIPTORS > files)
    found.warn(
      `the service may open ${files} files, the listeners allow ${wanted} clients`,
      `systemctl edit tidegate: [Service] LimitNOFILE=${wanted + OWN_DESCRIPTORS}`,
    );
  const memory = number('MemoryMax');
  const need = sessionLimits(config).memoryBudget + OWN_BYTES;
  if (memory < need)
    found.warn(
      `the service may use ${sizeWords(memory)}, mqtt.memory_budget alone needs ${sizeWords(need)}`,
      'systemctl edit tidegate: a larger MemoryMax, or a lower mqtt.memory_budget',
    );
  if (number('TasksMax') < 32)
    found.warn(`the service may have ${number('TasksMax')} threads`, 'systemctl edit tidegate: [Service] TasksMax=64');
  return found.list;
}
