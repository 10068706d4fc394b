// The proxy's access log: one line per connection, NGINX-escaped or JSON. The file may be rotated externally. Opened by
// proxies.ts, with one writer per path shared by all proxies. Lines are buffered while the disk is busy; above a limit
// they are dropped and counted. Entries never contain passwords. Source: NGINX, ngx_stream_log_module (escape=default:
// bytes below 32, above 126, quote and backslash as \xXX; - for missing values).
import { closeSync, fstatSync, mkdirSync, openSync, renameSync, write, writeSync } from 'node:fs';
import path from 'node:path';
import { escapeControls } from '../base/json.ts';
import type { Cell } from '../base/metrics.ts';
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

/** Maximum bytes buffered for a slow disk. */
const MAX_WAITING = 4 * 1024 * 1024;
/** Group-readable but not world-readable: the log contains addresses and client ids. */
const FILE_MODE = 0o640;

export interface LogRotation {
  /** Bytes after which a file becomes <file>.1; 0 = never. */
  readonly size: number;
  /** Old files kept. */
  readonly count: number;
}

export class AccessLog {
  private readonly file: string;
  private rotation: LogRotation;
  private readonly lost: Cell;
  private readonly onError: (text: string) => void;
  private fd = -1;
  private sizeBytes = 0;
  private waiting: string[] = [];
  private waitingBytes = 0;
  private writing = false;
  private failing = false;
  private onIdle: (() => void) | null = null;

  /** `onError` is called only for the first of consecutive failures. */
  constructor(file: string, rotation: LogRotation, lost: Cell, onError: (text: string) => void) {
    this.file = path.resolve(file);
    this.rotation = rotation;
    this.lost = lost;
    this.onError = onError;
  }

  /** Throws the system's error when the file cannot be opened. */
  open(): void {
    mkdirSync(path.dirname(this.file), { recursive: true });
    this.fd = openSync(this.file, 'a', FILE_MODE);
    this.sizeBytes = fstatSync(this.fd).size;
  }

  setRotation(rotation: LogRotation): void {
    this.rotation = rotation;
  }

  write(line: string): void {
    if (this.waitingBytes > MAX_WAITING) {
      this.lost.value++;
      return;
    }
    this.waiting.push(line);
    this.waitingBytes += line.length;
    if (!this.writing) this.writeNext();
  }

  /** Reopens the path after rotation. Keeps writing to the old file if that fails. */
  reopen(): void {
    const old = this.fd;
    try {
      this.open();
    } catch (error) {
      this.report(error);
      return;
    }
    // A pending write still uses the old descriptor, so close it afterwards.
    if (this.writing) this.closing.push(old);
    else if (old >= 0) closeSync(old);
  }

  /** Resolves when no write is under way; close() would overtake one. For one caller at a time. */
  async idle(): Promise<void> {
    if (this.writing) await new Promise<void>((resolve) => (this.onIdle = resolve));
  }

  /** Flushes and closes. Never throws. */
  close(): void {
    try {
      if (this.fd >= 0 && this.waiting.length > 0) writeSync(this.fd, this.waiting.join(''));
    } catch (error) {
      this.lost.value += this.waiting.length;
      this.report(error);
    }
    this.waiting = [];
    this.waitingBytes = 0;
    if (this.writing) this.closing.push(this.fd);
    else if (this.fd >= 0) closeSync(this.fd);
    this.fd = -1;
  }

  private readonly closing: number[] = [];

  private writeNext(): void {
    const lines = this.waiting;
    if (lines.length === 0 || this.fd < 0) return;
    if (this.rotation.size > 0 && this.sizeBytes >= this.rotation.size) this.rotate();
    const bytes = Buffer.from(lines.join(''));
    this.waiting = [];
    this.waitingBytes = 0;
    this.writing = true;
    this.sizeBytes += bytes.length;
    this.writeAll(this.fd, bytes, 0, lines.length);
  }

  private writeAll(fd: number, bytes: Buffer, from: number, lines: number): void {
    write(fd, bytes, from, bytes.length - from, null, (error, written) => {
      if (error === null && from + written < bytes.length) {
        this.writeAll(fd, bytes, from + written, lines);
        return;
      }
      if (error === null) this.failing = false;
      else {
        this.lost.value += lines;
        this.report(error);
      }
      this.writing = false;
      for (const old of this.closing.splice(0)) closeSync(old);
      this.writeNext();
      if (!this.writing) this.onIdle?.();
    });
  }

  private rotate(): void {
    try {
      for (let n = this.rotation.count - 1; n >= 1; n--) moveAway(`${this.file}.${n}`, `${this.file}.${n + 1}`);
      moveAway(this.file, `${this.file}.1`);
    } catch (error) {
      // Retry after another file's worth of bytes, not on every line.
      this.sizeBytes = 0;
      this.report(error);
      return;
    }
    this.reopen();
  }

  private report(error: unknown): void {
    if (!this.failing) this.onError(`${this.file}: ${error instanceof Error ? error.message : String(error)}`);
    this.failing = true;
  }
}

function moveAway(from: string, to: string): void {
  try {
    renameSync(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
}

/** The fields of an AccessEntry that say who the client is. */
export function clientFields(facts: Facts) {
  const { remoteAddress, remotePort, listener, version, clientId, username } = facts;
  return { remoteAddress, remotePort, listener, version, clientId: version === 0 ? null : clientId, username, facts };
}
