// Finds out whether a start could load the plugins of a configuration, without running their hooks.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { statSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import type { Loaded } from '../../gateway/config/config.ts';
import { trusted } from './trust.ts';

const PLUGIN_MS = 10_000;

export function pluginFiles({ config, files }: Loaded): string[] {
  return config.plugins.map((plugin) => path.resolve(path.dirname(files[0] ?? '.'), plugin));
}

/** Throws CFG-INVALID. */
export async function tryPlugins(loaded: Loaded): Promise<void> {
  for (const file of pluginFiles(loaded)) await tryPlugin(trusted(file));
}

/**
 * Like tryPlugins(), but runs none of their code, which may need a port or a device that the running gateway holds.
 * Root may be asking on behalf of a service, so the owner of a plugin then stands for the gateway's user.
 */
export async function inspectPlugins(loaded: Loaded): Promise<void> {
  for (const file of pluginFiles(loaded)) {
    const real = trusted(file, process.getuid?.() || statSync(file, { throwIfNoEntry: false })?.uid);
    // Node.js checks the syntax of JavaScript only.
    if (!/\.[cm]?js$/.test(real)) continue;
    await promisify(execFile)(process.execPath, ['--check', real]).catch((error: Error) => {
      const why = /^SyntaxError: .*/m.exec(error.message)?.[0] ?? errorText(error);
      throw new GatewayError('CFG-INVALID', `plugins: ${file}: ${why}`, error);
    });
  }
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
