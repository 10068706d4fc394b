// The digest by which a desk sees whether sites have the same settings. Their own names and certificates do not count,
// nor the order of their keys. Nor do secrets, which the broker could otherwise guess at. Pure.
import { isPemText } from '../../../core/base/net/pem.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { digestOf } from '../../standby/part/comparison.ts';
import { ANY_SITE } from '../keys/site-name.ts';

export function configDigest({ masked, common }: Loaded, name: string): string {
  const asWord = new RegExp(`(?<![\\p{L}\\p{N}.])${name.replaceAll('.', '\\.')}(?![\\p{L}\\p{N}])`, 'gu');
  const nameless = (value: unknown, shared: unknown, key: string): unknown => {
    if (typeof value === 'object' && value !== null)
      return Object.entries(value)
        .map(([at, inner]) => [at, nameless(inner, Object(shared)[at], at)] as const)
        .sort(([a], [b]) => (a < b ? -1 : 1));
    if (typeof value !== 'string') return value;
    if (key === 'certfile') return '';
    // The name may also be an ordinary word, such as a level of a topic. Only the shared files can tell the two apart.
    if (typeof shared === 'string' && shared.replaceAll(ANY_SITE, name) === value) return shared;
    return isPemText(value) ? value : value.replace(asWord, ANY_SITE);
  };
  return digestOf(nameless(masked, common, ''));
}
