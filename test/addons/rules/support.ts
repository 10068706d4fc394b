// Shared helpers for rule tests.
import type { RuleTargets } from '../../../src/addons/rules/output.ts';
import type { RuleOptions } from '../../../src/addons/rules/rules.ts';

export const RULE: RuleOptions = {
  name: 'r',
  enable: true,
  from: ['#'],
  each: '',
  silentForMs: 0,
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

/** Targets that take everything. */
export const NO_TARGETS: RuleTargets = {
  nng: () => true,
  webhook: () => true,
  table: () => true,
  refusal: () => null,
  mayRefuse: () => false,
  barrier: () => {},
  tap: () => () => {},
};
