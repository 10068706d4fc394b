// Every feature. Where two put something after the same entry, or a part into the same stage, this order decides.

import { ACCOUNTS_FEATURE } from './accounts/feature.ts';
import { AEDES_FEATURE } from './aedes/feature.ts';
import { BACKUP_FEATURE } from './backup/feature.ts';
import { CONNECTION_TEST_FEATURE } from './connection-test/feature.ts';
import type { Feature } from './feature.ts';
import { LOGINS_FEATURE } from './logins/feature.ts';
import { PLUGINS_FEATURE } from './plugins/feature.ts';
import { PROXY_FEATURE } from './proxy/feature.ts';
import { RECORDING_FEATURE } from './recording/feature.ts';
import { RULES_FEATURE } from './rules/feature.ts';
import { SITES_FEATURE } from './sites/feature.ts';
import { SPARKPLUG_FEATURE } from './sparkplug/feature.ts';
import { STANDBY_FEATURE } from './standby/feature.ts';
import { TABLES_FEATURE } from './tables/feature.ts';
import { TRACING_FEATURE } from './tracing/feature.ts';
import { UPLINKS_FEATURE } from './uplinks/feature.ts';
import { WEBHOOK_FEATURE } from './webhook/feature.ts';

export const FEATURES: readonly Feature[] = [
  UPLINKS_FEATURE,
  CONNECTION_TEST_FEATURE,
  RULES_FEATURE,
  RECORDING_FEATURE,
  ACCOUNTS_FEATURE,
  PROXY_FEATURE,
  SPARKPLUG_FEATURE,
  STANDBY_FEATURE,
  WEBHOOK_FEATURE,
  TABLES_FEATURE,
  TRACING_FEATURE,
  SITES_FEATURE,
  BACKUP_FEATURE,
  AEDES_FEATURE,
  PLUGINS_FEATURE,
  LOGINS_FEATURE,
];
