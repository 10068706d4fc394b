// The cookies that carry a session's token. A browser sends a host's cookies to all of its ports, and ours to all of
// its paths, so each address of a console has a cookie of its own name. Source: RFC 6265, section 8.5.
import { createHash } from 'node:crypto';

/** Programs know this name. Other names begin with it. */
export const COOKIE = 'tidegate_session';
/** Room for the logins to a hundred gateways. */
const MAX_HEADER = 8192;

export interface SessionCookie {
  readonly name: string;
  readonly token: string;
}

/** The session cookies in a Cookie header, also those of other gateways. */
export function sessionCookies(header: string | undefined): SessionCookie[] {
  if (header === undefined || header.length > MAX_HEADER) return [];
  return header.split(';').flatMap((part) => {
    const [, name, token] = /^\s*(tidegate_session(?:_[0-9a-f]{8})?)\s*=(.*)/.exec(part) ?? [];
    return name === undefined ? [] : { name, token: token.trim() };
  });
}

/** The name stays the same across restarts, so a new login replaces the cookie of the last one. */
export function cookieNameAt(address: string): string {
  return `${COOKIE}_${createHash('sha256').update(address).digest('hex').slice(0, 8)}`;
}

/** A line of Set-Cookie. An empty token deletes the cookie. */
export function cookieLine({ name, token }: SessionCookie, secure: boolean): string {
  const ending = `${secure ? '; Secure' : ''}${token === '' ? '; Max-Age=0' : ''}`;
  return `${name}=${token}; Path=/; HttpOnly; SameSite=Strict${ending}`;
}
