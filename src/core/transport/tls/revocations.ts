// Checks client certificates against revocation lists. Built by certificate.ts for each TLS configuration; tls.ts calls
// it after OpenSSL has verified the chain. Node makes OpenSSL require a CRL for every CA in the chain; here, as in
// mosquitto, only the leaf's issuer needs one, but certificates on any other list are refused too. Pure except for the
// clock. Source: RFC 5280 section 5.
import { constants, type KeyObject, type VerifyKeyObjectInput, verify, X509Certificate } from 'node:crypto';
import { isListExpiring } from '../../base/expiry.ts';
import { booleanOf, children, type Der, readDer, readTime, timeTag } from './der.ts';
import type { CertificateId } from './peers.ts';

/** More certificates than any real chain has. */
const MOST_SENT = 16;

const PSS = '2a864886f70d01010a';
/** Digests by signature algorithm (OID as hex DER); null: built into the algorithm. SHA-1 is not accepted. */
const SIGNATURES: ReadonlyMap<string, string | null> = new Map([
  ['2a864886f70d01010b', 'sha256'],
  ['2a864886f70d01010c', 'sha384'],
  ['2a864886f70d01010d', 'sha512'],
  ['2a8648ce3d040302', 'sha256'],
  ['2a8648ce3d040303', 'sha384'],
  ['2a8648ce3d040304', 'sha512'],
  ['2b6570', null],
  ['2b6571', null],
]);
const DIGESTS: ReadonlyMap<string, string> = new Map([
  ['608648016503040201', 'sha256'],
  ['608648016503040202', 'sha384'],
  ['608648016503040203', 'sha512'],
]);
const ISSUING_DISTRIBUTION_POINT = '551d1c';
const COMMON_NAME = '550403';

const SEQUENCE = 0x30;
const INTEGER = 0x02;
const EXPLICIT_0 = 0xa0;

interface List {
  /** Names are compared by their bytes, in hex. */
  readonly issuer: string;
  readonly fromMs: number;
  readonly untilMs: number;
  readonly serials: ReadonlySet<string>;
  /** The list covers only CA certificates. */
  readonly authoritiesOnly: boolean;
  /** If not empty, the list covers only certificates with one of these distribution points. */
  readonly points: readonly Buffer[];
  readonly signedBy: (key: KeyObject) => boolean;
  /** Set once an authority's key has verified it. */
  verified: boolean;
}

interface Certificate extends CertificateId {
  readonly x509: X509Certificate;
  readonly subject: string;
}

export class Revocations {
  private readonly lists: readonly List[];
  private readonly authorities: readonly Certificate[];

  /** Takes PEM text. Throws an Error that names the unusable list and the reason. */
  constructor(lists: string, authorities: string) {
    this.lists = blocks(lists, 'X509 CRL').map((der, index) => readList(der, `list ${index + 1}`));
    this.authorities = blocks(authorities, 'CERTIFICATE').map((der) => certificateOf(new X509Certificate(der)));
  }

  /** Whether a list is signed by none of the configured authorities, but perhaps by one that clients send. */
  needsChains(): boolean {
    return this.lists.some(
      (list) => !this.authorities.some(({ subject, x509 }) => subject === list.issuer && list.signedBy(x509.publicKey)),
    );
  }

  /** Why a client is refused, or null. `resumed`: its chain was presented in an earlier handshake. */
  refusal(peer: X509Certificate, resumed: boolean, nowMs: number): string | null {
    try {
      return this.judge(peer, resumed, nowMs);
    } catch {
      // OpenSSL does not verify extra certificates in a client's chain: they may be BER, or have unreadable keys.
      return 'tls-bad-certificate';
    }
  }

  /** Whether a list names a certificate of a connected peer, or an authority above it. The dates do not count. */
  revokes(chain: readonly CertificateId[]): boolean {
    const all = new Set(chain);
    for (const one of all) {
      if (this.lists.some((list) => names(list, one))) return true;
      // Where two authorities have one name, only a signature would tell which is meant; the next handshake checks it.
      const issuers = this.authorities.filter(({ subject }) => subject === one.issuer);
      if (issuers.length === 1) all.add(issuers[0]);
    }
    return false;
  }

  private judge(peer: X509Certificate, resumed: boolean, nowMs: number): string | null {
    const leaf = certificateOf(peer);
    const sent: Certificate[] = [];
    for (let above = peer.issuerCertificate; above !== undefined; above = above.issuerCertificate) {
      if (sent.length === MOST_SENT) return 'tls-bad-certificate';
      sent.push(certificateOf(above));
    }
    const known = [...this.authorities, ...sent];
    const chain = new Set([leaf, ...sent]);
    // Add every known signer, configured or sent, so that the set includes the verified path.
    for (const one of chain) for (const issuer of known) if (signed(issuer, one)) chain.add(issuer);
    for (const one of chain) if (this.lists.some((list) => names(list, one))) return 'tls-revoked';
    const issuers = known.filter((issuer) => signed(issuer, leaf));
    return this.lists.some((list) => covers(list, leaf, issuers, resumed, nowMs)) ? null : 'tls-crl';
  }
}

/** The certificates of a peer, for Revocations.revokes(). */
export function chainOf(peer: X509Certificate): CertificateId[] {
  const chain: CertificateId[] = [];
  try {
    for (let one = peer as X509Certificate | undefined; one && chain.length <= MOST_SENT; one = one.issuerCertificate) {
      const { issuer, serial } = certificateOf(one);
      chain.push({ issuer, serial });
    }
  } catch {
    // A peer may send further certificates that OpenSSL has not needed, and that cannot be read.
  }
  return chain;
}

export interface ListPeriod {
  /** The issuer's common name, or else the last part of its name. */
  readonly authority: string;
  readonly fromMs: number;
  /** Infinite if the list names no next update. */
  readonly untilMs: number;
  /** Whether another authority has a current list. That one may be the only one that issues client certificates. */
  readonly hasCurrentSibling: boolean;
}

/**
 * The period of the authority that needs attention first: one without a current list, one whose list is near its end,
 * or else the one whose list ends first. Null without any list.
 * Takes PEM text, and throws if a list cannot be read.
 */
export function listPeriod(lists: string, nowMs: number): ListPeriod | null {
  const byScope = new Map<string, Pick<List, 'issuer' | 'fromMs' | 'untilMs'>>();
  const heads = blocks(lists, 'X509 CRL').map((der, index) => readHead(der, `list ${index + 1}`).head);
  for (const head of heads.sort((a, b) => a.fromMs - b.fromMs)) {
    const scope = [head.issuer, head.authoritiesOnly, ...head.points.map(hex)].join();
    const earlier = byScope.get(scope);
    // A file may keep an old list beside its successor. A later list counts once it has begun, or if it leaves no gap.
    if (earlier === undefined || (head.fromMs <= nowMs && head.untilMs > earlier.untilMs)) byScope.set(scope, head);
    else if (head.fromMs <= earlier.untilMs)
      byScope.set(scope, { ...earlier, untilMs: Math.max(earlier.untilMs, head.untilMs) });
  }
  const periods = [...byScope.values()].sort((a, b) => a.untilMs - b.untilMs);
  const current = periods.filter(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs);
  const worst =
    periods.find((one) => !current.includes(one)) ??
    periods.find(({ fromMs, untilMs }) => isListExpiring(fromMs, untilMs, nowMs)) ??
    periods.at(0);
  if (worst === undefined) return null;
  const { issuer, fromMs, untilMs } = worst;
  return { authority: shortNameOf(issuer), fromMs, untilMs, hasCurrentSibling: current.some((one) => one !== worst) };
}

export interface UnlistedAuthorities {
  readonly names: readonly string[];
  /** Whether another authority has a current list. That one may be the only one that issues client certificates. */
  readonly hasCurrentSibling: boolean;
}

/**
 * The authorities whose clients are refused for want of a current list: those that are trusted, and those
 * that have a list. One is left out if an authority below it has a current list, as it may issue only that one's
 * certificate. Takes PEM text, and throws if a list or certificate cannot be read.
 */
export function unlistedAuthorities(lists: string, authorities: string, nowMs: number): UnlistedAuthorities {
  const heads = blocks(lists, 'X509 CRL').map((der, index) => readHead(der, `list ${index + 1}`).head);
  const current = heads.filter(
    ({ fromMs, untilMs, authoritiesOnly }) => !authoritiesOnly && fromMs <= nowMs && nowMs < untilMs,
  );
  const all = blocks(authorities, 'CERTIFICATE').map((der) => certificateOf(new X509Certificate(der)));
  const trusted = all.filter(({ x509 }) => nowMs < Date.parse(x509.validTo));
  const served = new Set(
    trusted.filter(({ subject, x509 }) =>
      current.some((list) => list.issuer === subject && list.signedBy(x509.publicKey)),
    ),
  );
  for (const one of served) for (const above of trusted) if (signed(above, one)) served.add(above);
  // Clients send the certificates of these themselves.
  const sent = heads.filter(
    ({ issuer, authoritiesOnly }) => !authoritiesOnly && !all.some(({ subject }) => subject === issuer),
  );
  const issuers = new Set([...current, ...served].map(({ issuer }) => issuer));
  const unlisted = new Set([
    ...trusted.filter((one) => !served.has(one)).map(({ subject }) => subject),
    ...sent.map(({ issuer }) => issuer).filter((issuer) => !issuers.has(issuer)),
  ]);
  const hasCurrentSibling = served.size > 0 || sent.some((list) => current.includes(list));
  return { names: [...unlisted].map(shortNameOf), hasCurrentSibling };
}

/** Name: a sequence of sets of { type, value }. */
function shortNameOf(name: string): string {
  const attributes = children(readDer(Buffer.from(name, 'hex'), 0))
    .flatMap(children)
    .map(children);
  const [, value] = attributes.find(([type]) => type && hex(type.body) === COMMON_NAME) ?? attributes.at(-1) ?? [];
  return (value?.body.toString() ?? '').replace(/\p{C}/gu, '');
}

function names(list: List, certificate: CertificateId): boolean {
  return list.issuer === certificate.issuer && list.serials.has(certificate.serial);
}

function covers(
  list: List,
  leaf: Certificate,
  issuers: readonly Certificate[],
  resumed: boolean,
  nowMs: number,
): boolean {
  if (list.issuer !== leaf.issuer || nowMs < list.fromMs || nowMs >= list.untilMs) return false;
  if (list.authoritiesOnly && !leaf.x509.ca) return false;
  if (list.points.length > 0 && !list.points.some((point) => leaf.x509.raw.includes(point))) return false;
  if (resumed && list.verified) return true;
  if (!issuers.some((issuer) => list.signedBy(issuer.x509.publicKey))) return false;
  list.verified = true;
  return true;
}

function signed(issuer: Certificate, certificate: Certificate): boolean {
  return issuer.subject === certificate.issuer && certificate.x509.verify(issuer.x509.publicKey);
}

function blocks(text: string, label: string): Buffer[] {
  const pattern = new RegExp(`-----BEGIN ${label}-----([A-Za-z0-9+/=\\s]*)-----END ${label}-----`, 'g');
  const found = [...text.matchAll(pattern)].map((match) => Buffer.from(match[1] ?? '', 'base64'));
  if (found.length < text.split(`-----BEGIN ${label}-----`).length - 1) throw new Error(`a block ${label} is cut off`);
  return found;
}

/** Certificate: { tbs: { [0] version?, serial, algorithm, issuer, validity, subject, ... }, algorithm, signature }. */
function certificateOf(x509: X509Certificate): Certificate {
  const [tbs] = children(readDer(x509.raw, 0));
  const fields = tbs === undefined ? [] : children(tbs);
  const first = fields[0]?.tag === EXPLICIT_0 ? 1 : 0;
  const [serial, , issuer, , subject] = fields.slice(first);
  if (serial === undefined || issuer === undefined || subject === undefined) throw new Error('no certificate');
  return { x509, serial: hex(serial.body), issuer: hex(issuer.whole), subject: hex(subject.whole) };
}

function readList(der: Buffer, name: string): List {
  const { head, entries } = readHead(der, name);
  const serials = new Set((entries === undefined ? [] : children(entries)).map((entry) => serialOf(entry, name)));
  return { ...head, serials, verified: false };
}

/**
 * Leaves the entries unread, since there can be very many.
 * CertificateList: { tbs: { version?, algorithm, issuer, thisUpdate, nextUpdate?, entries?, [0] extensions? },
 * algorithm, signature }.
 */
function readHead(der: Buffer, name: string): { head: Omit<List, 'serials' | 'verified'>; entries: Der | undefined } {
  const [tbs, algorithm, signature] = children(readDer(der, 0));
  if (tbs === undefined || algorithm === undefined || signature === undefined)
    throw new Error(`${name} cannot be read`);
  const fields = children(tbs);
  let at = fields[0]?.tag === INTEGER ? 2 : 1;
  const issuer = fields[at++];
  const from = fields[at++];
  if (issuer?.tag !== SEQUENCE || from === undefined) throw new Error(`${name} cannot be read`);
  const until = timeTag(fields[at]?.tag) ? fields[at++] : undefined;
  const entries = fields[at]?.tag === SEQUENCE ? fields[at++] : undefined;
  const extensions = fields[at]?.tag === EXPLICIT_0 ? fields[at] : undefined;
  const head = {
    issuer: hex(issuer.whole),
    fromMs: readTime(from),
    untilMs: until === undefined ? Number.POSITIVE_INFINITY : readTime(until),
    ...scopeOf(extensions, name),
    // The first byte of a BIT STRING counts unused bits.
    signedBy: verifier(algorithm, tbs.whole, signature.body.subarray(1), name),
  };
  return { head, entries };
}

function serialOf(entry: Der, name: string): string {
  const [serial, , extensions] = children(entry);
  if (serial?.tag !== INTEGER) throw new Error(`${name} cannot be read`);
  // Such an entry is about another issuer's certificate.
  if (extensions !== undefined && extensionsOf(extensions).some(({ critical }) => critical))
    throw new Error(`${name}: lists of other issuers (indirect) are not supported`);
  return hex(serial.body);
}

function extensionsOf(sequence: Der): { id: string; critical: boolean; value: Buffer }[] {
  return children(sequence).map((extension) => {
    const parts = children(extension);
    const value = parts.at(-1)?.body ?? Buffer.alloc(0);
    return { id: hex(parts[0]?.body ?? value), critical: parts.length === 3 && booleanOf(parts[1]), value };
  });
}

function scopeOf(extensions: Der | undefined, name: string): Pick<List, 'authoritiesOnly' | 'points'> {
  let authoritiesOnly = false;
  const points: Buffer[] = [];
  const [all] = extensions === undefined ? [] : children(extensions);
  for (const { id, critical, value } of all === undefined ? [] : extensionsOf(all)) {
    if (id !== ISSUING_DISTRIBUTION_POINT) {
      if (critical) throw new Error(`${name}: delta lists and unknown critical extensions are not supported`);
      continue;
    }
    for (const part of children(readDer(value, 0))) {
      const [fullName] = part.tag === EXPLICIT_0 ? children(part) : [];
      if (fullName?.tag === EXPLICIT_0) for (const point of children(fullName)) points.push(point.whole);
      else if (part.tag === 0x82) authoritiesOnly = booleanOf(part);
      else if (part.tag !== 0x81)
        throw new Error(`${name}: indirect lists and lists limited to some reasons are not supported`);
    }
  }
  return { authoritiesOnly, points };
}

function verifier(algorithm: Der, signed: Buffer, signature: Buffer, name: string): (key: KeyObject) => boolean {
  const [oid, parameters] = children(algorithm);
  const id = oid === undefined ? '' : hex(oid.body);
  let digest = SIGNATURES.get(id);
  let padding: Omit<VerifyKeyObjectInput, 'key'> = {};
  if (id === PSS && parameters !== undefined) {
    const parts = children(parameters);
    const [hash] = children(children(parts.find(({ tag }) => tag === EXPLICIT_0) ?? parameters)[0] ?? parameters);
    const salt = children(parts.find(({ tag }) => tag === 0xa2) ?? parameters)[0];
    digest = DIGESTS.get(hex(hash?.body ?? signature));
    padding = {
      padding: constants.RSA_PKCS1_PSS_PADDING,
      saltLength: Number.parseInt(hex(salt?.body ?? signature), 16),
    };
  }
  if (digest === undefined) throw new Error(`${name}: its signature algorithm is not supported`);
  const used = digest;
  return (key) => {
    try {
      return verify(used, signed, { key, ...padding }, signature);
    } catch {
      // A key of the wrong type cannot have made this signature.
      return false;
    }
  };
}

function hex(bytes: Buffer): string {
  return bytes.toString('hex');
}
