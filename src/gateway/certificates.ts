// Subjects and expiry dates of the configured certificates. Called by gateway.ts, which logs upcoming expiry and
// exports a metric for each, by REST (/certificates) and by `tidegate doctor`. Read-only; never reads a private key.
import { X509Certificate } from 'node:crypto';
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Clock, Timer } from '../base/clock.ts';
import type { Log } from '../base/log.ts';
import type { MetricSpec, Metrics } from '../base/metrics.ts';
import { isPemText } from '../base/pem.ts';
import { readRegularFile } from '../base/regular-file.ts';
import { systemErrorText } from '../base/system-error.ts';
import type { Tree, TreeValue } from '../config/config.ts';
import type { CertificateView } from '../console/console.ts';
import { certificateFacts } from '../transport/tls/examine.ts';

/** Keys that hold the gateway's own certificates, and keys that hold CAs. */
const OWN = new Set(['certfile', 'cert', 'jwks_certfile']);
const AUTHORITIES = new Set(['cacertfile', 'ca', 'jwks_cacertfile']);

const DAY_MS = 86_400_000;
/** Warn this long before expiry. */
export const SOON_MS = 30 * DAY_MS;
const LOOK_MS = DAY_MS / 4;
/** Limit per file; a system bundle has about 150. */
const MAX_CERTIFICATES = 400;

const PEM = /-----BEGIN CERTIFICATE-----[\s\S]*?-----END CERTIFICATE-----/g;

export const CERTIFICATE_METRICS = {
  expires: {
    name: 'tidegate_certificate_expires_timestamp_seconds',
    text: 'When a configured certificate expires, seconds since the epoch; for a bundle, the earliest expiry.',
    type: 'gauge',
    unit: 'seconds',
  },
} as const satisfies Record<string, MetricSpec>;

interface Named {
  readonly key: string;
  readonly value: string;
  readonly own: boolean;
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
    if (isText && (OWN.has(name) || AUTHORITIES.has(name))) yield { key, value: member, own: OWN.has(name) };
    else yield* named(member, key);
  }
}

function look({ key, value, own }: Named, cwd: string, nowMs: number): CertificateView | null {
  const isText = isPemText(value);
  const file = isText ? '' : value;
  const base = { key, file, own };
  try {
    const path = resolve(cwd, value);
    // Hashed certificate folders are managed by the system.
    if (!isText && statSync(path).isDirectory()) return null;
    const texts = (isText ? value : readRegularFile(path).toString('latin1')).match(PEM) ?? [];
    if (texts.length === 0) return { ...base, error: 'contains no certificate' };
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
  return [...named(tree, '')].flatMap((one) => look(one, cwd, nowMs) ?? []);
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
  }

  private warn({ key, file, subject }: CertificateView, validTo: number): void {
    const { clock, log } = this.parts;
    const nowMs = clock.now();
    if (validTo - nowMs > SOON_MS) return;
    const last = this.warned.get(key);
    if (last !== undefined && nowMs - last < DAY_MS) return;
    this.warned.set(key, nowMs);
    const days = daysLeft(validTo, nowMs);
    const expires = new Date(validTo).toISOString();
    const level = validTo <= nowMs ? 'error' : 'warn';
    log(level, 'TLS-EXPIRES', { key, file: file === '' ? undefined : file, subject, expires, days });
  }
}
