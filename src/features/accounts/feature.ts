// Users, groups and roles that change at run time, in mosquitto's format.
import type { Feature } from '../feature.ts';
import type { ACCOUNT_ROUTES } from './routes.ts';

export const ACCOUNTS_FEATURE: Feature = {
  name: 'accounts',
  routes: { after: 'user', load: async () => (await import('./routes.ts')).ACCOUNT_ROUTES },
  ctl: [{ name: 'mqtt', after: 'queue', load: async () => (await import('./cli.ts')).addAccountCommands }],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredRoutes {
    readonly accounts: typeof ACCOUNT_ROUTES;
  }
}
