// Connects through an HTTP or SOCKS 5 proxy, and chooses the proxy for `proxy_url = env`. The proxy resolves the
// destination's name, since a network that needs a proxy often has no outside DNS. Node's HTTP client speaks CONNECT
// and the socks package SOCKS. Sources: RFC 9110 section 9.3.6, RFC 1928, RFC 1929, curl(1) "Environment".
import { request } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { networkTest } from '../base/net/networks.ts';
import { SYSTEM_TLS } from '../base/net/system-tls.ts';
import {
  basicAuthorization,
  checkProxyUrl,
  credentialsOf,
  hostOf,
  PROXY_FROM_ENVIRONMENT,
  urlHost,
} from '../base/net/url.ts';
import { systemErrorText } from '../base/system/system-error.ts';
import { type Attempt, dialError } from './attempt.ts';
import type { Destination } from './outbound.ts';
import { connectDirect } from './race.ts';

type Environment = Readonly<Record<string, string | undefined>>;

const SOCKS_PORT = 1080;
/** The attempt's deadline comes first; the socks package cannot do without one of its own. */
const SOCKS_TIMEOUT_MS = 120_000;

/**
 * The proxy for a destination; null = none. Throws TRANSPORT-DIAL if the environment names an invalid one.
 * @param scheme selects the variable; everything but plain HTTP counts as https
 */
export function proxyFor(
  { host, port, proxy }: Destination,
  scheme: 'http' | 'https',
  env: Environment = process.env,
): URL | null {
  if (!proxy) return null;
  if (proxy !== PROXY_FROM_ENVIRONMENT) return new URL(proxy);
  const variable = (name: string): string => env[name] || env[name.toUpperCase()] || '';
  const given = variable(`${scheme}_proxy`) || variable('all_proxy');
  const exempt = `localhost,127.0.0.0/8,::1,${variable('no_proxy')}`.toLowerCase().split(/[\s,]+/);
  if (given === '' || exempt.some((entry) => covers(entry, host.toLowerCase(), port))) return null;
  const url = given.includes('://') ? given : `http://${given}`;
  const problem = checkProxyUrl(url);
  if (problem !== null) throw dialError('the proxy in the environment', new Error(problem));
  return new URL(url);
}

/** An entry of no_proxy: *, a domain with its subdomains, an address or a network; names may have a port. */
function covers(entry: string, host: string, port: number): boolean {
  if (entry === '*') return true;
  const name = entry.replace(new RegExp(`^([^:]*|\\[.*\\]):${port}$`), '$1').replace(/^\*?\.|[[\]]/g, '');
  if (isIP(host) !== 0) return networkTest([name])?.(host) === true;
  return name !== '' && (host === name || host.endsWith(`.${name}`));
}

/** Connects through the destination's proxy, or directly if the environment exempts it. */
export async function connectByProxy(destination: Destination, attempt: Attempt): Promise<Socket> {
  const proxy = proxyFor(destination, 'https');
  return proxy === null ? connectDirect(destination, attempt) : openTunnel(proxy, destination, attempt);
}

export async function openTunnel(proxy: URL, destination: Destination, attempt: Attempt): Promise<Socket> {
  const socket = await connectToProxy(proxy, destination, attempt);
  const asked = isSocks(proxy) ? askSocks(socket, proxy, destination) : askHttp(socket, proxy, destination);
  await attempt.through(proxy.host).within(socket, asked);
  return socket;
}

export function isSocks(proxy: URL): boolean {
  return proxy.protocol.startsWith('socks');
}

/** A connection to the proxy itself. */
export async function connectToProxy(proxy: URL, destination: Destination, whole: Attempt): Promise<Socket> {
  const attempt = whole.through(proxy.host);
  const secured = proxy.protocol === 'https:';
  const host = hostOf(proxy);
  const port = Number(proxy.port || (isSocks(proxy) ? SOCKS_PORT : secured ? 443 : 80));
  const socket = await connectDirect({ host, port, interface: destination.interface }, attempt);
  if (!secured) return socket;
  const { secure } = await import('./tls.ts');
  return attempt.within(socket, secure(socket, SYSTEM_TLS, { host }));
}

export function proxyHeaders(proxy: URL): Record<string, string> {
  const authorization = basicAuthorization(proxy);
  return authorization === null ? {} : { 'proxy-authorization': authorization };
}

function askHttp(socket: Socket, proxy: URL, { host, port }: Destination): Promise<void> {
  return new Promise((resolve, reject) => {
    const path = `${urlHost(host)}:${port}`;
    const headers = { host: path, connection: 'keep-alive', ...proxyHeaders(proxy) };
    const asked = request({ createConnection: () => socket, method: 'CONNECT', path, headers });
    asked.on('error', reject);
    asked.on('connect', ({ statusCode = 0 }, _, head) => {
      if (head.length > 0) socket.unshift(head);
      if (statusCode >= 200 && statusCode < 300) resolve();
      else if (statusCode === 407) reject(new Error('the proxy wants a valid user and password (status 407)'));
      else reject(new Error(`the proxy refuses the tunnel (status ${statusCode})`));
    });
    asked.end();
  });
}

async function askSocks(socket: Socket, proxy: URL, { host, port }: Destination): Promise<void> {
  const { SocksClient } = (await import('socks')).default;
  const [userId, password] = credentialsOf(proxy) ?? [];
  const client = new SocksClient({
    command: 'connect',
    destination: { host, port },
    proxy: { type: 5, host: hostOf(proxy), port: Number(proxy.port || SOCKS_PORT), userId, password },
    timeout: SOCKS_TIMEOUT_MS,
  });
  await new Promise<void>((resolve, reject) => {
    // Its errors carry the options, password included, so only their text is kept.
    client.on('error', (error) => reject(new Error(systemErrorText(error))));
    client.once('established', () => resolve());
    client.connect(socket);
  });
  // One turn later the package lets the socket flow. What the peer has sent by then is kept for the socket's user.
  const early: Buffer[] = [];
  const keep = (chunk: Buffer): number => early.push(chunk);
  socket.on('data', keep);
  await setImmediate();
  Reflect.set(socket.removeListener('data', keep), 'readableFlowing', null);
  if (early.length > 0) socket.unshift(Buffer.concat(early));
}
