// Creates the configured broker engine and its journal. Called once by gateway.ts at start. Engine-specific code is
// loaded on demand. A failed start leaves nothing running.
import type { AccessControl } from '../auth/chain.ts';
import { processCpuMs, type ResumedClock } from '../base/clock.ts';
import { GatewayError } from '../base/errors.ts';
import type { Ledger } from '../base/ledger.ts';
import type { Log } from '../base/log.ts';
import type { Metrics } from '../base/metrics.ts';
import type { Turn } from '../base/turn.ts';
import { version } from '../base/version.ts';
import type { BlockPool } from '../base/writer.ts';
import type { EngineOptions } from '../broker/base.ts';
import type { Engine } from '../broker/broker.ts';
import { NativeBroker } from '../broker/native/engine.ts';
import type { Policies } from '../broker/policy/policy.ts';
import type { Config } from '../config/config.ts';
import { memoryJournal } from '../store/memory.ts';
import type { Journal } from '../store/store.ts';
import { presets, sessionLimits } from './options.ts';
import type { ProgramHooks } from './plugins/hooks.ts';
import { buildQuotas } from './policies.ts';

export interface EngineParts {
  readonly clock: ResumedClock;
  readonly turn: Turn;
  readonly pool: BlockPool;
  readonly ledger: Ledger;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly access: AccessControl;
  readonly policies: Policies | null;
  readonly hooks: ProgramHooks | null;
  /** Tracing options for the native engine. */
  readonly traced?: Pick<EngineOptions, 'newRoutes' | 'sentFor'>;
  /** Additional $SYS entries: relative topic and value. */
  readonly sysValues: () => Iterable<[string, string]>;
}

/** Returns the started engine. Throws CFG-INVALID for hooks that it does not support. */
export async function startEngine(config: Config, parts: EngineParts): Promise<Engine> {
  const { clock, turn, pool, ledger, log, metrics, access, policies, hooks } = parts;
  const common = {
    clock,
    turn,
    pool,
    ledger,
    cpuMs: processCpuMs,
    log,
    metrics,
    limits: sessionLimits(config),
    localAccess: () => access.access(''),
    absentees: access.absentees,
    sys: { version, intervalMs: config.mqtt.sysIntervalMs, more: parts.sysValues },
  };
  let broker: Engine;
  if (config.broker.engine === 'aedes') {
    if (hooks?.alterFor) throw new GatewayError('CFG-INVALID', 'hooks: deliver needs broker.engine = native');
    const { AedesBroker } = await import('../broker/aedes/engine.ts');
    broker = new AedesBroker({ ...common, journal: memoryJournal(), redis: config.broker.redis });
  } else {
    const resumeTime = (steadyMs: number): void => clock.resume(steadyMs);
    const journal = await journalOf(config, parts);
    const quotas = await buildQuotas(config, metrics);
    const alterFor = hooks?.alterFor ?? null;
    const own = { journal, resumeTime, policies, quotas, alterFor, holdDue: true };
    broker = new NativeBroker({ ...common, ...own, ...parts.traced });
  }
  await broker.start();
  broker.preset(presets(config));
  return broker;
}

async function journalOf(config: Config, { clock, log, metrics }: EngineParts): Promise<Journal> {
  if (!config.persistence.enable) return memoryJournal();
  const { sqliteJournal } = await import('../store/sqlite.ts');
  return sqliteJournal({ ...config.persistence, small: config.broker.profile === 'small', clock, log, metrics });
}
