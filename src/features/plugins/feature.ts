// The hooks of a plugin or of an embedding program.
import type { Feature } from '../feature.ts';

const MESSAGES = {
  'PLUGIN-LOADED': 'plugin loaded',
  'PLUGIN-SAYS': 'message from a plugin',
  'PLUGIN-SLOW': 'a plugin hook blocked the event loop',
  'PLUGIN-FAILED': 'uncaught error in a plugin; the gateway keeps running',
};

export const PLUGINS_FEATURE: Feature = {
  name: 'plugins',
  log: { texts: MESSAGES, events: { 'PLUGIN-SLOW': 'alarm', 'PLUGIN-FAILED': 'alarm' } },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
}
