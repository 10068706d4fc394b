// The way of a client through each proxy, as rows in the order in which proxy/connect/route.ts decides. Pure.
import * as v from 'valibot';
import type { Json, JsonObject } from '../../../tools/admin/admin.ts';
import { isObject } from '../../../tools/admin/http/answer.ts';
import { arrayOf, component, FLAG, NUMBER, TEXT, type TypeOf } from '../../../tools/admin/http/schema.ts';
import type { ProxyConfig } from '../keys/config.ts';
import type { MapOptions } from '../proxy.ts';

const STEP = v.object({
  /** allow: the clients that match none of these are refused. rest: all other clients. topic: messages, not clients. */
  kind: v.picklist(['deny', 'allow', 'route', 'map', 'rest', 'topic']),
  match: TEXT,
  /** An upstream of null refuses. What the shares of a route leave over goes on to the next step. */
  to: arrayOf(v.object({ upstream: v.nullable(TEXT), percent: NUMBER })),
  ignore_case: v.optional(FLAG),
  /** What is hashed to divide the clients, if they are divided. */
  split_key: v.optional(TEXT),
});
export type ProxyStepJson = TypeOf<typeof STEP>;

export const PROXY_WAY = component(
  'ProxyWay',
  v.object({ name: TEXT, enable: FLAG, bind: TEXT, steps: arrayOf(STEP) }),
);

type Share = { readonly percent: number | '*'; readonly upstream: string | null };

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
  readonly routes: readonly { readonly match: Json; readonly upstream: string | null; readonly split: Share[] }[];
  readonly map: ShownMap | null;
  readonly split: readonly Share[];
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

/** Each share gets its percent, or what the earlier ones have left. */
function divided(shares: readonly Share[]): ProxyStepJson['to'] {
  let left = 100;
  return shares.flatMap(({ upstream, percent: wanted }) => {
    const percent = wanted === '*' ? left : Math.min(wanted, left);
    left = Number((left - percent).toFixed(2));
    return percent === 0 ? [] : { upstream, percent };
  });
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
  const sharedOut = (shares: readonly Share[]) => ({ to: divided(shares), split_key });
  const isSplit = !map?.default && split.length > 0;
  return [
    ...deny.map((match) => step('deny', matchText(match), null)),
    ...(allow.length === 0 ? [] : [step('allow', allow.map(matchText).join(' | '), null)]),
    ...routes.map(({ match, upstream, split }) => ({
      ...step('route', matchText(match), upstream),
      ...(upstream === null && sharedOut(split)),
    })),
    ...(map === null ? [] : mapSteps(map, entries)),
    {
      ...step('rest', '', map?.default || fallback),
      ...(isSplit && sharedOut([...split, { upstream: fallback, percent: '*' }])),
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
