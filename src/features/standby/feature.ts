// A second gateway that takes over through PostgreSQL.
import type { Feature } from '../feature.ts';
import type { CLUSTER_ROUTES } from './routes.ts';

const MESSAGES = {
  'CLU-OWNER': 'this gateway owns the broker',
  'CLU-STANDBY': 'this gateway stands by',
  'CLU-STANDBY-FAILED': 'this gateway stands by without console, metrics and proxies, which cannot start; retrying',
  'CLU-HAND-OVER': 'the owner makes way for a standby',
  'CLU-FENCED': 'the owner has lost its lease; it closes its connections and stands by',
  'CLU-UNFIT': 'this standby could not take over: its rehearsal has failed',
  'CLU-FAILED': 'the take-over failed, or would fail; the lease stays free',
  'CLU-DATABASE': 'PostgreSQL cannot be used; retrying',
  'CLU-FILE': "a file is replaced with the last owner's",
};

export const STANDBY_FEATURE: Feature = {
  name: 'standby',
  uses: ['accounts', 'plugins'],
  log: { texts: MESSAGES },
  routes: { after: 'status', load: async () => (await import('./routes.ts')).CLUSTER_ROUTES },
  ctl: [{ name: 'cluster', after: 'follow', load: async () => (await import('./cli/cluster.ts')).addClusterCommands }],
  doctor: {
    after: 'disk',
    check: async ({ loaded: { config } }) =>
      config.persistence.url === '' ? [] : (await import('./doctor.ts')).checkDatabase(config),
  },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredRoutes {
    readonly standby: typeof CLUSTER_ROUTES;
  }
}
