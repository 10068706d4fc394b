// A start that is aborted before anything is served or stored: the prepare() of every part (lifecycle.ts). It finds
// what only the parts can judge, such as a cipher list, a key or an LDAP filter. Plugins, the store and addresses are
// left out.
import { dirname } from 'node:path';
import { ResumedClock, systemClock } from '../../core/base/clock.ts';
import { nullLog } from '../../core/base/log/log.ts';
import { Addresses } from '../addresses.ts';
import type { Config, Loaded } from '../config/config.ts';
import { keptPath } from '../edits/kept.ts';
import { Gateway, type GatewayParts } from '../gateway.ts';
import { Lifecycle, type Part } from '../lifecycle.ts';
import { authOptions } from '../options.ts';

/**
 * Throws what a start would. Returns what would not work although the start succeeds.
 * @param accountsFile null leaves the accounts out
 */
export function dryStart(loaded: Loaded, accountsFile: string | null, around: GatewayParts): Promise<string[]> {
  const { config } = loaded;
  const dynamicSecurity = accountsFile === null ? null : { enable: true, file: accountsFile, controlTopic: false };
  // Without persistence no part stores anything.
  const persistence = { ...config.persistence, enable: false };
  const unstored = {
    ...loaded,
    config: { ...config, auth: { ...config.auth, dynamicSecurity }, persistence, plugins: [] },
  };
  const { parts } = new Gateway(unstored, { ...around, log: nullLog });
  return dryRun(
    parts.filter((part) => !(part instanceof Addresses)),
    unstored,
    around,
  );
}

/** Throws what one of these parts throws. Returns their warnings. */
export async function dryRun(parts: readonly Part[], loaded: Loaded, { clock }: GatewayParts): Promise<string[]> {
  const lifecycle = new Lifecycle(parts, { clock: new ResumedClock(clock), log: nullLog });
  return (await lifecycle.change(loaded, { reread: true, dryRun: true })).warnings;
}

/** Throws what a start on this machine would, as far as that shows. Connects to nothing. */
export async function tryStart(loaded: Loaded): Promise<void> {
  const { auth, broker } = loaded.config;
  const jwt = auth.jwt?.remote === null ? auth.jwt : null;
  const config: Config = { ...loaded.config, auth: { ...auth, jwt }, broker: { ...broker, redis: null } };
  const around = { clock: systemClock, log: nullLog, load: () => loaded, relog: () => {} };
  const kept = keptPath(loaded);
  await dryStart({ ...loaded, config }, authOptions(config, kept && dirname(kept)).accountsFile ?? null, around);
}
