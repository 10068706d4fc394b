// The descriptions of all configuration keys in Chinese. Loaded by the page of the configuration when that is the
// language: nobody else needs these texts.

import { ADDON_KEYS } from './addons.ts';
import { BRIDGE_KEYS } from './bridges.ts';
import { BROKER_KEYS } from './broker.ts';
import { PROXY_KEYS } from './proxy.ts';
import { QUEUE_KEYS } from './queue.ts';

export const KEY_TEXTS: Readonly<Record<string, string>> = {
  ...BROKER_KEYS,
  ...BRIDGE_KEYS,
  ...PROXY_KEYS,
  ...ADDON_KEYS,
  ...QUEUE_KEYS,
};
