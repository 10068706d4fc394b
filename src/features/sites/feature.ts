// Manages many gateways through their uplinks.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import { type Effective, effective } from '../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../gateway/config/schema/key.ts';
import type { Feature } from '../feature.ts';
import { checkSite } from './keys/build.ts';
import { REMOTE_CHANGES, SITE, SITES, type SiteConfig } from './keys/schema.ts';
import type { SITE_ROUTES } from './routes.ts';

const MESSAGES = {
  'SITE-REQUEST': 'signed request received through the uplink',
  'SITE-REFUSED': 'request through the uplink refused',
  'SITE-DUPLICATE': 'another gateway uses the name of this site',
  'SITE-LIMIT': 'report of a site ignored: sites.max_sites is reached',
};

const SECTIONS = {
  site: SITE,
  sites: withAccess(HARMLESS, SITES),
  remote_changes: withAccess(HARMLESS, REMOTE_CHANGES),
};

export const SITES_FEATURE: Feature = {
  name: 'sites',
  uses: ['standby', 'uplinks'],
  log: { texts: MESSAGES, repeated: ['SITE-REFUSED'], events: { 'SITE-DUPLICATE': 'alarm' } },
  keys: {
    after: 'http_server',
    sections: SECTIONS,
    build: (root) => ({
      site: effective(SITE, root.site),
      sites: effective(SITES, root.sites),
      remoteChanges: effective(REMOTE_CHANGES, root.remote_changes),
    }),
    check: checkSite,
  },
  routes: { after: 'status', load: async () => (await import('./routes.ts')).SITE_ROUTES },
  commands: [
    {
      name: 'sites',
      after: 'ctl',
      summary: 'list and change many gateways through their broker',
      load: async () => (await import('./cli/sites.ts')).registerSites,
    },
  ],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly site: SiteConfig | null;
    readonly sites: Effective<ValueOf<typeof SITES>>;
    readonly remoteChanges: Effective<ValueOf<typeof REMOTE_CHANGES>>;
  }
  interface DeclaredRoutes {
    readonly sites: typeof SITE_ROUTES;
  }
}
