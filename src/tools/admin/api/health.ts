// /healthz and /readyz: liveness and readiness. Public, so they reveal no names: use the API to find the failing
// bridge, listener or file. Cheap: reads only existing flags.

import * as v from 'valibot';
import { isSoundState } from '../../../core/base/bridge-state.ts';
import type { BridgeView, ConsoleOptions } from '../admin.ts';
import { type Answer, json } from '../http/answer.ts';
import { route } from '../http/route.ts';
import { annotated, FLAG, parameter, TEXT } from '../http/schema.ts';

type Part = 'gateway' | 'listeners' | 'store' | 'bridges';

function isUp({ enabled, state }: BridgeView): boolean {
  return !enabled || isSoundState(state);
}

function bridgesUp({ bridges }: ConsoleOptions): boolean {
  for (const view of bridges.list()) if (!isUp(view)) return false;
  return true;
}

/** Ready = started and not stopping, all listeners open, store writable, all enabled bridges in a sound state. */
function readiness(options: ConsoleOptions, withBridges: boolean, only?: 'lease' | 'listeners'): Answer {
  const { metrics, ready, listening, cluster } = options;
  const parts: Record<Part, boolean> = {
    gateway: ready(),
    listeners: listening?.() ?? true,
    store: metrics.value('tidegate_store_ok') !== 0 && cluster?.isStalled() !== true,
    bridges: !withBridges || bridgesUp(options),
  };
  const holdsLease = cluster?.holdsLease() ?? true;
  const needed = { all: Object.values(parts), listeners: [parts.gateway, parts.listeners], lease: [] }[only ?? 'all'];
  const isReady = holdsLease && needed.every((up) => up);
  const words = Object.fromEntries(Object.entries(parts).map(([part, up]) => [part, up ? 'ok' : 'down']));
  // The kinds of fault that are not named above. They do not keep the gateway from serving.
  const kinds = new Set((options.degraded?.() ?? []).map(({ part }) => part.split('.', 1)[0]));
  const degraded = [...kinds].filter((kind) => words[kind] !== 'down').join(' ');
  const more: Record<string, string> = degraded === '' ? {} : { degraded };
  if (cluster !== undefined) Object.assign(words, { role: cluster.role, lease: holdsLease ? 'ok' : 'none' });
  return json({ status: isReady ? 'ok' : 'unavailable', ...words, ...more }, isReady ? 200 : 503);
}

/** Not below /api/v4. */
export const HEALTH_ROUTES = [
  route('GET /healthz', {
    text: 'the process answers',
    role: 'public',
    produces: v.object({ status: TEXT }),
    handle: () => json({ status: 'ok' }),
  }),
  route('GET /readyz', {
    text: 'readiness: started, listeners open, store accepting messages, bridges up',
    role: 'public',
    query: {
      bridges: parameter('false: ignore the state of bridges', v.fallback(FLAG, true), true),
      only: parameter(
        'lease: only whether this gateway owns the broker; listeners: only whether clients can connect',
        v.picklist(['lease', 'listeners']),
      ),
    },
    produces: annotated(v.object({ status: TEXT }), { additionalProperties: { type: 'string' } }),
    handle: ({ query }, parts) => readiness(parts, query.bridges, query.only),
  }),
];
