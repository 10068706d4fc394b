// Plugins (`plugins = ["./mine.mjs"]`): modules that export hooks. Loaded by extensions.ts at start. They run with the
// gateway's full privileges, so their files must be writable only by root and the process user. Their errors are
// counted and never stop the gateway; their run time is measured.
import { AsyncLocalStorage } from 'node:async_hooks';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import { type Log, limitLog } from '../../core/base/log/log.ts';
import type { Metrics } from '../../core/base/metrics.ts';
import { checkHooks, type GatewayHooks, isReplacement } from './hooks.ts';
import { trusted } from './trust.ts';

/** Calls that block the event loop for longer are logged. */
const SLOW_MS = 50;
const LOG_PERIOD_MS = 10_000;

export const PLUGIN_CALLS = {
  name: 'tidegate_plugin_calls_total',
  text: 'Plugin hook calls',
  type: 'counter',
  unit: 'items',
} as const;
export const PLUGIN_TIME = {
  name: 'tidegate_plugin_seconds_total',
  text: 'Event loop time spent in plugin hooks',
  type: 'counter',
  unit: 'seconds',
} as const;

export interface PluginParts {
  readonly log: Log;
  readonly metrics: Metrics;
  /** Monotonic milliseconds. */
  readonly mono: () => number;
  /** Called before any code of the plugin runs. */
  readonly loading: (plugin: Plugin) => void;
}

export interface Plugin {
  readonly name: string;
  readonly file: string;
  /** Set in all async work that the plugin starts: timers, promises, sockets. */
  readonly scope: AsyncLocalStorage<true>;
}

/** Passed to a plugin that exports a function. */
export interface PluginContext {
  readonly name: string;
  /** Writes a line to the gateway's log. */
  log(text: string): void;
}

/** Throws CFG-INVALID for an untrusted file or an invalid plugin. @param folder base for relative paths */
export async function loadPlugins(
  paths: readonly string[],
  folder: string,
  parts: PluginParts,
): Promise<GatewayHooks[]> {
  const plugins: GatewayHooks[] = [];
  for (const given of paths) {
    const file = trusted(path.resolve(folder, given));
    plugins.push(await load(file, parts));
    parts.log('info', 'PLUGIN-LOADED', { plugin: file });
  }
  return plugins;
}

async function load(file: string, parts: PluginParts): Promise<GatewayHooks> {
  const name = path.basename(file);
  const warn = limitLog(parts.log, parts.mono, LOG_PERIOD_MS);
  const context: PluginContext = { name, log: (text) => parts.log('info', 'PLUGIN-SAYS', { plugin: name, text }) };
  const plugin: Plugin = { name, file, scope: new AsyncLocalStorage() };
  parts.loading(plugin);
  let hooks: GatewayHooks | null;
  try {
    const made: unknown = await plugin.scope.run(true, async () => {
      const module = (await import(pathToFileURL(file).href)) as { readonly default?: unknown };
      return typeof module.default === 'function' ? module.default(context) : module.default;
    });
    hooks = checkHooks(made);
  } catch (error) {
    throw new GatewayError('CFG-INVALID', `plugins: ${file}: ${errorText(error)}`, error);
  }
  if (hooks === null) throw new GatewayError('CFG-INVALID', `plugins: ${file}: the default export provides no hooks`);
  return measured(plugin, hooks, parts, warn);
}

/** Wraps the hooks to measure their time on the event loop. */
function measured(
  { name: plugin, scope }: Plugin,
  hooks: GatewayHooks,
  { metrics, mono }: PluginParts,
  warn: Log,
): GatewayHooks {
  const entries = Object.entries(hooks).map(([hook, call]: [string, (...args: unknown[]) => unknown]) => {
    const calls = metrics.cell(PLUGIN_CALLS, { plugin, hook });
    const time = metrics.cell(PLUGIN_TIME, { plugin, hook });
    const timed = (...args: unknown[]): unknown => {
      const beganMs = mono();
      try {
        return scope.run(true, call, ...args);
      } finally {
        const ms = mono() - beganMs;
        calls.value++;
        time.value += ms / 1000;
        if (ms > SLOW_MS) warn('warn', 'PLUGIN-SLOW', { plugin, hook, ms: Math.round(ms) });
      }
    };
    return [hook, timed];
  });
  return Object.fromEntries(entries) as GatewayHooks;
}

type Decision = (...args: readonly unknown[]) => boolean | PromiseLike<boolean>;
type Told = (...args: readonly unknown[]) => unknown;

/** Merges hook sets: decision hooks run in order until one refuses; notifications go to all. */
export function together(all: readonly GatewayHooks[]): GatewayHooks | null {
  if (all.length < 2) return all[0] ?? null;
  const joined: Record<string, unknown> = {};
  for (const name of new Set(all.flatMap((hooks) => Object.keys(hooks)))) {
    const calls = all.flatMap((hooks) => (hooks as Record<string, unknown>)[name] ?? []);
    if (calls.length === 1) [joined[name]] = calls;
    else if (/^auth/.test(name)) joined[name] = eachAllows(calls as Decision[]);
    else if (name === 'deliver') joined[name] = deliverThrough(calls as NonNullable<GatewayHooks['deliver']>[]);
    else joined[name] = (...args: unknown[]) => Promise.all((calls as Told[]).map(async (call) => call(...args)));
  }
  return joined as GatewayHooks;
}

/** Synchronous if all hooks are. Returns the first result that is not true. */
function eachAllows(calls: readonly Decision[]): Decision {
  const from = (index: number, args: readonly unknown[]): boolean | PromiseLike<boolean> => {
    for (let i = index; i < calls.length; i++) {
      const answer = calls[i](...args);
      if (typeof answer === 'object')
        return Promise.resolve(answer).then((one) => (one === true ? from(i + 1, args) : one));
      if (answer !== true) return answer;
    }
    return true;
  };
  return (...args) => from(0, args);
}

/** Each hook receives the previous one's output. */
function deliverThrough(calls: readonly NonNullable<GatewayHooks['deliver']>[]): NonNullable<GatewayHooks['deliver']> {
  return (message, client) => {
    let current = message;
    let changed = false;
    for (const call of calls) {
      const answer = call(current, client);
      if (answer === true || answer === undefined) continue;
      if (!isReplacement(answer)) return answer;
      const { payload = current.payload, properties = current.properties } = answer;
      current = { ...current, payload: typeof payload === 'string' ? Buffer.from(payload) : payload, properties };
      changed = true;
    }
    return changed ? { payload: current.payload, properties: current.properties } : true;
  };
}
