// The way of a client through each proxy, as rows in the order in which proxy/connect/route.ts decides. Pure.
import * as v from 'valibot';
import { partTaken, trueShares, type WrittenShare } from '../../../core/base/split-shares.ts';
import type { Json, JsonObject } from '../../../tools/admin/admin.ts';
import { isObject } from '../../../tools/admin/http/answer.ts';
import { arrayOf, component, FLAG, NUMBER, TEXT, type TypeOf } from '../../../tools/admin/http/schema.ts';
import type { ProxyConfig } from '../keys/config.ts';
import type { MapOptions } from '../proxy.ts';

const SHARES = arrayOf(v.object({ upstream: v.nullable(TEXT), percent: NUMBER }));

const STEP = v.object({
  /** allow: the clients that match none of these are refused. rest: all other clients. topic: messages, not clients. */
  kind: v.picklist(['deny', 'allow', 'route', 'map', 'rest', 'topic']),
  match: TEXT,
  /** An upstream of null refuses. What the shares of a route leave over goes on to the next step. */
  to: SHARES,
  /** In place of `to`: the shares among the clients that the split of an earlier route has passed on. */
  passed_on: v.optional(arrayOf(v.object({ match: TEXT, to: SHARES }))),
  ignore_case: v.optional(FLAG),
  /** What is hashed to divide the clients, if they are divided. */
  split_key: v.optional(TEXT),
});
export type ProxyStepJson = TypeOf<typeof STEP>;

export const PROXY_WAY = component(
  'ProxyWay',
  v.object({ name: TEXT, enable: FLAG, bind: TEXT, steps: arrayOf(STEP) }),
);

interface ShownMap {
  readonly source: string;
  readonly ignore_case: boolean;
  readonly default: string | null;
}

/** A block of `proxy`, as the effective configuration shows it. */
interface ShownProxy {
  readonly enable: boolean;
  readonly default: string | null;
  readonly topics: readonly { readonly filter: string; readonly upstream: string }[];
  readonly bind: string | readonly string[];
  readonly deny: readonly Json[];
  readonly allow: readonly Json[];
  readonly routes: readonly {
    readonly match: Json;
    readonly upstream: string | null;
    readonly split: WrittenShare[];
  }[];
  readonly map: ShownMap | null;
  readonly split: readonly WrittenShare[];
  readonly split_key: string;
}

function matchText(match: Json): string {
  if (Array.isArray(match)) return match.map(matchText).join(' & ');
  if (!isObject(match)) return String(match);
  const written = (value: Json): string => (typeof value === 'string' ? value : JSON.stringify(value));
  return Object.entries(match)
    .map(([field, value]) => `${field} ${written(value)}`)
    .join(' & ');
}

function mapSteps({ source, ignore_case }: ShownMap, entries: MapOptions['values']): ProxyStepJson[] {
  return entries
    .filter(({ key }) => key !== null)
    .map(({ key, kind, upstream }) => ({
      ...step('map', `${source} = ${key}`, upstream),
      // A pattern says that for itself.
      ...(ignore_case && kind !== 'pattern' && { ignore_case: true }),
    }));
}

function step(kind: ProxyStepJson['kind'], match: string, upstream: string | null): ProxyStepJson {
  return { kind, match, to: [{ upstream, percent: 100 }] };
}

function stepsOf(
  { deny, allow, routes, map, split, split_key, default: fallback, topics }: ShownProxy,
  entries: MapOptions['values'],
): ProxyStepJson[] {
  const sharedOut = (shares: readonly WrittenShare[], above: ShownProxy['routes']) => {
    const passedOn = above.flatMap((route) => {
      const taken = partTaken(route.split);
      return taken === null ? [] : { match: matchText(route.match), to: trueShares(shares, taken) };
    });
    return { to: trueShares(shares), split_key, ...(passedOn.length > 0 && { passed_on: passedOn }) };
  };
  const isSplit = !map?.default && split.length > 0;
  return [
    ...deny.map((match) => step('deny', matchText(match), null)),
    ...(allow.length === 0 ? [] : [step('allow', allow.map(matchText).join(' | '), null)]),
    ...routes.map(({ match, upstream, split }, i) => ({
      ...step('route', matchText(match), upstream),
      ...(upstream === null && sharedOut(split, routes.slice(0, i))),
    })),
    ...(map === null ? [] : mapSteps(map, entries)),
    {
      ...step('rest', '', map?.default || fallback),
      ...(isSplit && sharedOut([...split, { upstream: fallback, percent: '*' }], routes)),
    },
    ...topics.map(({ filter, upstream }) => step('topic', filter, upstream)),
  ];
}

/** @param tree the effective configuration */
export function proxyWays(tree: JsonObject, built: readonly ProxyConfig[]): TypeOf<typeof PROXY_WAY>[] {
  return Object.entries((tree.proxy ?? {}) as unknown as Record<string, ShownProxy>).map(([name, proxy]) => ({
    name,
    enable: proxy.enable,
    bind: [proxy.bind].flat().join(', '),
    steps: stepsOf(proxy, built.find((one) => one.name === name)?.map?.values ?? []),
  }));
}
