// Types of the effective configuration of rules and their tables, as exported by config/config.ts. Keys, their types
// and descriptions are in schema.ts and tables/keys/schema.ts.

import type { DatabaseServer } from '../../../core/base/net/database-url.ts';
import type { ClientTls } from '../../../core/base/net/tls-files.ts';
import type { Position } from '../../../gateway/config/problem.ts';
import type { Effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { TABLE } from '../../tables/keys/schema.ts';
import type { RULE } from './schema.ts';

export interface Shifts {
  /** Their starts, in ascending minutes of the local day. */
  readonly minutes: readonly number[];
  readonly zone: string;
}

export type RuleConfig = Omit<Effective<ValueOf<typeof RULE>>, 'window'> & {
  readonly name: string;
  /** With shifts, the length of the longest one. */
  readonly windowMs: number;
  readonly shifts?: Shifts;
  /** Source positions of the keys that hold expressions and topics. */
  readonly places: Readonly<Record<string, Position>>;
  readonly source: Position;
};

export type TableConfig = Omit<Effective<ValueOf<typeof TABLE>>, 'table' | 'ssl'> & {
  readonly name: string;
  /** Its name in the database. */
  readonly table: string;
  /** null = it is in an SQLite file. */
  readonly server: DatabaseServer | null;
  readonly tls: ClientTls | null;
  readonly source: Position;
};
