// Parses MQTT broker URLs for configuration, REST and dialling.
//   mqtt-tcp:// mqtt:// tls+mqtt-tcp:// mqtts:// mqtt-quic://  host[:port][/]       ws:// wss://  host[:port][/path]
// A host is a name, an IPv4 address, or a bracketed IPv6 address (zones are allowed except for ws and wss). Pure.
// Sources: NanoMQ's scheme names; RFC 3986 section 3.2; RFC 6874 for zones.

import { isIPv6 } from 'node:net';
import { PHRASES, phrase } from '../text/phrases.ts';

export interface BrokerUrl {
  readonly kind: 'tcp' | 'tls' | 'ws' | 'wss' | 'quic';
  /** Without brackets. */
  readonly host: string;
  readonly port: number;
}

/** Transport and default port of each scheme. */
const SCHEMES: ReadonlyMap<string, readonly [BrokerUrl['kind'], number]> = new Map([
  ['mqtt-tcp', ['tcp', 1883]],
  ['mqtt', ['tcp', 1883]],
  ['tls+mqtt-tcp', ['tls', 8883]],
  ['mqtts', ['tls', 8883]],
  ['mqtt-quic', ['quic', 14567]],
  ['ws', ['ws', 80]],
  ['wss', ['wss', 443]],
]);

const PLACE = /^(?:\[([^\s[\]]{2,60})\]|([^\s:/?#[\]@%\\*]{1,253}))(?::(\d{1,9}))?([/?]\S*)?$/;

/** Signed URLs carry tokens of several kilobytes; servers accept request lines of 8 to 64 KB. */
const LONGEST_URL = 65_536;

/** Parses a broker URL; returns an error message if it is invalid. */
export function parseBrokerUrl(url: string): BrokerUrl | string {
  if (url.length > LONGEST_URL) return `a URL of at most ${LONGEST_URL} characters expected`;
  const cut = url.indexOf('://');
  const scheme = SCHEMES.get(url.slice(0, Math.max(0, cut)));
  if (scheme === undefined) return PHRASES.brokerUrl;
  const [kind, defaultPort] = scheme;
  const found = PLACE.exec(url.slice(cut + 3));
  if (found === null) return PHRASES.hostPort;
  const [, six, name, digits, path = ''] = found;
  if (six !== undefined && !isIPv6(six)) return 'an IPv6 address expected between "[" and "]"';
  const port = digits === undefined ? defaultPort : Number(digits);
  if (port < 1 || port > 65_535) return phrase('portRange', { from: 1, to: 65_535 });
  const isWeb = kind === 'ws' || kind === 'wss';
  if (!isWeb && path !== '' && path !== '/') return `nothing may follow the port of ${url.slice(0, cut)}://`;
  if (isWeb && !URL.canParse(url)) return 'this host is not valid in a ws:// or wss:// URL';
  return { kind, host: six ?? name, port };
}
