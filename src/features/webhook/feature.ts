// Posts events and the results of rules to HTTP services.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import type { Feature } from '../feature.ts';
import {
  buildNamedWebhooks,
  buildWebhook,
  type NamedWebhookConfig,
  WEBHOOK,
  WEBHOOKS,
  type WebhookConfig,
} from './keys.ts';
import type { WEBHOOK_ROUTES } from './routes.ts';
import type { Webhook } from './webhook.ts';

const MESSAGES = {
  'HOOK-DROPPED': 'webhook events are dropped',
  'HOOK-SILENT': 'these webhook events are not supported and never sent',
  'HOOK-DOWN': 'a webhook takes no messages, for the reason given; they are queued',
  'HOOK-DEFERRED': 'the webhook keeps refusing an event while it takes others; later ones of its client wait',
  'HOOK-UP': 'the webhook has recovered',
};

const SECTIONS = { webhook: withAccess(HARMLESS, WEBHOOK), webhooks: withAccess(HARMLESS, WEBHOOKS) };

export const WEBHOOK_FEATURE: Feature = {
  name: 'webhook',
  uses: ['rules'],
  log: { texts: MESSAGES, events: { 'HOOK-DROPPED': 'alarm', 'HOOK-DOWN': 'alarm', 'HOOK-UP': 'alarm' } },
  keys: {
    after: 'metrics',
    sections: SECTIONS,
    build: (root, sink) => ({ webhook: buildWebhook(root, sink), webhooks: buildNamedWebhooks(root, sink) }),
  },
  parts: [
    {
      name: 'webhook',
      stage: 'receiver',
      isUsed: ({ webhook, webhooks }) => webhook !== null || webhooks.length > 0,
      load: async (wiring) => new (await import('./part.ts')).WebhookPart(wiring),
    },
  ],
  routes: { after: 'nng', load: async () => (await import('./routes.ts')).WEBHOOK_ROUTES },
  ctl: [{ name: 'webhook', after: 'queue', load: async () => (await import('./cli.ts')).addWebhookCommands }],
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly webhook: WebhookConfig | null;
    readonly webhooks: readonly NamedWebhookConfig[];
  }
  interface DeclaredRoutes {
    readonly webhook: typeof WEBHOOK_ROUTES;
  }
  interface DeclaredOffers {
    /** The running ones by name; null stands for the block `webhook`. */
    webhooks?: ReadonlyMap<string | null, Webhook>;
  }
}
