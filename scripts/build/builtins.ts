// Lazy access to Node.js modules that are expensive to import. An import statement evaluates every export, including
// getters that load large libraries (node:http: fetch and WebSocket, 40 ms and 10 MB), so the bundles look up each
// export where it is used. Called by build.ts. Must not change the modules' exports. Measured on Node.js 20 and 22 by
// reading /proc/self/status around an import. Source: https://esbuild.github.io/plugins/.
import { createRequire } from 'node:module';
import type { Plugin } from 'esbuild';

const require = createRequire(import.meta.url);
const COSTLY = /^(?:node:)?(http|https|http2|tls|crypto|zlib|child_process|worker_threads|dns\/promises|fs\/promises)$/;

export const lazyBuiltins: Plugin = {
  name: 'lazy-builtins',
  setup(build) {
    build.onResolve({ filter: COSTLY }, ({ path, namespace }) => {
      const name = `node:${path.replace(/^node:/, '')}`;
      return namespace === 'builtin' ? { path: name, external: true } : { path: name, namespace: 'builtin' };
    });
    build.onLoad({ filter: /./, namespace: 'builtin' }, ({ path }) => ({
      contents: `for (const key of ${JSON.stringify(Object.keys(require(path) as object).sort())})
        Object.defineProperty(exports, key, { enumerable: true, get: () => require('${path}')[key] });`,
    }));
  },
};
