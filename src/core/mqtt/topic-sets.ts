// Topic Filters as sets of topics: containment and intersection. Filters are passed as arrays of levels. A leading
// wildcard does not match topics that begin with $ [MQTT-4.7.2-1]. Source: MQTT 5.0 section 4.7.

function isWild(level: string): boolean {
  return level === '+' || level === '#';
}

function dollarKept(wild: string, other: string): boolean {
  return isWild(wild) && other.startsWith('$');
}

/**
 * Whether `outer` matches every topic that `inner` matches.
 * @param dollar a leading wildcard also matches topics that begin with $, as in a deny rule
 */
export function covers(outer: readonly string[], inner: readonly string[], dollar = false): boolean {
  if (!dollar && dollarKept(outer[0], inner[0])) return false;
  for (let i = 0; i < outer.length; i++) {
    if (outer[i] === '#') return true;
    if (i === inner.length) return false;
    if (inner[i] === '#' || (outer[i] !== '+' && outer[i] !== inner[i])) return false;
  }
  // `a` covers `a` but not `a/#`, although `a/#` also matches its parent `a`.
  return inner.length === outer.length;
}

/**
 * The filter of all topics that both match, or null when there is none.
 * @param dollar as for covers()
 */
export function intersect(a: readonly string[], b: readonly string[], dollar = false): string[] | null {
  if (!dollar && (dollarKept(a[0], b[0]) || dollarKept(b[0], a[0]))) return null;
  const common: string[] = [];
  for (let i = 0; ; i++) {
    if (i === a.length && i === b.length) return common;
    // `#` matches the rest of the other filter, which may be empty: it also matches the parent level.
    if (a[i] === '#') return [...common, ...b.slice(i)];
    if (b[i] === '#') return [...common, ...a.slice(i)];
    if (i === a.length || i === b.length) return null;
    if (a[i] === '+') common.push(b[i]);
    else if (b[i] === '+' || a[i] === b[i]) common.push(a[i]);
    else return null;
  }
}
