// Posts events and the results of rules to an HTTP service.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import type { Feature } from '../feature.ts';
import { buildWebhook, WEBHOOK, type WebhookConfig } from './keys.ts';

const MESSAGES = {
  'HOOK-DROPPED': 'webhook events are dropped',
  'HOOK-SILENT': 'these webhook events are not supported and never sent',
  'HOOK-DOWN': 'the webhook does not answer; events are queued',
  'HOOK-DEFERRED': 'the webhook keeps refusing an event while it takes others; later ones of its client wait',
  'HOOK-UP': 'the webhook has recovered',
};

const SECTIONS = { webhook: withAccess(HARMLESS, WEBHOOK) };

export const WEBHOOK_FEATURE: Feature = {
  name: 'webhook',
  uses: ['rules'],
  log: { texts: MESSAGES, events: { 'HOOK-DROPPED': 'alarm', 'HOOK-DOWN': 'alarm', 'HOOK-UP': 'alarm' } },
  keys: { after: 'metrics', sections: SECTIONS, build: (root, sink) => ({ webhook: buildWebhook(root, sink) }) },
  parts: [
    {
      name: 'webhook',
      stage: 'receiver',
      isUsed: ({ webhook }) => webhook !== null,
      load: async (wiring) => new (await import('./part.ts')).WebhookPart(wiring),
    },
  ],
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly webhook: WebhookConfig | null;
  }
}
