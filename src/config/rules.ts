// Types of the effective rule configuration, as exported by config.ts. Made by config/build/rules.ts; read by
// gateway/optional/rules.ts. Keys, their types and descriptions are in config/schema/rules.ts.
import type { Position } from './problem.ts';
import type { Effective } from './schema/effective.ts';
import type { ValueOf } from './schema/key.ts';
import type { RULE } from './schema/rules.ts';

export type RuleConfig = Effective<ValueOf<typeof RULE>> & {
  readonly name: string;
  /** For NanoMQ's SQL: a missing field is omitted or false instead of an error. */
  readonly lenient: boolean;
  /** Source positions of the keys that hold expressions and topics. */
  readonly places: Readonly<Record<string, Position>>;
  readonly source: Position;
};
