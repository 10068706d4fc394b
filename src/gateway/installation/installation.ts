// What only the machine at hand can tell about a configuration, for `tidegate check` and `tidegate doctor`. Findings
// are warnings, because the gateway may run on another machine.
import { isIP } from 'node:net';
import path from 'node:path';
import { parseBook } from '../../core/credentials/accounts-file.ts';
import { deviceSockets } from '../../core/outbound/device.ts';
import { hasLocalWindows, zoneProblem } from '../../features/rules/part/time-zone.ts';
import { bridgeRights } from '../bridge-rights.ts';
import type { Config, Loaded } from '../config/config.ts';
import type { Problem } from '../config/problem.ts';
import { keptPath, readIfThere } from '../edits/kept.ts';
import { authOptions } from '../options.ts';
import { missingPackages } from './packages.ts';

const MAX_NAMED = 50;

/** @param cwd where the gateway's relative paths begin */
export async function installationWarnings(loaded: Loaded, cwd: string): Promise<Problem[]> {
  const { config } = loaded;
  const found = [unboundInterfaces(config), bridgeRights(config), accountsWithoutRole(loaded, cwd)];
  return [...missingPackages(config), ...wrongZone(config), ...(await Promise.all(found)).flat()];
}

/** Any rule may read a time without a zone, which counts as local. */
function wrongZone({ rules }: Config): Problem[] {
  const rule = rules.find(hasLocalWindows) ?? rules.at(0);
  const message = rule === undefined ? null : zoneProblem();
  return rule === undefined || message === null ? [] : [{ at: rule.source, key: 'time zone', message }];
}

/** Beside an ACL, the default access grants an account nothing more (accounts/judge.ts). */
async function accountsWithoutRole(loaded: Loaded, cwd: string): Promise<Problem[]> {
  const { auth, listeners } = loaded.config;
  const kept = keptPath(loaded);
  const { accountsFile } = authOptions(loaded.config, kept && path.dirname(kept));
  if (!accountsFile || ![auth.acl, auth.aclFile, ...listeners.map(({ aclFile }) => aclFile)].some(Boolean)) return [];
  // The dry start reports a file that cannot be used.
  const book = await readIfThere(path.resolve(cwd, accountsFile))
    .then((text) => (text === null ? null : parseBook(text).book))
    .catch(() => null);
  const names = [...(book?.accounts ?? [])].flatMap(([name, { roles, groups }]) =>
    roles.length > 0 || groups.some((group) => book?.groups.get(group.name)?.roles.length) ? [] : name,
  );
  if (names.length === 0) return [];
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : '';
  const listed = names.slice(0, MAX_NAMED).join(', ') + more;
  const message = `these accounts have no role, so they may do only what the ACL grants them: ${listed}`;
  return [{ at: { file: accountsFile, line: 0, column: 0 }, key: 'auth.dynamic_security', message, access: true }];
}

/** Bridges that name an interface to which this process cannot bind them. */
async function unboundInterfaces({ bridges }: Config): Promise<Problem[]> {
  const named = bridges.mqtt.filter(({ enable, tcp }) => enable && isIP(tcp.bindInterface ?? '::') === 0);
  const why = named.length === 0 ? null : await deviceSockets();
  if (typeof why !== 'string') return [];
  return named.map(({ name, source, tcp: { bindInterface: device } }) => ({
    at: source,
    key: `bridges.mqtt.${name}.tcp.bind_interface`,
    message:
      `${why}. The routes decide instead, so add a rule for the address of ${device}: ` +
      `ip rule add from ADDRESS table 100; ip route add default via ROUTER dev ${device} table 100`,
  }));
}
