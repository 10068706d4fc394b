// `tidegate start`: reads the configuration, opens the log, runs a gateway until signalled. Handles signals (SIGTERM
// and SIGINT stop, a second one forces exit, SIGHUP reloads, SIGUSR1 and SIGUSR2 are only logged) and uncaught errors,
// which are logged and exit with code 1 because the state can no longer be trusted. Dependencies are injected through
// StartParts, so tests can replace them.

import type { EventEmitter } from 'node:events';
import { existsSync } from 'node:fs';
import path from 'node:path';
import type { Command } from 'commander';
import { systemClock } from '../../core/base/clock.ts';
import { GatewayError } from '../../core/base/errors.ts';
import { processLoop } from '../../core/base/flow/coalescer.ts';
import type { Ledger } from '../../core/base/flow/ledger.ts';
import type { Log } from '../../core/base/log/log.ts';
import { createLogger, type Logger, type LoggerOptions } from '../../core/base/log/logger.ts';
import type { Service } from '../../core/base/service.ts';
import { sizeOrZero } from '../../core/base/system/optional-files.ts';
import { runFolder } from '../../core/base/system/run-folder.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import type { StartAttempt } from '../../gateway/changes/fallback.ts';
import type { Fallback } from '../../gateway/changes/machine.ts';
import type { Loaded, LogConfig } from '../../gateway/config/config.ts';
import { loadConfig } from '../../gateway/config/load.ts';
import { formatProblem } from '../../gateway/config/problem.ts';
import { TRUE } from '../../gateway/config/schema/keys.ts';
import { logPath } from '../../gateway/config/schema/log.ts';
import { entryPointWarnings } from '../../gateway/config/variables.ts';
import { keptPath, type LoadKept, savedPath } from '../../gateway/edits/kept.ts';
import type { GatewayParts } from '../../gateway/gateway.ts';
import { allLogIds } from '../../gateway/log-ids.ts';
import type { Context, Io } from './command.ts';
import { nanomqOptions } from './nanomq-options.ts';
import type { Systemd } from './systemd.ts';
import { collect, usage } from './usage.ts';

/** How long a clean stop may take before connections are cut. */
const STOP_DEADLINE_MS = 5000;

/** EX_TEMPFAIL of sysexits(3): `ctl restart` wants the supervisor to start the gateway again. */
const RESTART = 75;

/** Above this database size, enable the optimiser before loading it. */
const MUCH_BYTES = 1024 * 1024;

/** The part of gateway/gateway.ts that start uses. */
export interface RunnableGateway extends Service {
  /** Reloads the configuration and logs the outcome; never rejects because of an invalid file. */
  reload(): Promise<unknown>;
  /** True if an uncaught error came from a plugin, so the gateway can continue. */
  survives?(error: unknown): boolean;
  /** Bytes held on behalf of peers. */
  readonly ledger?: Pick<Ledger, 'total' | 'of'>;
}

export type MakeGateway = (loaded: Loaded, parts: GatewayParts) => RunnableGateway;

/** Releases memory when idle (gateway/tidy.ts). */
export interface Tidier {
  start(counted: () => number): void;
  stop(): void;
}

export interface StartParts {
  readonly tidy?: Tidier;
  /** Tunes V8 for low memory use: broker.profile = small. */
  readonly thrift?: () => void;
  /** Lets V8 optimise and grow its heap once there is work to do. */
  readonly fullSpeed?: (small: boolean, connectionBytes: () => number) => void;
  /** `shared`: the broker is in PostgreSQL. */
  readonly make: (shared?: boolean) => Promise<MakeGateway>;
  /** `process`, or a stand-in that emits SIGTERM and so on. */
  readonly signals: EventEmitter;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly tty: boolean;
  readonly uid?: number;
  /** Exits immediately; used on a second signal and on uncaught errors. */
  readonly die: (code: number) => void;
  readonly openLog: (options: LoggerOptions) => Promise<Logger>;
}

export interface StartOptions {
  readonly config?: string;
  readonly set?: readonly string[];
  readonly nanomqDefaults?: boolean;
}

function logFile(log: LogConfig, cwd: string): string | null {
  if (!log.to.includes('file')) return null;
  return path.resolve(cwd, logPath(log));
}

function readConfig(options: StartOptions, parts: StartParts, kept?: string, from?: Loaded): Loaded {
  const { config: file, set, nanomqDefaults } = options;
  return loadConfig({ file, set, nanomqDefaults, env: parts.env, cwd: parts.cwd, kept, snapshot: from?.snapshot });
}

/** Handlers for process signals and uncaught errors. They last over all attempts to start. */
class Signals {
  /** Of the present attempt. */
  logger: Logger | null = null;
  /** Set once there is a gateway. */
  survives: (error: unknown) => boolean = () => false;
  /** Resolves at the first SIGTERM or SIGINT; the second one ends the process. */
  readonly stopped: Promise<void>;
  private readonly parts: StartParts;
  private readonly handlers: [string, (...args: unknown[]) => void][] = [];
  private reload: (() => void) | null = null;
  private missedHangup = false;

  constructor(parts: StartParts) {
    this.parts = parts;
    this.stopped = new Promise((resolve) => {
      let asked = false;
      for (const signal of ['SIGTERM', 'SIGINT'])
        this.on(signal, () => {
          if (asked) this.die();
          asked = true;
          resolve();
        });
    });
    this.on('SIGHUP', () => {
      this.missedHangup = this.reload === null;
      this.reload?.();
    });
    // Scripts written for mosquitto send these, to have it save its database or print its subscriptions.
    for (const signal of ['SIGUSR1', 'SIGUSR2'])
      this.on(signal, () => this.logger?.log('warn', 'GW-SIGNAL', { signal }));
    for (const name of ['uncaughtException', 'unhandledRejection'])
      this.on(name, (error) => {
        if (!this.survives(error)) this.force(error);
      });
  }

  /** A SIGHUP that comes after the files were read but before the gateway is ready counts once it is. */
  onHangup(reload: (() => void) | null): void {
    this.reload = reload;
    if (this.missedHangup) reload?.();
  }

  /** Exits without completing the shutdown. */
  force(error: unknown): void {
    this.logger?.log('fatal', 'GW-INTERNAL', { error });
    this.die();
  }

  off(): void {
    for (const [name, handler] of this.handlers) this.parts.signals.off(name, handler);
  }

  private on(name: string, handler: (...args: unknown[]) => void): void {
    this.handlers.push([name, handler]);
    this.parts.signals.on(name, handler);
  }

  private die(): void {
    this.logger?.flush();
    this.parts.die(1);
  }
}

async function openLogger(config: LogConfig, io: Io, parts: StartParts): Promise<Logger> {
  const file = logFile(config, parts.cwd);
  try {
    return await parts.openLog({
      texts: allLogIds().texts,
      level: config.level,
      format: config.format,
      console: config.to.includes('console'),
      file,
      rotateBytes: config.rotation.size,
      rotateCount: config.rotation.count,
      tty: parts.tty,
      // no-color.org: any non-empty value disables colours.
      colours: parts.tty && (parts.env.NO_COLOR ?? '') === '' && parts.env.TERM !== 'dumb',
      onError: (text) => io.stderr.write(`tidegate: ${text}\n`),
    });
  } catch (error) {
    throw new GatewayError('CFG-INVALID', `log.file: ${file}: ${systemErrorText(error)}`, error);
  }
}

/** Runs a gateway until signalled; returns the exit code. Throws GatewayError if it cannot start. */
export async function start(options: StartOptions, io: Io, parts: StartParts): Promise<number> {
  const signals = new Signals(parts);
  // It outlasts a gateway whose trial fails, so that the watchdog stays quiet while the next one starts.
  const log: Log = (...line) => signals.logger?.log(...line);
  const { env } = parts;
  const systemd = env.NOTIFY_SOCKET ? new (await import('./systemd.ts')).Systemd(env, systemClock, log) : null;
  const load: LoadKept = (set = [], kept, from) =>
    readConfig({ ...options, set: [...(options.set ?? []), ...set] }, parts, kept, from);
  const attempt: StartAttempt<number> = async (loaded, fallback) => {
    const logger = await openLogger(loaded.config.log, io, parts);
    signals.logger = logger;
    try {
      return await run(loaded, parts, { io, logger, signals, systemd, load, fallback });
    } finally {
      signals.onHangup(null);
      logger.flush();
    }
  };
  try {
    const { kept, files } = firstLook(options, parts, load);
    if (kept === null || ![kept, savedPath(kept)].some(existsSync)) return await attempt(files ?? load());
    const { startOnFiles } = await import('../../gateway/changes/fallback.ts');
    return await startOnFiles(kept, load, attempt);
  } finally {
    systemd?.stop();
    signals.off();
  }
}

/** Finds the file of kept changes, even if they make the configuration invalid. */
function firstLook({ config }: StartOptions, { cwd }: StartParts, load: LoadKept) {
  for (const kept of [undefined, '']) {
    try {
      const files = load([], kept);
      return { kept: keptPath(files), files: kept === undefined ? files : null };
    } catch {
      // The attempt to start reports it.
    }
  }
  return {
    kept: config === undefined ? null : keptPath({ file: config, files: [path.resolve(cwd, config)] }),
    files: null,
  };
}

/** An exit code, or why the trial of the start has failed. */
type Ending = number | Error;

interface Running {
  readonly io: Io;
  readonly logger: Logger;
  readonly signals: Signals;
  readonly systemd: Systemd | null;
  readonly load: LoadKept;
  readonly fallback: Fallback | undefined;
}

/** Returns the exit code. Throws if the gateway cannot start, or if the trial of its start fails. */
async function run(loaded: Loaded, parts: StartParts, running: Running): Promise<number> {
  const { io, logger, signals, systemd, load, fallback } = running;
  let end: (how: Ending) => void = () => {};
  const ended = new Promise<Ending>((resolve) => {
    end = resolve;
    void signals.stopped.then(() => resolve(0));
  });
  const small = loaded.config.broker.profile === 'small';
  if (small) parts.thrift?.();
  const shared = loaded.config.persistence.url !== '';
  const hasMuch = shared || storedBytes(loaded, parts.cwd) > MUCH_BYTES;
  let made: RunnableGateway | null = null;
  const fullSpeed = (): void => parts.fullSpeed?.(small, () => made?.ledger?.of('connections') ?? 0);
  if (hasMuch) fullSpeed();
  for (const warning of [...loaded.warnings, ...entryPointWarnings(parts.env)])
    logger.log('warn', 'CFG-WARNING', { at: formatProblem(warning) });
  if (shared && storedBytes(loaded, parts.cwd) > 0) {
    const { persistence } = loaded.config;
    const { warnOfUnusedStore } = await import('./store/left-behind.ts');
    warnOfUnusedStore(path.resolve(parts.cwd, persistence.path), persistence, logger.log);
  }
  const make = await parts.make(shared);
  const gateway = make(loaded, {
    log: logger.log,
    clock: systemClock,
    loop: processLoop(),
    load,
    fallback,
    host: {
      isSupervised: TRUE.has(parts.env.TIDEGATE_SUPERVISED ?? ''),
      restart: () => end(RESTART),
      fail: (reason) => end(new Error(reason)),
    },
    relog: (log) => logger.setLevel(log.level),
    print: (line) => io.stderr.write(`${line}\n`),
    logProblem: () => logger.problem?.() ?? null,
    controlFolder: parts.uid === undefined ? null : runFolder(parts.env, parts.uid),
  });
  made = gateway;
  signals.survives = (error) => gateway.survives?.(error) ?? false;
  // Force an exit if the start or the stop hangs: a supervisor is waiting for this process.
  const late = ended.then(() => setTimeout(() => signals.force('stopping took too long'), 2 * STOP_DEADLINE_MS));
  try {
    await begin(gateway);
    signals.onHangup(() => {
      logger.reopen();
      gateway.reload().catch((error: unknown) => logger.log('error', 'GW-RELOAD-FAILED', { error }));
    });
    if (!hasMuch) fullSpeed();
    systemd?.ready();
    const how = await runUntil(ended, gateway, parts);
    if (!(how instanceof Error)) systemd?.stop();
    await gateway.stop(STOP_DEADLINE_MS);
    if (how instanceof Error) throw how;
    return how;
  } finally {
    void late.then(clearTimeout);
  }
}

/** Size of the database to load at startup; 0 without one. */
function storedBytes({ config: { persistence } }: Loaded, cwd: string): number {
  if (!persistence.enable || persistence.path === '') return 0;
  // If it is missing or unreadable, opening it will report any error.
  return sizeOrZero(path.resolve(cwd, persistence.path));
}

async function begin(gateway: RunnableGateway): Promise<void> {
  try {
    await gateway.start();
  } catch (error) {
    await gateway.stop(0);
    throw error;
  }
}

/** Waits for the end, which may already have arrived during startup. */
async function runUntil(ended: Promise<Ending>, gateway: RunnableGateway, { tidy }: StartParts): Promise<Ending> {
  // Keep the process alive: all other timers and listeners may be unreferenced.
  const alive = setInterval(() => {}, 0x7fffffff);
  // Caches fill and empty under steady traffic too, so they tell nothing of a peak.
  tidy?.start(() => (gateway.ledger?.total ?? 0) - (gateway.ledger?.of('caches') ?? 0));
  const how = await ended;
  tidy?.stop();
  clearInterval(alive);
  return how;
}

/** `-c FILE` and `--set key=value`, shared by the commands that read a configuration. */
export function configOptions(command: Command): Command {
  command
    .option('-c, --config <file>', 'configuration file (.conf, .hocon, .json or .toml)')
    .option('--set <key=value>', 'set one key: literally, to a list in JSON, or to null; may be repeated', collect, [])
    .option('--nanomq-defaults', "use NanoMQ's defaults (listen on every address) and its NANOMQ_* variables");
  return nanomqOptions(command).hook('preAction', () => {
    for (const set of command.opts<{ set: string[] }>().set)
      if (set.indexOf('=') < 1) throw usage(`--set expects key=value, not "${set}"`);
  });
}

async function makerFor(shared = false): Promise<MakeGateway> {
  if (!shared) return (await import('../../gateway/gateway.ts')).createGateway;
  const { ClusterMember } = await import('../../features/standby/part/member.ts');
  return (loaded, parts) => new ClusterMember(loaded, parts);
}

export function registerStart(program: Command, context: Context): void {
  configOptions(program.command('start'))
    .description('run the gateway in the foreground; SIGTERM stops it, SIGHUP reloads its configuration')
    .action(async (options: { config?: string; set: string[]; nanomqDefaults?: boolean }) => {
      const { fullSpeed, processParts, Tidy, thrift } = await import('../../gateway/tidy.ts');
      const parts: StartParts = {
        thrift,
        fullSpeed,
        tidy: new Tidy(processParts(systemClock)),
        make: makerFor,
        signals: process,
        env: process.env,
        cwd: process.cwd(),
        tty: process.stdout.isTTY === true,
        uid: process.getuid?.(),
        die: (code) => process.exit(code),
        openLog: createLogger,
      };
      context.exit(await start(options, context.io, parts));
    });
}
