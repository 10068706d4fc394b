// Tries the connection of a bridge step by step.
import type { Feature } from '../feature.ts';
import type { PROBE_ROUTES } from './routes.ts';

export const CONNECTION_TEST_FEATURE: Feature = {
  name: 'connection-test',
  uses: ['uplinks'],
  routes: { after: 'nng', load: async () => (await import('./routes.ts')).PROBE_ROUTES },
  doctor: {
    after: 'interfaces',
    check: async (examination) => (examination.dials ? (await import('./doctor.ts')).checkPeers(examination) : []),
  },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredRoutes {
    readonly 'connection-test': typeof PROBE_ROUTES;
  }
}
