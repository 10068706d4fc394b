// REST documents as the pages combine them: the keys of a configuration block, which the REST shapes leave open, with
// the status of its bridge or rule. All other REST types come from the route files in console/api.

import type { NngDirection } from '../../../admin/admin.ts';
import type { BridgeStatusJson } from '../../../admin/api/bridges.ts';
import type { RuleStatusJson } from '../../../admin/api/rules.ts';
import type { TopicValueJson, TotalsJson, TrafficJson } from '../../../admin/api/topics.ts';

export interface Rule {
  readonly enable?: boolean;
  readonly local_topic?: string;
  readonly remote_topic?: string;
  readonly nng_delimiter?: string;
  readonly qos?: number;
  readonly retain?: boolean | string;
  readonly match?: string;
  readonly from?: string;
  readonly [key: string]: unknown;
}

/** The pages do not count on the other fields of a status. */
type BasicField = 'name' | 'enable' | 'state' | 'last_error';

/** A bridge's state, as reported by the event stream. */
export interface BridgeActivity
  extends Partial<Omit<BridgeStatusJson, 'type' | BasicField>>,
    Pick<BridgeStatusJson, BasicField> {
  readonly kind: 'nng' | 'mqtt';
  /** null for bridges to remote brokers. */
  readonly type: NngDirection | null;
}

/** A bridge with its document. */
export interface Bridge extends BridgeActivity {
  readonly mode?: string;
  readonly forwards?: readonly Rule[];
  readonly subscription?: readonly Rule[];
  readonly [key: string]: unknown;
}

/** A rule of the gateway with its document and counters. */
export interface RuleRow extends RuleStatusJson {
  readonly from?: string | readonly string[];
  readonly where?: string;
  readonly set?: Readonly<Record<string, string>>;
  readonly to?: string;
  readonly to_nng?: string;
  readonly changed?: string;
  readonly [key: string]: unknown;
}

/** Traffic on one or more topics. Only operators get `value`. */
export type Traffic = TotalsJson & Partial<Pick<TopicValueJson, 'value'>>;
export type Topic = TrafficJson | TopicValueJson;
