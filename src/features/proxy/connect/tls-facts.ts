// A client's TLS details: protocol, cipher, names and certificate fields. The certificate is parsed lazily, on first
// use. Values are untrusted text. Must never expose an unverified certificate; the transport provides none. A PROXY
// header carries only a certificate's common name, so the other fields are then null. Sources: NGINX,
// ngx_stream_ssl_module (value formats), RFC 2253 (names), Node's X509Certificate (subjectAltName).
import { X509Certificate } from 'node:crypto';
import { distinguishedName } from '../../../core/credentials/distinguished-name.ts';
import {
  type CertificateVariable,
  isCertificateVariable,
  type TlsVariable,
} from '../../../core/credentials/tls-variables.ts';
import type { TlsInfo } from '../../../core/transport/transport.ts';

/** A subjectAltName entry in Node's format: a value with a comma, quote or control character is a JSON string. */
const ALT_NAME = /([A-Za-z ]{1,20}):("(?:[^"\\]|\\.)*"|[^,"]*)(?:, |$)/y;
const ALT_KINDS: Readonly<Partial<Record<CertificateVariable, string>>> = {
  ssl_client_san_dns: 'DNS',
  ssl_client_san_uri: 'URI',
  ssl_client_san_email: 'email',
  ssl_client_san_ip: 'IP Address',
};

interface AltName {
  readonly kind: string;
  readonly value: string;
}

export class TlsFacts {
  private readonly info: TlsInfo;
  private certificate: X509Certificate | null = null;
  private altNames: readonly AltName[] | null = null;

  constructor(info: TlsInfo) {
    this.info = info;
  }

  /** null = this client has none. */
  value(name: TlsVariable): string | null {
    if (isCertificateVariable(name)) return this.ofCertificate(name);
    const { info } = this;
    switch (name) {
      case 'ssl_protocol':
        return info.version || null;
      case 'ssl_cipher':
        return info.cipher || null;
      case 'ssl_server_name':
        return info.serverName;
      case 'ssl_alpn_protocol':
        return info.alpn ?? null;
      case 'ssl_client_verify':
        return info.peer === null ? 'NONE' : 'SUCCESS';
    }
  }

  private ofCertificate(name: CertificateVariable): string | null {
    const { peer } = this.info;
    if (peer === null) return null;
    switch (name) {
      case 'ssl_client_cn':
        return peer.commonName;
      case 'ssl_client_s_dn':
        return peer.subject || null;
      case 'ssl_client_fingerprint_sha256':
        return peer.fingerprint || null;
      default:
        break;
    }
    if (peer.pem === '') return null;
    this.certificate ??= new X509Certificate(peer.pem);
    const { certificate } = this;
    switch (name) {
      case 'ssl_client_serial':
        return certificate.serialNumber;
      case 'ssl_client_i_dn':
        return distinguishedName(certificate.issuer);
      case 'ssl_client_fingerprint':
        return certificate.fingerprint.replaceAll(':', '').toLowerCase();
      case 'ssl_client_v_start':
        return certificate.validFrom;
      case 'ssl_client_v_end':
        return certificate.validTo;
      default:
        return this.altName(certificate, name);
    }
  }

  /** All names, or the first of a kind. */
  private altName(certificate: X509Certificate, name: CertificateVariable): string | null {
    this.altNames ??= altNames(certificate.subjectAltName);
    if (name === 'ssl_client_san')
      return this.altNames.length === 0 ? null : this.altNames.map(({ kind, value }) => `${kind}:${value}`).join(',');
    return this.altNames.find(({ kind }) => kind === ALT_KINDS[name])?.value ?? null;
  }
}

/** Skips names containing a NUL, which are crafted to be ambiguous. Stops at the first unparsable entry. */
export function altNames(text: string | undefined): AltName[] {
  const names: AltName[] = [];
  const pattern = new RegExp(ALT_NAME);
  while (text !== undefined && pattern.lastIndex < text.length) {
    const found = pattern.exec(text);
    if (found === null) break;
    const value = unquoted(found[2]);
    if (value === null) break;
    if (value !== '' && !value.includes('\0')) names.push({ kind: found[1], value });
  }
  return names;
}

function unquoted(value: string): string | null {
  if (!value.startsWith('"')) return value;
  try {
    return String(JSON.parse(value));
  } catch {
    return null;
  }
}
