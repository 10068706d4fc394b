// Follows the nodes and metrics of Sparkplug B.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import { type Effective, effective } from '../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../gateway/config/schema/key.ts';
import type { Feature } from '../feature.ts';
import { SPARKPLUG } from './keys.ts';
import type { SPARKPLUG_ROUTES } from './routes.ts';
import type { Sparkplug } from './service.ts';

const MESSAGES = {
  'SPB-PROBLEM': 'a Sparkplug message could not be tracked',
};

const SECTIONS = { sparkplug: withAccess(HARMLESS, SPARKPLUG) };

export const SPARKPLUG_FEATURE: Feature = {
  name: 'sparkplug',
  log: { texts: MESSAGES },
  keys: {
    after: 'persistence',
    sections: SECTIONS,
    build: (root) => ({ sparkplug: effective(SPARKPLUG, root.sparkplug) }),
  },
  parts: [
    {
      name: 'sparkplug',
      stage: 'receiver',
      isUsed: ({ sparkplug }) => sparkplug.enable,
      load: async (wiring) => (await import('./part.ts')).sparkplugPart(wiring),
    },
    {
      name: 'sparkplug state',
      stage: 'door',
      isUsed: ({ sparkplug }) => sparkplug.enable,
      load: async (wiring) => (await import('./part.ts')).statePart(wiring),
    },
  ],
  routes: { after: 'topic', load: async () => (await import('./routes.ts')).SPARKPLUG_ROUTES },
  ctl: [{ name: 'sparkplug', after: 'user', load: async () => (await import('./cli.ts')).addSparkplugCommands }],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly sparkplug: Effective<ValueOf<typeof SPARKPLUG>>;
  }
  interface DeclaredRoutes {
    readonly sparkplug: typeof SPARKPLUG_ROUTES;
  }
  interface DeclaredOffers {
    sparkplug?: Sparkplug;
  }
}
