// Rules that filter, reshape and aggregate messages.
import type { Feature } from '../feature.ts';
import { buildRules } from './keys/build.ts';
import type { RuleConfig } from './keys/config.ts';
import { RULES } from './keys/schema.ts';
import type { RULE_ROUTES } from './routes.ts';

const MESSAGES = {
  'RULE-NULL': 'a rule writes NULL where a field is missing or an expression fails; further cases are only counted',
  'RULE-ERROR': 'a rule cannot be applied to a message',
  'RULE-LOOP': 'rules form a loop; the message is not processed further',
  'RULE-LATE': 'a reading has come after its window closed, and is left out',
  'RULE-TIME': 'the time of a reading is missing or wrong, so it joins the open window, or counts by its arrival',
  'RULE-ZONE': 'the clock of a device is steadily hours off; give it the zone of the gateway, or remove the key time',
  'RULE-LOCAL': 'shifts and days are counted in this time zone',
  'RULE-TZ': 'the time zone of the gateway is not the one that the system has, so shifts and days begin at wrong times',
  'RULE-JUMP': 'a counter has made a step far larger than any before; it was dropped if the counter returned',
  'RULE-BEHIND': 'the clock is behind the stored windows, so their time goes on from there until the clock is set',
  'RULE-SERIES': 'a rule has no room for the window or the value of another topic or item, so this reading is left out',
  'RULE-CLOCK': 'the clock was set back by more than a window, so all windows were closed and a start may repeat',
  'RULE-STATE': 'stored windows, values, alarms or results of rules cannot be read, and are dropped',
  'RULE-UNWATCHED': 'a rule with silent_for or for has no room for another topic, so this topic is not watched',
};

const SECTIONS = { rules: RULES };

export const RULES_FEATURE: Feature = {
  name: 'rules',
  uses: ['recording', 'tables'],
  log: { texts: MESSAGES, events: { 'RULE-ERROR': 'alarm', 'RULE-LOOP': 'alarm' } },
  keys: {
    after: 'bridges',
    sections: SECTIONS,
    build: (root, sink, { isOwn }) => ({ rules: buildRules(root, isOwn, sink) }),
  },
  routes: { after: 'nng', load: async () => (await import('./routes.ts')).RULE_ROUTES },
  ctl: [{ name: 'rule', after: 'queue', load: async () => (await import('./cli.ts')).addRuleCommands }],
  console: 'console/page.tsx',
};

declare module '../../core/base/declared.ts' {
  interface DeclaredMessages extends Readonly<typeof MESSAGES> {}
  interface DeclaredSections extends Readonly<typeof SECTIONS> {}
  interface DeclaredConfig {
    readonly rules: readonly RuleConfig[];
  }
  interface DeclaredRoutes {
    readonly rules: typeof RULE_ROUTES;
  }
}
