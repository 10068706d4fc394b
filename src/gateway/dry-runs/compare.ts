// What a change would cut: the recent traffic (traffic.ts) is evaluated under the running and under the next
// configuration (routing.ts, outlets.ts), and the difference is listed. The next one is judged as it will be once
// every client has connected again, so a change cannot hide behind connections that stay open.
//
//   1. Each client and peer must find its address and get in (lockouts.ts). A lockout stands for its traffic too.
//   2. Each topic of each source must reach the same receivers under the same names (losses.ts).
//   3. Nothing may be left behind in a store (store.ts).

import { setImmediate } from 'node:timers/promises';
import { Metrics } from '../../core/base/metrics.ts';
import { phrase } from '../../core/base/text/phrases.ts';
import type { CutJson } from '../../tools/admin/api/keeping.ts';
import type { Config } from '../config/config.ts';
import { same } from '../config/reload.ts';
import { changedAuthOptions } from '../options.ts';
import { buildPolicies } from '../policies.ts';
import { doubtsOf } from './doubts.ts';
import { cutOf, namesOf } from './list.ts';
import { Lockouts } from './lockouts.ts';
import { Losses } from './losses.ts';
import { ruleNames } from './outlets.ts';
import { withheldValues } from './retained.ts';
import { Routing } from './routing.ts';
import type { CompareParts } from './sides.ts';
import { leftBehind } from './store.ts';
import type { RecentTraffic } from './traffic.ts';

/** A comparison lets messages pass after this time. */
const SLICE_MS = 10;
const PARTIAL = 'there are too many topics or clients to remember them all, so the list of cuts may be incomplete';
const [MINUTE_MS, HOUR_MS, DAY_MS] = [60_000, 3_600_000, 86_400_000];

export interface Comparison {
  readonly cuts: readonly CutJson[];
  /** The keys of the listeners, proxies and bridges that are in use and change in a way that cannot be computed. */
  readonly untested: readonly string[];
  /** The topics, parties, logins and keys whose refusals and drops follow from the cuts. */
  readonly excused: readonly string[];
  readonly warnings: readonly string[];
  /** See doubts.ts. */
  readonly doubts: readonly string[];
}

/**
 * Throws if the files of users, rights or schemas that `next` names are invalid.
 * @param realms those after the change, if no file is to be read for them
 */
export async function compare(
  parts: CompareParts,
  traffic: RecentTraffic | null,
  next: Config,
  isRestart: boolean,
  realms?: Routing['realm'],
): Promise<Comparison> {
  const { clock, current } = parts;
  const access = parts.access();
  const [was, is] = await Promise.all([current.config, next].map((config) => buildPolicies(config, new Metrics())));
  // What the store's move does to the accounts is said of the change that asks for it, and of the restart.
  const movesStore = isRestart || !same(current.config.persistence, next.persistence);
  const openFile = movesStore ? undefined : access.accounts?.path;
  const options = changedAuthOptions(current.config, next, current.folder, openFile);
  const change = realms ? { preview: realms, abort() {} } : await access.prepare(options);
  let pausedMs = performance.now();
  const pause = async (): Promise<void> => {
    if (performance.now() - pausedMs < SLICE_MS) return;
    await setImmediate();
    pausedMs = performance.now();
  };
  try {
    const before = new Routing(current.config, (listener) => access.realm(listener), was, clock);
    const sides = { parts, traffic, before, after: new Routing(next, change.preview, is, clock), pause };
    const lockouts = new Lockouts(sides);
    const losses = new Losses(sides, lockouts);
    const cuts = [...leftBehind(parts, next, isRestart), ...(await lockouts.find()), ...(await losses.find())];
    return {
      cuts: cuts.map((cut) => cutOf(cut, lockouts.logins)),
      untested: [...lockouts.untested],
      excused: [...lockouts.excused, ...losses.excused],
      doubts: [...doubtsOf(sides), ...(await withheldValues(parts, next, change.preview))],
      warnings: [
        ...(traffic?.isPartial === true ? [PARTIAL] : []),
        ...shortMemory(parts),
        ...removedRules(current.config, next),
        ...shortenedSessions(parts, next),
      ],
    };
  } finally {
    change.abort();
  }
}

/** Coarse, so that sites which have started together give the same warning. */
function shortMemory({ broker }: CompareParts): string[] {
  const { totalMs = 0, topics = [] } = broker().traffic?.() ?? {};
  if (totalMs >= DAY_MS) return [];
  const n = [...topics].filter(({ topic, messages }) => messages > 0 && topic[0] !== '$').length;
  if (totalMs < MINUTE_MS) return [phrase('knowsMinute', { n })];
  return [totalMs < HOUR_MS ? phrase('knowsHour', { n }) : phrase('knowsDay', { n })];
}

/** No traffic shows the loss of a rule for rare messages, such as alarms. */
function removedRules(before: Config, after: Config): string[] {
  const staying = new Set(ruleNames(after));
  return ruleNames(before).flatMap((rule) => (staying.has(rule) ? [] : phrase('ruleGoes', { rule })));
}

/** A warning and not a cut, since nothing ends at once, and a client that returns in time loses nothing. */
function shortenedSessions({ broker, clock, current }: CompareParts, { mqtt }: Config): string[] {
  const limitMs = mqtt.maxSessionExpiryMs ?? 0;
  if (limitMs === 0 || limitMs >= (current.config.mqtt.maxSessionExpiryMs || Number.POSITIVE_INFINITY)) return [];
  const receivers = [...broker().clients()]
    .filter((one) => !one.connected && one.since + one.sessionExpiryInterval * 1000 > clock.now() + limitMs)
    .map(({ clientId }) => `client:${clientId}`);
  const n = Math.ceil(limitMs / 1000);
  return receivers.length === 0 ? [] : [phrase('sessionsEndSooner', { receivers: namesOf(receivers), n })];
}
