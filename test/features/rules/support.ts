// Shared helpers for rule tests.
import type { RuleOptions, RuleTarget, RuleTargets } from '../../../src/features/rules/rules.ts';

export const RULE: RuleOptions = {
  name: 'r',
  enable: true,
  from: ['#'],
  each: '',
  silentForMs: 0,
  forMs: 0,
  everyMs: 0,
  holdMs: null,
  windowMs: 0,
  value: '',
  time: '',
  waitMs: null,
  where: '',
  set: [],
  payload: 'auto',
  to: 'out',
  fallbackTopic: '',
  toNng: '',
  toWebhook: false,
  toTable: '',
  qos: null,
  retain: false,
  changed: '',
  by: 0,
  throttleMs: 0,
  maxValues: 20_000,
  lenient: false,
};

/** Every target exists, and passes its results to `take`. */
export function targetsFor(take: RuleTarget['take']): RuleTargets {
  return {
    find: () => ({ refusal: () => null, take }),
    mayRefuse: () => false,
    barrier: () => {},
    tap: () => () => {},
  };
}
