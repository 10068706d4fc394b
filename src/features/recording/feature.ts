// Recorded messages, and the history of figures and events.

import { HARMLESS } from '../../gateway/config/schema/access.ts';
import { withAccess } from '../../gateway/config/schema/blocks.ts';
import type { Feature } from '../feature.ts';
import { buildRecord, RECORD, type RecordConfig } from './keys.ts';
import type { PAST_ROUTES } from './routes/routes.ts';

const MESSAGES = {
  'ARC-DAMAGED': 'the file of recordings and history was damaged; it was set aside and a new one created',
  'ARC-FAILED': 'recordings and history cannot be written',
  'ARC-SHORT': 'the disk is nearly full: new recorded messages replace the oldest before record.max_size is reached',
  'ARC-RECOVERED': 'recordings and history can be written again',
  'REC-MISSED': 'messages were not recorded because the disk was too slow',
};

const SECTIONS = { record: withAccess(HARMLESS, RECORD) };

export const RECORDING_FEATURE: Feature = {
  name: 'recording',
  log: {
    texts: MESSAGES,
    events: {
      'ARC-DAMAGED': 'alarm',
      'ARC-FAILED': 'alarm',
      'ARC-SHORT': 'alarm',
      'ARC-RECOVERED': 'alarm',
      'REC-MISSED': 'alarm',
    },
  },
  keys: {
    after: 'persistence',
    sections: SECTIONS,
    build: (root, sink, { persistence }) => ({ record: buildRecord(root, persistence, sink) }),
  },
  routes: {
    after: 'sparkplug',
    load: async () => (await import('./routes/routes.ts')).PAST_ROUTES,
  },
  ctl: [
    { name: 'recording', after: 'queue', load: async () => (await import('./cli/recording.ts')).addRecordingCommands },
    { name: 'events', after: 'sparkplug', load: async () => (await import('./cli/events.ts')).addEventsCommand },
  ],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly record: RecordConfig;
  }
  interface DeclaredRoutes {
    readonly recording: typeof PAST_ROUTES;
  }
}
