// Starts a worker thread from its bundle, or from its TypeScript source in development and tests.
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { Worker } from 'node:worker_threads';

/** The thread's heap limits on a small machine; batches and packs are off-heap. */
const SMALL_LIMITS = { maxYoungGenerationSizeMb: 2, maxOldGenerationSizeMb: 64 };

/** `options` becomes the `workerData` of the thread; `small` limits its heap. */
export function spawnThread(name: string, url: URL, options: { readonly small?: boolean }): Worker {
  const common = {
    workerData: options,
    ...(options.small ? { resourceLimits: SMALL_LIMITS } : {}),
    name,
    // node:sqlite announces itself as experimental; that line is of no use to an operator.
    execArgv: ['--disable-warning=ExperimentalWarning'],
  };
  if (!url.pathname.endsWith('.ts')) return new Worker(url, common);
  // A thread does not inherit the loader for TypeScript: it registers its own first.
  const loader = createRequire(import.meta.url)
    .resolve('tsx/esm/api')
    .replace(/\.cjs$/, '.mjs');
  const load = (module: string): string => `import(${JSON.stringify(module)})`;
  const code = `${load(pathToFileURL(loader).href)}.then((tsx) => { tsx.register(); return ${load(url.href)}; });`;
  return new Worker(code, { ...common, eval: true });
}
