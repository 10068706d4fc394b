// REST documents as the pages combine them: the keys of a configuration block, which the REST shapes leave open, with
// the status of its bridge or rule. All other REST types come from the route files in admin/api.

import type { RULE } from '../../../features/rules/keys/schema.ts';
import type { RuleStatusJson } from '../../../features/rules/routes.ts';
import type { MQTT_BRIDGE } from '../../../features/uplinks/keys/schema.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type * as nng from '../../../gateway/config/schema/nng.ts';
import type { CheckedRoot } from '../../../gateway/config/schema/schema.ts';
import type { NngDirection } from '../../admin/admin.ts';
import type { BridgeStatusJson } from '../../admin/api/bridges.ts';
import type { TopicValueJson, TotalsJson, TrafficJson } from '../../admin/api/topics.ts';
import type { KeysOf } from './block.ts';

/** A block of the configuration in JSON, where a map is an object. */
type Shown<Block> = {
  readonly [Key in keyof Block]?: Block[Key] extends ReadonlyMap<string, infer Item>
    ? Record<string, Item>
    : Block[Key];
};

/** A rule of a bridge. The pages read only keys of a receiving NNG rule, and those about the result of work. */
export type Rule = Shown<
  ValueOf<typeof nng.SUBSCRIPTION> & Pick<ValueOf<typeof nng.WORK>, 'result_topic' | 'result_qos'>
>;

/** The lists of rules in a req bridge. */
export type ReqList = 'work' | 'requests';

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

export type NngBridgeKey = KeysOf<(typeof nng)[`NNG_${Uppercase<NngDirection>}`]>;
type BridgeKey = Exclude<NngBridgeKey | KeysOf<typeof MQTT_BRIDGE>, keyof BridgeActivity>;

/** A bridge with its document. */
export interface Bridge extends BridgeActivity, Readonly<Partial<Record<BridgeKey, unknown>>> {
  readonly forwards?: readonly Rule[];
  readonly subscription?: readonly Rule[];
}

/** A rule of the gateway with its document and counters. */
export type RuleRow = RuleStatusJson & Shown<ValueOf<typeof RULE>>;

/** The data of GET /config. */
export type ConfigTree = Shown<CheckedRoot>;

/** Traffic on one or more topics. Only operators get `value`. */
export type Traffic = TotalsJson & Partial<Pick<TopicValueJson, 'value'>>;
export type Topic = TrafficJson | TopicValueJson;
