// The parts of URLs that outgoing connections need, and URLs without their secrets. Pure. Source: RFC 3986, RFC 7617.
import { unescape as decode } from 'node:querystring';
import { PHRASES } from '../text/phrases.ts';

/** The value of `proxy_url` that takes the proxy from https_proxy, http_proxy, all_proxy and no_proxy. */
export const PROXY_FROM_ENVIRONMENT = 'env';

/** A host as it stands before a port: an IPv6 address in brackets. */
export function urlHost(host: string): string {
  return host.includes(':') ? `[${host}]` : host;
}

/** Masks the password and the values of the query: wss://user:***@host/mqtt?token=***. */
export function maskUrl(url: string): string {
  // A plain "/" or "?" in a password hides where it ends, so everything that may belong to it is masked.
  const [, user, password, rest] = /^([^/]*\/\/[^/:]*):(.*)@(.*)$/s.exec(url) ?? [];
  if (user !== undefined && (/^(?:postgres|mysql|mariadb)/i.test(url) || !URL.canParse(url)))
    return password.includes('?') ? `${user}:***` : maskQuery(`${user}:***@${rest}`);
  return maskQuery(
    url
      .replace(/^([a-z0-9+.-]*:\/\/)([^/@]*):[^/]*@/i, '$1$2:***@')
      .replace(/^([a-z0-9+.-]*:\/\/)([^/:@]*)@/i, '$1***@'),
  );
}

/** Masks the path of a URL that maskUrl() has returned: https://host/***. Chat services put the secret there. */
export function maskPath(url: string): string {
  return url.replace(/^([^/]*\/\/[^/?]*)\/[^?]+/, '$1/***');
}

/** Whether a text has a URL in which maskUrl() or maskPath() has hidden something. */
export function hasMaskedUrl(text: string): boolean {
  return /[:/]\*{3}@/.test(text) || (text.includes('://') && /[:/?&=]\*{3}(?![^?&,"\s\]])/.test(text));
}

/** For display: without user, password and query. Throws if it is not a URL. */
export function shownUrl(url: string): string {
  const { protocol, host, pathname } = new URL(url);
  return `${protocol}//${host}${pathname}`;
}

function maskQuery(url: string): string {
  return url.replace(/\?(.+)/s, (_, query: string) => `?${query.split('&').map(maskParameter).join('&')}`);
}

/** Masks the value in name=value. A token without a name may end in the padding of base64. */
export function maskParameter(parameter: string): string {
  return `${/^[^=]*=(?=[^=])/.exec(parameter)?.[0] ?? ''}***`;
}

/** The host, without the brackets of an IPv6 address. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[(.*)\]$/, '$1');
}

/** The port of an http, https, ws or wss URL. */
export function portOf(url: URL): number {
  return Number(url.port || (url.protocol === 'https:' || url.protocol === 'wss:' ? 443 : 80));
}

/** User and password, decoded; a % that starts no escape stands for itself. */
export function credentialsOf({ username, password }: URL): [string, string] | null {
  return username === '' && password === '' ? null : [decode(username), decode(password)];
}

/** The URL's user and password as the value of an Authorization header. */
export function basicAuthorization(url: URL): string | null {
  const credentials = credentialsOf(url);
  return credentials === null ? null : `Basic ${Buffer.from(credentials.join(':')).toString('base64')}`;
}

/** What is wrong with the URL of a proxy; null if nothing. Never quotes it. */
export function checkProxyUrl(url: string): string | null {
  const valid = /^(https?|socks5h?):\/\/[^\s/?#]+\/?$/i.test(url) && URL.canParse(url);
  return valid ? null : PHRASES.proxyUrl;
}
