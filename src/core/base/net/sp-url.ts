// Parses and validates SP URLs.
// Pure: no name resolution or I/O. Sources: nng's URL forms (nng_tcp, nng_ipc, nng_abstract, nng_inproc, nng_tls,
// nng_ws).

import { isIP } from 'node:net';
import { GatewayError } from '../errors.ts';
import { cutText } from '../text/cut.ts';
import { maskUrl, urlHost } from './url.ts';

interface Address {
  readonly host: string;
  readonly port: number;
  /** From a scheme that ends in 4 or 6, such as tcp4: only addresses of this family are used. */
  readonly family?: 4 | 6;
}

export type SpUrl =
  | ({ readonly scheme: 'tcp' | 'tls+tcp' } & Address)
  | ({ readonly scheme: 'ws' | 'wss'; readonly path: string } & Address)
  | { readonly scheme: 'ipc'; readonly path: string }
  | { readonly scheme: 'abstract' | 'inproc' | 'program'; readonly name: string };

export const SCHEMES: readonly string[] = ['tcp', 'ipc', 'abstract', 'inproc', 'tls+tcp', 'ws', 'wss', 'program'];

/** sun_path has 108 bytes, including a path's trailing NUL or an abstract name's leading NUL. */
const LONGEST_UNIX_NAME = 107;
/** The maximum length of a DNS name; addresses are much shorter. */
const LONGEST_HOST = 253;
const LONGEST_URL = 2048;

function wrong(url: string, why: string): GatewayError {
  return new GatewayError('SP-URL', `"${cutText(maskUrl(url), 200)}": ${why}`);
}

/** The transport that a URL names, whichever way it is spelled: "tcp" for tcp6://, "ipc" for unix://. */
export function spScheme(url: string): string {
  const scheme = url.slice(0, url.indexOf('://')).toLowerCase();
  return scheme === 'unix' ? 'ipc' : scheme.replace(/^(tcp|tls\+tcp|wss?)[46]$/, '$1');
}

/**
 * Parses an SP URL. The host "*" or none ("tcp://:9900") means all local addresses; port 0 lets a listener pick a port.
 * Throws GatewayError SP-URL with a hint on how to fix the URL.
 */
export function parseSpUrl(url: string): SpUrl {
  const colon = url.indexOf('://');
  if (url.length > LONGEST_URL || colon <= 0) throw wrong(url, 'not of the form scheme://address');
  const scheme = spScheme(url);
  const rest = url.slice(colon + 3);
  switch (scheme) {
    case 'tcp':
    case 'tls+tcp':
      return { scheme, ...hostPort(url, rest) };
    case 'ws':
    case 'wss': {
      const slash = rest.indexOf('/');
      const address = hostPort(url, slash < 0 ? rest : rest.slice(0, slash), scheme === 'ws' ? 80 : 443);
      const path = slash < 0 ? '/' : rest.slice(slash);
      for (const c of path)
        if (c <= ' ' || c > '~' || c === '#') throw wrong(url, 'the path contains a character that must be %-escaped');
      return { scheme, ...address, path };
    }
    case 'ipc':
      return { scheme, path: ipcPath(url, rest) };
    case 'abstract': {
      const name = decoded(url, rest);
      if (name === '' || Buffer.byteLength(name) > LONGEST_UNIX_NAME)
        throw wrong(url, 'the name must have 1 to 107 bytes');
      return { scheme, name };
    }
    case 'inproc':
    case 'program':
      if (rest === '' || rest.length > 128) throw wrong(url, 'the name must have 1 to 128 characters');
      return { scheme, name: rest };
    default:
      throw wrong(url, `unknown scheme "${scheme}", known are ${SCHEMES.join(', ')}`);
  }
}

function ipcPath(url: string, rest: string): string {
  if (!rest.startsWith('/')) {
    const hint = rest === '' ? 'ipc:///run/name.ipc' : `ipc:///absolute/path/${rest.split('/').at(-1)}`;
    throw wrong(url, `the path must be absolute: write three slashes, ${hint}`);
  }
  if (rest.includes('\0')) throw wrong(url, 'the path contains a NUL');
  if (Buffer.byteLength(rest) > LONGEST_UNIX_NAME) throw wrong(url, 'the path is longer than 107 bytes');
  return rest;
}

function decoded(url: string, text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw wrong(url, 'a % is not followed by two hexadecimal digits of UTF-8');
  }
}

function hostPort(url: string, text: string, defaultPort = -1): Address {
  const close = text.startsWith('[') ? text.indexOf(']') : -1;
  if (text.startsWith('[') && close < 0) throw wrong(url, 'a bracket is not closed');
  const written = close > 0 ? text.slice(1, close) : text.split(':', 1)[0];
  const after = close > 0 ? text.slice(close + 1) : text.slice(written.length);
  const host = text.startsWith(':') ? '*' : written;
  if (close < 0 && text.indexOf(':') !== text.lastIndexOf(':'))
    throw wrong(url, 'an IPv6 address needs brackets, [::1]');
  if (host === '' || host.length > LONGEST_HOST) throw wrong(url, 'there is no host (write * for every address)');
  for (const c of host)
    if (c <= ' ' || c > '~' || c === '/' || c === '@') throw wrong(url, 'the host contains an invalid character');
  if (after === '' && defaultPort >= 0) return withFamily(url, host, defaultPort);
  const digits = after.slice(1);
  const port = Number(digits);
  if (after[0] !== ':' || !/^[0-9]{1,5}$/.test(digits) || port > 65535)
    throw wrong(url, 'there is no port between 0 and 65535');
  return withFamily(url, host, port);
}

function withFamily(url: string, host: string, port: number): Address {
  const family = Number(url[url.indexOf('://') - 1]);
  if (family !== 4 && family !== 6) return { host, port };
  if (isIP(host) !== 0 && isIP(host) !== family) throw wrong(url, `the host is not an IPv${family} address`);
  return { host: host !== '*' ? host : family === 4 ? '0.0.0.0' : '::', port, family };
}

/** A listener's URL with its actual port. */
export function withPort(url: string, port: number): string {
  const parsed = parseSpUrl(url);
  if (!('port' in parsed)) return url;
  const host = urlHost(parsed.host);
  return `${parsed.scheme}${parsed.family ?? ''}://${host}:${port}${'path' in parsed ? parsed.path : ''}`;
}
