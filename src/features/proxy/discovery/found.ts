// Discovered servers and their validation: address, weight, metadata and count. One malformed entry fails the whole
// response, so a partial list is never used.
import { urlHost } from '../../../core/base/net/url.ts';
import { cutText } from '../../../core/base/text/cut.ts';

export interface DiscoveredServer {
  /** "host:port", host in brackets where it has colons. */
  readonly addr: string;
  /** A name or an address without brackets. */
  readonly host: string;
  readonly port: number;
  readonly weight: number;
  readonly backup: boolean;
  readonly metadata: Readonly<Record<string, string>>;
}

export interface DiscoveryResult {
  /** null = nothing has changed since the last answer. */
  readonly servers: readonly DiscoveredServer[] | null;
  /** Milliseconds until the next query. */
  readonly againMs: number;
}

export interface DiscoverySource {
  /** For display: "srv _mqtt._tcp.example.org", "https://...". Without credentials. */
  readonly where: string;
  /** Queries once. Rejects on failure. */
  next(signal: AbortSignal): Promise<DiscoveryResult>;
}

export const MAX_SERVERS = 10_000;
/** Maximum response size in bytes. */
export const MAX_ANSWER = 8 * 1024 * 1024;
const MAX_WEIGHT = 65_535;
const MAX_METADATA = 32;
const MAX_TEXT = 1024;
const HOST = /^(?:[A-Za-z0-9_](?:[A-Za-z0-9_.-]{0,253}[A-Za-z0-9_.])?|[0-9A-Fa-f:.]{2,45}(?:%[A-Za-z0-9]{1,16})?)$/;

/** Validates one server. Throws if it is invalid. */
export function foundServer(
  host: string,
  port: number,
  extra: {
    readonly weight?: unknown;
    readonly backup?: unknown;
    readonly metadata?: Readonly<Record<string, string>>;
  } = {},
): DiscoveredServer {
  if (!HOST.test(host)) throw new Error(`not a host name or address: ${JSON.stringify(cutText(host, 100))}`);
  if (!Number.isInteger(port) || port < 1 || port > 65_535) throw new Error(`not a port: ${cutText(String(port), 20)}`);
  const { weight = 1, backup = false, metadata = {} } = extra;
  const parsed = typeof weight === 'string' && /^\d{1,5}$/.test(weight) ? Number(weight) : weight;
  if (typeof parsed !== 'number' || !Number.isInteger(parsed) || parsed < 1 || parsed > MAX_WEIGHT)
    throw new Error(`not a weight from 1 to ${MAX_WEIGHT}: ${cutText(String(weight), 20)}`);
  return {
    addr: `${urlHost(host)}:${port}`,
    host,
    port,
    weight: parsed,
    backup: backup === true || backup === 'true',
    metadata,
  };
}

/** Parses "host:port", "[v6]:port", or a bare host if `defaultPort` is set. Throws if invalid. */
export function splitAddress(text: string, defaultPort: number | null): { host: string; port: number } {
  const match = text.match(/^\[([^\]]{2,60})\](?::(\d{1,5}))?$/) ?? text.match(/^([^:[\]]{1,255})(?::(\d{1,5}))?$/);
  if (match === null) throw new Error(`not an address: ${JSON.stringify(cutText(text, 100))}`);
  const port = match[2] === undefined ? defaultPort : Number(match[2]);
  if (port === null) throw new Error(`an address without a port: ${JSON.stringify(cutText(text, 100))}`);
  return { host: match[1], port };
}

/** An object's scalar values as strings, limited in count and length. Skips keys of Object.prototype. */
export function metadataOf(value: unknown): Record<string, string> {
  const found: Record<string, string> = Object.create(null);
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return found;
  let count = 0;
  for (const [key, text] of Object.entries(value)) {
    if (!['string', 'number', 'boolean'].includes(typeof text) || key.length > MAX_TEXT || key in Object.prototype)
      continue;
    if (++count > MAX_METADATA) break;
    found[key] = cutText(String(text), MAX_TEXT);
  }
  return found;
}

/** Removes duplicate addresses (the first wins). Throws if there are too many servers. */
export function distinct(servers: readonly DiscoveredServer[]): DiscoveredServer[] {
  const byAddress = new Map<string, DiscoveredServer>();
  for (const server of servers) if (!byAddress.has(server.addr)) byAddress.set(server.addr, server);
  if (byAddress.size > MAX_SERVERS) throw new Error(`more than ${MAX_SERVERS} servers`);
  return [...byAddress.values()];
}
