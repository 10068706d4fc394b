// The lines of the proxy's access log: one per connection, NGINX-escaped or JSON. Entries never contain passwords.
// Source: NGINX, ngx_stream_log_module (escape=default: bytes below 32, above 126, quote and backslash as \xXX; - for
// missing values).
import { escapeControls } from '../../core/base/text/json.ts';
import type { Facts } from './connect/facts.ts';

/** 200 normal end, 400 invalid input, 403 not allowed, 500 no route, 502 no server, 503 limit reached. */
export type Status = 200 | 400 | 403 | 500 | 502 | 503;
/** Statuses of connections that reached no server. */
export const FAULTS = [400, 403, 500, 502, 503] as const;

export interface AccessEntry {
  /** When the connection ended, in wall-clock ms. */
  readonly timeMs: number;
  readonly remoteAddress: string;
  readonly remotePort: string;
  readonly listener: string;
  /** 0 = no CONNECT was read. */
  readonly version: 0 | 3 | 4 | 5;
  readonly clientId: string | null;
  readonly username: string | null;
  /** null = not rewritten. */
  readonly rewrittenClientId: string | null;
  /** Every server that was tried. */
  readonly upstreams: readonly string[];
  /** Bytes from and to the client. */
  readonly bytesReceived: number;
  readonly bytesSent: number;
  readonly sessionMs: number;
  readonly status: Status;
  readonly reason: string;
  /** Further client details for custom formats. */
  readonly facts: Facts;
}

export function jsonFields(entry: AccessEntry): Record<string, string | number | null> {
  return {
    time: new Date(entry.timeMs).toISOString(),
    remote_addr: entry.remoteAddress,
    remote_port: entry.remotePort === '' ? null : Number(entry.remotePort),
    listener: entry.listener,
    mqtt_version: entry.version === 0 ? null : entry.version,
    clientid: entry.clientId,
    username: entry.username,
    rewritten_clientid: entry.rewrittenClientId,
    upstream_addr: entry.upstreams.length === 0 ? null : entry.upstreams.join(', '),
    bytes_received: entry.bytesReceived,
    bytes_sent: entry.bytesSent,
    session_time: entry.sessionMs / 1000,
    status: entry.status,
    reason: entry.reason,
  };
}

export function jsonLine(entry: AccessEntry): string {
  return jsonText(jsonFields(entry));
}

/** Formats the fields as one line of JSON. */
export function jsonText(fields: Readonly<Record<string, string | number | null>>): string {
  const line = JSON.stringify(fields);
  return `${escapeControls(line)}\n`;
}

/**
 * remote [time] listener version "client id" "username" "rewritten id" "servers" status received sent seconds "reason"
 */
export function textLine(entry: AccessEntry): string {
  const remote = entry.remotePort === '' ? entry.remoteAddress : `${entry.remoteAddress}:${entry.remotePort}`;
  const servers = entry.upstreams.length === 0 ? null : entry.upstreams.join(', ');
  const words = [
    escapeText(remote === '' ? '-' : remote),
    `[${new Date(entry.timeMs).toISOString()}]`,
    escapeText(entry.listener),
    entry.version === 0 ? '-' : String(entry.version),
    quoted(entry.clientId),
    quoted(entry.username),
    quoted(entry.rewrittenClientId),
    quoted(servers),
    String(entry.status),
    String(entry.bytesReceived),
    String(entry.bytesSent),
    (entry.sessionMs / 1000).toFixed(3),
    quoted(entry.reason),
  ];
  return `${words.join(' ')}\n`;
}

function quoted(text: string | null): string {
  return text === null ? '"-"' : `"${escapeText(text)}"`;
}

const PLAIN = /^[ !#-[\]-~]*$/;

/** NGINX's default escaping. */
export function escapeText(text: string): string {
  if (PLAIN.test(text)) return text;
  let out = '';
  for (const byte of Buffer.from(text)) {
    const plain = byte >= 32 && byte <= 126 && byte !== 0x22 && byte !== 0x5c;
    out += plain ? String.fromCharCode(byte) : `\\x${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return out;
}

/** The fields of an AccessEntry that say who the client is. */
export function clientFields(facts: Facts) {
  const { remoteAddress, remotePort, listener, version, clientId, username } = facts;
  return { remoteAddress, remotePort, listener, version, clientId: version === 0 ? null : clientId, username, facts };
}
