// /healthz and /readyz: liveness and readiness. Called by routes.ts. Public, so they reveal no names: use the API to
// find the failing bridge, listener or file. Cheap: reads only existing flags.

import type { BridgeView, ConsoleOptions } from '../console.ts';
import { type Answer, json } from '../http/answer.ts';
import { type ApiRoute, type Call, get } from '../http/route.ts';

type Part = 'gateway' | 'listeners' | 'store' | 'bridges';

function isUp({ enabled, state }: BridgeView): boolean {
  return !enabled || state === 'listening' || state === 'connected';
}

function bridgesUp({ bridges }: ConsoleOptions): boolean {
  for (const view of bridges.list()) if (!isUp(view)) return false;
  return true;
}

/** Ready = started and not stopping, all listeners open, store writable, all enabled bridges listening or connected. */
function readiness(options: ConsoleOptions, call: Call): Answer {
  const { metrics, ready, listening } = options;
  const parts: Record<Part, boolean> = {
    gateway: ready(),
    listeners: listening?.() ?? true,
    store: metrics.value('tidegate_store_ok') !== 0,
    bridges: call.query.get('bridges') === 'false' || bridgesUp(options),
  };
  const isReady = Object.values(parts).every((up) => up);
  const words = Object.fromEntries(Object.entries(parts).map(([part, up]) => [part, up ? 'ok' : 'down']));
  return json({ status: isReady ? 'ok' : 'unavailable', ...words }, isReady ? 200 : 503);
}

export function healthRoutes(options: ConsoleOptions): ApiRoute[] {
  return [
    get('/healthz', 'the process answers', () => json({ status: 'ok' }), 'public'),
    get(
      '/readyz',
      'readiness: started, listeners open, store accepting messages, bridges up',
      (call) => readiness(options, call),
      'public',
      [{ name: 'bridges', text: 'false: ignore the state of bridges', type: 'boolean' }],
    ),
  ];
}
