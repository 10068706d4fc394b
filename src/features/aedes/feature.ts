// The second engine of the broker.
import type { Feature } from '../feature.ts';
import { checkEngine } from './keys.ts';

const MESSAGES = {
  'BRK-SHARE': 'a message or its queue could not be stored or sent to the other gateways of the broker',
  'BRK-REDIS': 'a connection to Redis failed; retrying',
};

export const AEDES_FEATURE: Feature = {
  name: 'aedes',
  log: { texts: MESSAGES, events: { 'BRK-REDIS': 'alarm' } },
  keys: { check: (root, sink, { persistence }) => checkEngine(root, persistence.enable, sink) },
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
}
