// The rules and counters of any kind of bridge, by direction. Pure; used by the bridge diagrams.

import { isSoundState } from '../../../core/base/bridge-state.ts';
import type { RuleCountersJson } from '../../admin/api/bridges.ts';
import type { BridgeActivity } from './types.ts';

/** out: from local MQTT to the peer or remote broker; in: the reverse. */
export type Way = 'out' | 'in';

export interface Track {
  readonly way: Way;
  readonly counters: RuleCountersJson;
  /** Identifies the rule across all bridges. */
  readonly key: string;
}

/** Whether a bridge of this type has rules that send (`forwards`), and rules that receive (`subscription`). */
export function waysOf(type: string | null): readonly Way[] {
  if (type === 'req' || type === 'rep') return [];
  if (type === 'pub' || type === 'push') return ['out'];
  return type === 'sub' || type === 'pull' ? ['in'] : ['out', 'in'];
}

export function trackKey(bridge: Pick<BridgeActivity, 'kind' | 'type' | 'name'>, way: Way, index: number): string {
  return `${bridge.kind}/${bridge.type ?? ''}/${bridge.name}/${way}/${index}`;
}

/** Where a bridge stands in the configuration. */
export function pathOf({ kind, type, name }: Pick<BridgeActivity, 'kind' | 'type' | 'name'>): string[] {
  return ['bridges', kind, ...(type === null ? [] : [type]), name];
}

/** All rules of a bridge. In a two-way bridge, `rules` holds the sending ones and the receiving ones are separate. */
export function tracksOf(bridge: BridgeActivity): Track[] {
  const ways = waysOf(bridge.type);
  const made = (way: Way, list: readonly RuleCountersJson[] | undefined): Track[] =>
    (list ?? []).map((counters) => ({ way, counters, key: trackKey(bridge, way, counters.index) }));
  if (ways.length === 1) return made(ways[0], bridge.rules);
  return [...made('out', bridge.rules), ...made('in', bridge.taking ?? bridge.remote?.fetching)];
}

/** A label for a bridge's protocols and direction. */
export function directionOf({ kind, type }: Pick<BridgeActivity, 'kind' | 'type'>): string {
  if (kind === 'mqtt') return 'MQTT ↔ MQTT';
  const ways = waysOf(type);
  const arrow = ways.length !== 1 ? 'MQTT ↔ NNG' : ways[0] === 'out' ? 'MQTT → NNG' : 'NNG → MQTT';
  return type === 'pub' || type === 'sub' ? arrow : `${arrow} (${type ?? ''})`;
}

/** An error says more than the stall that follows from it. */
export function shownState({ state, stalled, last_error }: BridgeActivity): string {
  // The last error of a bridge that is up is the mistake of a peer, which does not explain a stall.
  const isUp = isSoundState(state);
  return stalled === true && (isUp || last_error === null) ? 'stalled' : state;
}
