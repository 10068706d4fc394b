// The part that checks the TLS material of every client and server before a change, and watches its expiry. Also lists
// subjects and expiry dates for REST (/certificates), `tidegate check` and `tidegate doctor`. A revocation list counts
// as a certificate, since it expires too. Those who use the material take it from base/net/tls-source.ts. Whenever the
// files of a server are read again, the peers whose certificate or key they revoke are disconnected.

import { X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import type { Socket } from 'node:net';
import { resolve } from 'node:path';
import type { Clock, Timer } from '../core/base/clock.ts';
import { errorText } from '../core/base/errors.ts';
import { isExpiring, isRevocationList } from '../core/base/expiry.ts';
import type { Log } from '../core/base/log/log.ts';
import type { MetricSpec, Metrics } from '../core/base/metrics.ts';
import { isPemText } from '../core/base/net/pem.ts';
import { type ClientTls, clientContext, readAuthorities } from '../core/base/net/tls-files.ts';
import { stampOf, tlsFiles } from '../core/base/net/tls-source.ts';
import { PEM_CERTIFICATE, weakBits } from '../core/base/net/weak-keys.ts';
import { readRegularFile } from '../core/base/system/regular-file.ts';
import { systemErrorText } from '../core/base/system/system-error.ts';
import { PHRASES, phrase } from '../core/base/text/phrases.ts';
import { decodeText } from '../core/base/text/user-text.ts';
import { certificateFacts } from '../core/transport/tls/examine.ts';
import type { TlsPeers } from '../core/transport/tls/peers.ts';
import { listPeriod, type UnlistedAuthorities, unlistedAuthorities } from '../core/transport/tls/revocations.ts';
import type { TlsServerOptions } from '../core/transport/transport.ts';
import type { CertificateView } from '../tools/admin/admin.ts';
import type { Config, Tree, TreeValue } from './config/config.ts';
import type { TlsNameConfig } from './config/listeners.ts';
import { namedFiles } from './config/named-files.ts';
import { nngBridges } from './config/nng-bridges.ts';
import type { Degradation, Part, Prepared, Transition } from './lifecycle.ts';
import { namesOf } from './transports.ts';

/** Keys that hold the gateway's own certificates, and keys that hold CAs. */
const OWN = new Set(['certfile', 'cert', 'jwks_certfile']);
const AUTHORITIES = new Set(['cacertfile', 'ca', 'jwks_cacertfile']);

const DAY_MS = 86_400_000;
const LOOK_MS = DAY_MS / 4;
/** How often the files are compared. Their users notice a renewal by themselves, at the next handshake. */
const POLL_MS = 5000;
export const LIST_EXPIRY = 'without a current list, all clients of its authority are refused';
const STILL_OLD = '; the previous certificates stay in use';
/** Limit per file; a system bundle has about 150. */
const MAX_CERTIFICATES = 400;

export const CERTIFICATE_METRICS = {
  expires: {
    name: 'tidegate_certificate_expires_timestamp_seconds',
    text: 'When a certificate or revocation list expires, seconds since the epoch; for a bundle, the earliest expiry.',
    type: 'gauge',
    unit: 'seconds',
  },
} as const satisfies Record<string, MetricSpec>;

interface Named {
  readonly key: string;
  readonly value: string;
  readonly own: boolean;
  /** The block that has the key. */
  readonly block: Tree;
}

/** All certificate keys in the tree, skipping blocks with `enable = false`. */
function* named(value: TreeValue, path: string): Generator<Named> {
  if (Array.isArray(value)) {
    for (const [i, item] of value.entries()) yield* named(item, `${path}[${i}]`);
    return;
  }
  if (typeof value !== 'object' || value === null) return;
  const tree = value as Tree;
  if (tree.enable === false) return;
  for (const [name, member] of Object.entries(tree)) {
    const key = path === '' ? name : `${path}.${name}`;
    const isText = typeof member === 'string' && member !== '';
    if (isText && (OWN.has(name) || AUTHORITIES.has(name) || isRevocationList({ key })))
      yield { key, value: member, own: OWN.has(name), block: tree };
    else yield* named(member, key);
  }
}

function listFacts(text: string, nowMs: number): Partial<CertificateView> {
  const period = listPeriod(text, nowMs);
  if (period === null) return { error: phrase('holdsNo', { what: PHRASES.revocationList }) };
  const { authority: subject, fromMs: validFrom, untilMs, hasCurrentSibling } = period;
  return { subject, validFrom, hasCurrentSibling, ...(Number.isFinite(untilMs) && { validTo: untilMs }) };
}

function look({ key, value, own }: Named, cwd: string, nowMs: number): CertificateView | null {
  const isText = isPemText(value);
  const file = isText ? '' : value;
  const base = { key, file, own };
  try {
    const path = resolve(cwd, value);
    // Hashed certificate folders are managed by the system.
    if (!isText && statSync(path).isDirectory()) return null;
    const pem = isText ? value : decodeText(readRegularFile(path));
    if (isRevocationList(base)) return { ...base, ...listFacts(pem, nowMs) };
    const texts = pem.match(PEM_CERTIFICATE) ?? [];
    if (texts.length === 0) return { ...base, error: PHRASES.noCertificate };
    const all = texts.slice(0, MAX_CERTIFICATES).map((text) => certificateFacts(new X509Certificate(text)));
    const sorted = [...all].sort((a, b) => a.validTo - b.validTo);
    // A chain expires with its earliest certificate; in a CA bundle, expired ones are ignored.
    const first = own ? sorted[0] : (sorted.find(({ validTo }) => validTo > nowMs) ?? sorted[sorted.length - 1]);
    return { ...base, ...first };
  } catch (error) {
    return { ...base, error: systemErrorText(error) };
  }
}

/** @param tree unmasked, because inline PEM text is read from it */
export function certificatesOf(tree: Tree, cwd: string, nowMs: number): CertificateView[] {
  const matters = (one: Named): boolean => !isRevocationList(one) || isPemText(one.value) || isListUsed(tree, one);
  return [...named(tree, '')].filter(matters).flatMap((one) => look(one, cwd, nowMs) ?? []);
}

/** The authorities for which the `crlfile` at `key` has no current list; null if its files cannot be read. */
export function authoritiesWithoutList(
  tree: Tree,
  key: string,
  cwd: string,
  nowMs: number,
): UnlistedAuthorities | null {
  const list = [...named(tree, '')].find((one) => one.key === key);
  const trusted = list?.block?.cacertfile;
  if (list === undefined || typeof trusted !== 'string') return null;
  try {
    const lists = isPemText(list.value) ? list.value : decodeText(readRegularFile(resolve(cwd, list.value)));
    return unlistedAuthorities(lists, readAuthorities(isPemText(trusted) ? trusted : resolve(cwd, trusted)), nowMs);
  } catch {
    // certificatesOf() reports such a file.
    return null;
  }
}

/** A list locks nobody out where no client is asked for a certificate. */
function isListUsed(tree: Tree, { value }: Named): boolean {
  return namedFiles(tree).some((file) => file.isUsed && file.path === value);
}

/** Whole days until expiry; negative once expired. */
export function daysLeft(validTo: number, nowMs: number): number {
  return Math.floor((validTo - nowMs) / DAY_MS);
}

export interface CertificateWatchParts {
  readonly clock: Clock;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly tree: () => Tree;
  readonly cwd: string;
}

/** A tls block of the configuration. */
interface TlsUse {
  readonly owner: string;
  readonly settings: object;
  /** Throws TRANSPORT-TLS if the files cannot be used. */
  readonly check: () => Promise<void>;
  /** Its owner starts without it and keeps trying. */
  readonly retries: boolean;
  /** Absent for a client. */
  readonly server?: TlsServerOptions;
}

function usesOf(
  { listeners, proxy, upstreams, bridges, webhook, webhooks, tables }: Config,
  http: Config['httpServer'],
): TlsUse[] {
  const uses: TlsUse[] = [];
  const server = (owner: string, tls: TlsServerOptions | null, names: readonly TlsNameConfig[], retries = false) => {
    if (tls === null) return;
    const check = async (): Promise<void> => {
      const { TlsDoor } = await import('../core/transport/tls/tls.ts');
      new TlsDoor(tls, namesOf(tls, names), 0, () => {});
    };
    uses.push({ owner, settings: { tls, names }, check, retries, server: tls });
  };
  const client = (owner: string, tls: ClientTls | null | undefined, retries = true): void => {
    // With the system's CAs and no certificate of its own, there is nothing to check.
    if (!tls || (tls.ca ?? tls.cert ?? tls.key) === null) return;
    const check = async (): Promise<void> => void clientContext(tls);
    uses.push({ owner, settings: tls, check, retries });
  };
  for (const { name, tls, tlsNames } of listeners) server(`listeners.${name}`, tls, tlsNames);
  for (const { name, enable, tls, tlsNames } of proxy) if (enable) server(`proxy.${name}`, tls, tlsNames);
  if (http?.tls) {
    const { tls } = http;
    const check = async (): Promise<void> => void (await import('../core/transport/tls/https.ts')).httpsContext(tls);
    uses.push({ owner: 'http_server', settings: tls, check, retries: false, server: tls });
  }
  for (const { type, name, enable, tlsServer, tlsClient } of nngBridges(bridges.nng)) {
    if (!enable) continue;
    server(`bridges.nng.${type}.${name}`, tlsServer, [], true);
    client(`bridges.nng.${type}.${name}`, tlsClient);
  }
  for (const { name, enable, tls } of bridges.mqtt) if (enable) client(`bridges.mqtt.${name}`, tls);
  for (const { name, tls, discover } of upstreams) {
    client(`upstreams.${name}`, tls);
    client(`upstreams.${name}.discover`, discover?.tls);
  }
  if (webhook?.url.startsWith('https:')) client('webhook', webhook.tls, false);
  for (const { name, url, tls } of webhooks) if (url.startsWith('https:')) client(`webhooks.${name}`, tls, false);
  for (const { name, tls } of tables) client(`tables.${name}`, tls);
  return uses;
}

/** The last check of a tls block. */
interface Checked {
  readonly use: TlsUse;
  readonly stamp: string;
  readonly error: unknown;
  /** Its files have never been usable. */
  readonly never: boolean;
}

export class CertificatesPart implements Part {
  readonly name = 'certificates';
  readonly watch: CertificateWatch;
  private readonly parts: CertificateWatchParts;
  private readonly peers: TlsPeers;
  /** By owner and settings. */
  private checked = new Map<string, Checked>();
  private http: Config['httpServer'] = null;
  private timer: Timer | null = null;

  constructor(parts: CertificateWatchParts, peers: TlsPeers) {
    this.parts = parts;
    this.peers = peers;
    this.watch = new CertificateWatch(parts);
  }

  async prepare({ before, next, reread, dryRun, effects }: Transition): Promise<Prepared> {
    if (before === null) this.http = next.config.httpServer;
    const checked = new Map<string, Checked>();
    const problems: string[] = [];
    for (const use of usesOf(next.config, this.http)) {
      const key = JSON.stringify([use.owner, use.settings]);
      const old = this.checked.get(key);
      const now = old !== undefined && !reread ? old : await checkOf(use, old);
      checked.set(key, now);
      // What did not work before the change does not stand in its way.
      const mayFail = before === null ? use.retries : old !== undefined && (old.never || !reread);
      if (now.error !== null && mayFail && dryRun && before === null)
        effects.warnings.push(`${use.owner}: ${errorText(now.error)}`);
      if (now.error === null || mayFail) continue;
      // The console's server reports its own at the start.
      if (before === null && use.owner === 'http_server' && !dryRun) continue;
      if (before === null) throw now.error;
      problems.push(`${use.owner}: ${errorText(now.error)}`);
    }
    if (problems.length > 0) throw new Error(problems.join('\n'));
    if (dryRun) effects.clientsDropped += (await this.revoked(checked)).length;
    return {
      commit: async () => {
        this.checked = checked;
        if (reread) effects.clientsDropped += await this.endRevoked();
        if (before === null) this.watch.start();
        else if (before !== next) this.watch.look();
        if (checked.size > 0) this.timer ??= this.parts.clock.every(POLL_MS, () => void this.poll());
      },
    };
  }

  faults(): Degradation[] {
    return [...this.checked.values()].flatMap(({ use, error, never }) =>
      error === null ? [] : [{ part: use.owner, problem: `${errorText(error)}${never ? '' : STILL_OLD}` }],
    );
  }

  stop(): void {
    this.watch.stop();
    this.timer?.cancel();
    this.timer = null;
  }

  /** Reports renewals, and files that have become unusable. */
  private async poll(): Promise<void> {
    const { checked } = this;
    const { log } = this.parts;
    for (const [key, old] of checked) {
      if (stampOf(tlsFiles(old.use.settings)) === old.stamp) continue;
      const now = await checkOf(old.use, old);
      checked.set(key, now);
      if (now.error === null) log(old.error === null ? 'info' : 'error', 'TLS-RENEWED', { part: old.use.owner });
      else log('error', 'TLS-UNUSABLE', { part: old.use.owner, error: errorText(now.error) });
      this.watch.look();
      await this.endRevoked();
    }
  }

  /** Returns their number. */
  private async endRevoked(): Promise<number> {
    const sockets = await this.revoked(this.checked);
    for (const socket of sockets) {
      this.parts.log('warn', 'TLS-REVOKED', { remote: socket.remoteAddress });
      socket.destroy();
    }
    return sockets.length;
  }

  private async revoked(checked: ReadonlyMap<string, Checked>): Promise<Socket[]> {
    if (this.peers.isEmpty) return [];
    const { peerJudge } = await import('../core/transport/tls/tls.ts');
    const servers = [...checked.values()].flatMap(({ use }) => use.server ?? []);
    const judges = servers.map((tls) => {
      try {
        return peerJudge(tls);
      } catch {
        // checkOf() reports such files.
        return { tls, revokes: () => false };
      }
    });
    return this.peers.revoked(judges);
  }
}

async function checkOf(use: TlsUse, old: Checked | undefined): Promise<Checked> {
  const stamp = stampOf(tlsFiles(use.settings));
  if (old?.error === null && old.stamp === stamp) return old;
  try {
    await use.check();
    return { use, stamp, error: null, never: false };
  } catch (error) {
    return { use, stamp, error, never: old?.never ?? true };
  }
}

/** Checks at start, on each reload and four times a day. */
export class CertificateWatch {
  private readonly parts: CertificateWatchParts;
  private timer: Timer | null = null;
  /** Keys that currently have a metric. */
  private shown = new Set<string>();
  /** Time of the last warning per key, in wall-clock milliseconds. */
  private readonly warned = new Map<string, number>();

  constructor(parts: CertificateWatchParts) {
    this.parts = parts;
  }

  start(): void {
    this.look();
    this.timer = this.parts.clock.every(LOOK_MS, () => this.look());
  }

  stop(): void {
    this.timer?.cancel();
  }

  list(): CertificateView[] {
    const { tree, cwd, clock } = this.parts;
    return certificatesOf(tree(), cwd, clock.now());
  }

  look(): void {
    const { metrics } = this.parts;
    const now = new Set<string>();
    for (const view of this.list()) {
      const { validTo, key } = view;
      if (validTo === undefined) continue;
      now.add(key);
      metrics.read(CERTIFICATE_METRICS.expires, () => validTo / 1000, { key });
      this.warn(view, validTo);
    }
    for (const key of this.shown) if (!now.has(key)) metrics.drop({ key });
    this.shown = now;
    for (const one of named(this.parts.tree(), '')) if (!isRevocationList(one)) this.warnIfWeak(one);
  }

  private warnIfWeak({ key, value }: Named): void {
    try {
      const bits = weakBits(readAuthorities(isPemText(value) ? value : resolve(this.parts.cwd, value)));
      if (bits !== undefined) this.parts.log('warn', 'TLS-WEAK-KEY', { key, bits, hint: 'renew it with 2048 bits' });
    } catch {
      // The user of an unreadable file reports it.
    }
  }

  private warn({ key, file, subject, validFrom = 0 }: CertificateView, validTo: number): void {
    const { clock, log } = this.parts;
    const nowMs = clock.now();
    if (!isExpiring(key, validFrom, validTo, nowMs)) return;
    const last = this.warned.get(key);
    // The clock may have been set back since.
    if (last !== undefined && Math.abs(nowMs - last) < DAY_MS) return;
    this.warned.set(key, nowMs);
    const days = daysLeft(validTo, nowMs);
    const expires = new Date(validTo).toISOString();
    const level = validTo <= nowMs ? 'error' : 'warn';
    const hint = isRevocationList({ key }) ? { hint: LIST_EXPIRY } : {};
    log(level, 'TLS-EXPIRES', { key, file: file === '' ? undefined : file, subject, expires, days, ...hint });
  }
}
