// Third-party code: merges the hooks of plugins and an embedding program. Also attributes uncaught errors to plugins.
// Built by gateway.ts. Plugin support is loaded only if plugins are configured.
import path from 'node:path';
import type { HookDeps } from '../../core/auth/hooks.ts';
import { errorText } from '../../core/base/errors.ts';
import type { Loaded } from '../../gateway/config/config.ts';
import { type GatewayHooks, ProgramHooks } from './hooks.ts';
import { isOfFile, PluginsFailed } from './own-error.ts';
import type { Plugin } from './plugins.ts';

export class Extensions {
  private readonly own: GatewayHooks | null;
  private readonly deps: HookDeps;
  private readonly plugins: Plugin[] = [];

  /** `own`: the embedding program's hooks. */
  constructor(own: GatewayHooks | null, deps: HookDeps) {
    this.own = own;
    this.deps = deps;
  }

  /** Plugin hooks run first, then the embedding program's. Returns null if there are none. */
  async load({ config, file }: Loaded): Promise<ProgramHooks | null> {
    const { own, deps } = this;
    if (config.plugins.length === 0) return own === null ? null : new ProgramHooks(own, deps);
    const { loadPlugins, together } = await import('./plugins.ts');
    const { log, metrics, clock } = deps;
    const folder = file === null ? process.cwd() : path.dirname(path.resolve(file));
    const loading = (plugin: Plugin): void => void this.plugins.push(plugin);
    const hooks = await loadPlugins(config.plugins, folder, { log, metrics, mono: () => clock.mono(), loading }).catch(
      (error: unknown) => Promise.reject(new PluginsFailed(error)),
    );
    const all = together([...hooks, ...(own === null ? [] : [own])]);
    return all === null ? null : new ProgramHooks(all, deps);
  }

  /** True if an uncaught error came from a plugin, and so does not imply corrupt gateway state. */
  survives(error: unknown): boolean {
    const plugin = this.plugins.find(({ file, scope }) => scope.getStore() || isOfFile(error, file));
    if (plugin === undefined) return false;
    this.deps.log('error', 'PLUGIN-FAILED', { plugin: plugin.name, error: errorText(error) });
    return true;
  }
}
