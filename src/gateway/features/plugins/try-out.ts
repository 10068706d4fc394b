// Finds out whether a start could load the plugins of a configuration, without running their hooks.
import { once } from 'node:events';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';
import { errorText, GatewayError } from '../../../base/errors.ts';
import type { Loaded } from '../../../config/config.ts';
import { trusted } from './trust.ts';

const PLUGIN_MS = 10_000;

export function pluginFiles({ config, files }: Loaded): string[] {
  return config.plugins.map((plugin) => path.resolve(path.dirname(files[0] ?? '.'), plugin));
}

/** Throws CFG-INVALID. */
export async function tryPlugins(loaded: Loaded): Promise<void> {
  for (const file of pluginFiles(loaded)) await tryPlugin(trusted(file));
}

/** Imports it in a thread, since a process never forgets a module. Its function is not called. */
async function tryPlugin(file: string): Promise<void> {
  const script = `const { parentPort, workerData } = require('node:worker_threads');
    import(workerData).then((module) => parentPort.postMessage(module.default !== undefined));`;
  const worker = new Worker(script, { eval: true, workerData: pathToFileURL(file).href, stdout: true, stderr: true });
  try {
    const [hasDefault] = await once(
      worker.on('error', () => {}),
      'message',
      { signal: AbortSignal.timeout(PLUGIN_MS) },
    );
    if (!hasDefault) throw new Error('it has no default export');
  } catch (error) {
    throw new GatewayError('CFG-INVALID', `plugins: ${file}: ${errorText(error)}`, error);
  } finally {
    void worker.terminate();
  }
}
