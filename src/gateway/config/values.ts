// Parsers for value syntax: sizes, durations, addresses, URLs, topic filters. parse...() returns the value or null,
// check...() an error message or null. Messages never echo a value, which might be a secret. Pure. Sources: MQTT 5.0
// section 4.7 (filters); NanoMQ's units (1024, `m` is minutes).

import { isIP } from 'node:net';
import { networkTest } from '../../core/base/net/networks.ts';
import { parseSpUrl, spScheme } from '../../core/base/net/sp-url.ts';
import { PHRASES, phrase } from '../../core/base/text/phrases.ts';
import { DAY_MS } from '../../core/base/text/units.ts';
import { intersect } from '../../core/mqtt/topic-sets.ts';

const SIZE = /^(\d{1,15}(?:\.\d{1,6})?)\s*(b|kb?|kib|mb?|mib|gb?|gib)?$/i;
const DURATION = /^(\d{1,15}(?:\.\d{1,6})?)\s*([a-z]{1,12})?$/;
/** The milliseconds of each unit, by the pattern of its words in HOCON. */
export const DURATION_UNITS = {
  'ns|nanos?|nanoseconds?': 1e-6,
  'us|micros?|microseconds?': 1e-3,
  'ms|millis?|milliseconds?': 1,
  's|seconds?': 1000,
  'm|min|minutes?': 60_000,
  'h|hours?': 3_600_000,
  'd|days?': DAY_MS,
} as const;
/** For how long something is kept. A bare m could mean months. Months and years are the longest that there are. */
export const RETENTION_UNITS = {
  ...Object.fromEntries(Object.entries(DURATION_UNITS).map(([words, ms]) => [words.replace(/^m\|/, ''), ms])),
  'w|weeks?': 7 * DAY_MS,
  'mo|months?': 31 * DAY_MS,
  'y|years?': 366 * DAY_MS,
} as const;

/** "8MB", "512 KB", "1048576" -> bytes; null if invalid. */
export function parseSize(text: string): number | null {
  const found = SIZE.exec(text.trim());
  if (found === null) return null;
  const power = 'bkmg'.indexOf((found[2] ?? 'b')[0].toLowerCase());
  const bytes = Number(found[1]) * 1024 ** power;
  return Number.isSafeInteger(bytes) ? bytes : null;
}

/** "500ms", "5 s", "90 days", "7" -> milliseconds; a bare number is in `unit`. Null if invalid. */
export function parseDuration(
  text: string,
  unit: 's' | 'ms',
  units: Readonly<Record<string, number>> = DURATION_UNITS,
): number | null {
  const [, amount, word = unit] = DURATION.exec(text.trim()) ?? [];
  const worth = Object.entries(units).find(([words]) => new RegExp(`^(?:${words})$`).test(word))?.[1];
  // 1.1 * 1000 is not a whole number in floating point.
  const ms = Number((Number(amount) * (worth ?? Number.NaN)).toPrecision(15));
  return Number.isSafeInteger(ms) ? ms : null;
}

export interface ConfiguredAddress {
  /** Without brackets; "0.0.0.0" for `*`. */
  readonly host: string;
  readonly port: number;
  /** From the first slash on, "" without one. */
  readonly path: string;
}

const ADDRESS = /^(?:\[([0-9a-fA-F:.%a-zA-Z0-9]{2,60})\]|([^\s:/[\]@]{0,253})):(\d{1,9})(\/\S{0,1000})?$/;

/** Parses "host:port", "[::1]:port" or "*:port", with an optional "/path"; a string result is an error message. */
export function parseAddress(text: string): ConfiguredAddress | string {
  const found = ADDRESS.exec(text);
  if (found === null) return PHRASES.hostPort;
  const port = Number(found[3]);
  if (port > 65535) return phrase('portRange', { from: 0, to: 65535 });
  const name = found[1] ?? found[2];
  return { host: name === '*' || name === '' ? '0.0.0.0' : name, port, path: found[4] ?? '' };
}

const HOST_NAME = /^[\p{L}\p{N}_.-]+$/u;

/** Why no resolver will find `host`; null for a plausible name or an address. */
export function hostProblem(host: string): string | null {
  if (HOST_NAME.test(host) || isIP(host.replace(/^\[(.*)\]$/, '$1')) !== 0) return null;
  if (host.includes(';')) return "nng's source address before a semicolon is not supported";
  return host.includes(',') ? 'one host expected, not a list' : 'a host name or an IP address expected, and no more';
}

/** Like hostProblem(), for the host in a URL or in host:port that has been parsed already. */
export function urlHostProblem(text: string): string | null {
  if (/^(?:ipc|unix|abstract|inproc|program):|^env$|^$/i.test(text)) return null;
  const [authority] = text.replace(/^[\w+.-]+:\/\//, '').split(/[/?#]/, 1);
  return hostProblem(authority.slice(authority.lastIndexOf('@') + 1).replace(/:\d*$/, ''));
}

/** Like urlHostProblem(), where "*" or no host means every address. */
export function bindHostProblem(text: string): string | null {
  return urlHostProblem(text.replace(/(?<=^|\/\/)\*?(?=:\d)|(?<=\/\/)\*/, 'any'));
}

/** Validates an address or network such as 10.0.0.0/8. */
export function checkNetwork(text: string): string | null {
  return networkTest([text]) !== null ? null : PHRASES.network;
}

/** sockaddr_un.sun_path holds 108 bytes including the terminator (unix(7)). */
const MAX_SOCKET_PATH = 107;

export function checkSocketPath(path: string): string | null {
  if (!path.startsWith('/')) return 'an absolute path is required';
  if (path.includes('\0')) return 'the path contains a NUL';
  return Buffer.byteLength(path) > MAX_SOCKET_PATH ? `the path is longer than ${MAX_SOCKET_PATH} bytes` : null;
}

const NNG_SCHEMES =
  'tcp://host:port, ipc:///path, abstract://name, inproc://name, tls+tcp://host:port, ws:// or wss://';

/** Validates the URL of an SP socket. */
export function checkNngUrl(url: string): string | null {
  const wrong = checkNngForm(url);
  if (wrong !== null) return wrong;
  // Also run the socket's own parser: a URL accepted here must not fail at startup.
  try {
    parseSpUrl(url);
    return null;
  } catch (error) {
    // Strip the URL from the start of the message.
    return (error as Error).message.replace(/^.*": /s, '');
  }
}

function checkNngForm(url: string): string | null {
  const found = /^[a-z0-9+.-]{1,20}:\/\/(.*)$/is.exec(url);
  if (found === null) return `${PHRASES.spUrl}: ${NNG_SCHEMES}`;
  const scheme = spScheme(url);
  const rest = found[1];
  switch (scheme) {
    case 'tcp':
    case 'tls+tcp':
    case 'ws':
    case 'wss': {
      const address = parseAddress(rest);
      if (typeof address === 'string') return `${scheme}://host:port expected; ${address}`;
      if (address.path !== '' && !scheme.startsWith('ws')) return `nothing may follow the port of a ${scheme} URL`;
      return null;
    }
    case 'ipc': {
      const wrong = checkSocketPath(rest);
      return wrong === null ? null : `${wrong}, as in ipc:///run/tidegate/name.ipc`;
    }
    case 'abstract':
    case 'inproc':
    case 'program':
      if (rest === '') return `${scheme}://name expected`;
      return Buffer.byteLength(rest) > MAX_SOCKET_PATH ? `the name is longer than ${MAX_SOCKET_PATH} bytes` : null;
    default:
      return `unknown scheme ${scheme}://; valid names: ${NNG_SCHEMES}`;
  }
}

/** Validates a Topic Filter [MQTT-4.7.1-1] [MQTT-4.7.1-2] [MQTT-4.7.3-1]. */
export function checkTopicFilter(filter: string): string | null {
  const levels = filter.split('/');
  for (let i = 0; i < levels.length; i++) {
    const level = levels[i];
    if (level.length < 2) {
      if (level === '#' && i < levels.length - 1) return PHRASES.hashNotLast;
      continue;
    }
    if (level.includes('#') || level.includes('+')) return PHRASES.wildcardInLevel;
  }
  return checkTopicText(filter);
}

/** Validates a Topic Name [MQTT-4.7.1-1] [MQTT-4.7.3-1]. */
export function checkTopicName(topic: string): string | null {
  return /[#+]/.test(topic) ? PHRASES.wildcardInTopic : checkTopicText(topic);
}

function checkTopicText(topic: string): string | null {
  if (topic === '') return PHRASES.emptyTopic;
  if (topic.includes('\0')) return 'a topic cannot contain a NUL'; // [MQTT-4.7.3-2]
  return Buffer.byteLength(topic) > 65535 ? 'a topic cannot be longer than 65,535 bytes' : null; // [MQTT-4.7.3-3]
}

/** Whether some topic matches both filters. O(levels of the shorter one). */
export function filtersMeet(a: string, b: string): boolean {
  return intersect(a.split('/'), b.split('/')) !== null;
}

/** The closest of `words`, if it is close enough to suggest. */
export function nearest(word: string, words: Iterable<string>): string | null {
  let best: string | null = null;
  let bestDistance = (word.length < 4 ? 1 : Math.max(2, Math.floor(word.length / 3))) + 1;
  if (word.length > 64) return null;
  for (const candidate of words) {
    if (Math.abs(candidate.length - word.length) >= bestDistance) continue;
    const d = distance(word.toLowerCase(), candidate);
    if (d < bestDistance) {
      best = candidate;
      bestDistance = d;
    }
  }
  return best;
}

/** Edit distance; swapping two adjacent characters is one edit (optimal string alignment). O(length squared). */
function distance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)];
  for (let i = 1; i <= a.length; i++) {
    const row = [i];
    for (let j = 1; j <= b.length; j++) {
      const change = a[i - 1] === b[j - 1] ? 0 : 1;
      row[j] = Math.min(rows[i - 1][j] + 1, row[j - 1] + 1, rows[i - 1][j - 1] + change);
      const swapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (swapped) row[j] = Math.min(row[j], rows[i - 2][j - 2] + 1);
    }
    rows.push(row);
  }
  return rows[a.length][b.length];
}
