// Helpers shared by the builders: addresses, QoS, server-side TLS, PROXY protocol, URLs. Pure: problems go to the sink.
// The schema has already checked each individual value.
import { isLoopback } from '../../../core/base/net/networks.ts';
import { completesChain } from '../../../core/base/net/tls-files.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { QosLevel } from '../config.ts';
import type { MinTlsVersion, TlsClientConfig, TlsNameConfig, TlsServerConfig } from '../listeners.ts';
import { effectiveFields } from '../schema/effective.ts';
import type { Checked } from '../schema/key.ts';
import { type CERTIFICATES, TLS_CLIENT, TLS_SERVER } from '../schema/listeners.ts';
import type { CheckedRoot } from '../schema/schema.ts';
import type { Sink } from '../sink.ts';
import { type ConfiguredAddress, parseAddress } from '../values.ts';

/** The address of a value the schema has checked already. */
export function address(text: string): ConfiguredAddress {
  const parsed = parseAddress(text);
  return typeof parsed === 'string' ? { host: '', port: 0, path: '' } : parsed;
}

export function qos(value: number): QosLevel {
  return value === 2 ? 2 : value === 1 ? 1 : 0;
}

export function tlsVersion(word: 'tlsv1.2' | 'tlsv1.3'): MinTlsVersion {
  return word === 'tlsv1.3' ? 'TLSv1.3' : 'TLSv1.2';
}

const NOBODY_ASKED =
  'checks no peer without verify_peer = true, because none is asked for a certificate. ' +
  'If it only serves to complete the chain of certfile, write verify_peer = false';
const OPTIONAL_CERTIFICATE =
  'is missing, so a client without a certificate would get in; ' +
  'write fail_if_no_peer_cert = true, or false if that is meant';

type TlsKeys = Omit<Checked<typeof TLS_SERVER>, 'fail_if_no_peer_cert'> &
  Partial<Checked<typeof CERTIFICATES>> & { readonly fail_if_no_peer_cert: boolean | null };

/** Server-side TLS settings from the keys of `block`; null after a problem. */
export function tlsServer(block: TlsKeys, sink: Sink): TlsServerConfig | null {
  const { keyfile, certfile } = block;
  if (keyfile === null) sink.refuse(block, 'keyfile', PHRASES.tlsNeedsKey);
  if (certfile === null) sink.refuse(block, 'certfile', PHRASES.tlsNeedsCertificate);
  if (block.verify_peer && block.cacertfile === null)
    sink.refuse(block, 'cacertfile', 'verify_peer requires trusted certificate authorities');
  if (keyfile === null || certfile === null) return null;
  const fields = effectiveFields(TLS_SERVER, { ...block, fail_if_no_peer_cert: block.fail_if_no_peer_cert ?? false });
  return { ...fields, minVersion: tlsVersion(block.min_version), keyfile, certfile };
}

/**
 * Reports authorities against which no peer is checked.
 * @param isOnlyLogin nothing but a certificate could keep a peer out, which makes it an error
 */
export function checkAuthorities(block: TlsKeys, isOnlyLogin: boolean, sink: Sink): void {
  const { cacertfile, certfile, certificates = [] } = block;
  // A written verify_peer = false shows that nobody relies on a check.
  if (cacertfile === null || certfile === null || block.fail_if_no_peer_cert || sink.written(block, 'verify_peer'))
    return;
  if ([certfile, ...certificates.map((one) => one.certfile)].some((file) => completesChain(cacertfile, file))) return;
  if (isOnlyLogin) sink.refuseUnlessStored(block, 'cacertfile', NOBODY_ASKED);
  else sink.expose(block, 'cacertfile', NOBODY_ASKED);
}

/** For a server at which a client without a certificate needs no other login: the file must say if that is meant. */
export function checkOptionalCertificate(block: TlsKeys, sink: Sink): void {
  if (block.verify_peer && !sink.written(block, 'fail_if_no_peer_cert'))
    sink.refuseUnlessStored(block, 'fail_if_no_peer_cert', OPTIONAL_CERTIFICATE, 'verify_peer');
}

export function tlsClient(block: Checked<typeof TLS_CLIENT>): TlsClientConfig {
  return { ...effectiveFields(TLS_CLIENT, block), minVersion: tlsVersion(block.min_version) };
}

/** The certificates by server name. */
export function tlsNames(certificates: Checked<typeof CERTIFICATES>['certificates']): TlsNameConfig[] {
  return certificates.map(({ servername, keyfile, certfile, key_password }) => ({
    name: servername,
    keyfile,
    certfile,
    keyPassword: key_password,
  }));
}

/** Whether the address of a client can decide on its login or its rights. */
export function judgesAddresses({ acl, http_auth: http }: CheckedRoot['auth']): boolean {
  const conditions = acl?.enable ? acl.rules.flatMap((rule) => [rule, ...rule.and, ...rule.or]) : [];
  const requests = http?.enable ? [http.auth_req, http.super_req, http.acl_req] : [];
  return (
    conditions.some(({ ipaddr, ipaddrs }) => [ipaddr ?? '#', ...ipaddrs].some((one) => one !== '#')) ||
    requests.some((request) => request?.params.some(([, value]) => value.includes('%a')))
  );
}

/**
 * The trusted senders of PROXY headers. Reports it if anyone is trusted and the bind `hosts` are not all loopback.
 * @param trusted what of the header decides who gets in, which makes it an error; null = nothing
 */
export function proxyProtocolFrom(
  block: { readonly proxy_protocol: boolean; readonly proxy_protocol_from: readonly string[] },
  hosts: readonly string[],
  trusted: 'certificate' | 'address' | null,
  sink: Sink,
): readonly string[] {
  const { proxy_protocol: on, proxy_protocol_from: from } = block;
  if (!on || from.length > 0 || hosts.every(isLoopback)) return from;
  if (trusted === null) sink.expose(block, 'proxy_protocol', PHRASES.anyAddress);
  else {
    const key = trusted === 'certificate' && 'proxy_protocol_certificate' in block ? '_certificate' : '';
    const mend = 'name the proxies, as in proxy_protocol_from = ["10.0.0.5"]';
    const message = `anyone who can connect could get in with a forged ${trusted}; ${mend}`;
    sink.refuseUnlessStored(block, `proxy_protocol${key}`, message);
  }
  return from;
}

/** Refuses anything but an http:// or https:// URL. */
export function checkHttpUrl(block: object, url: string, sink: Sink): void {
  if (!/^https?:\/\/[^\s/]+/.test(url) || !URL.canParse(url)) sink.refuse(block, 'url', PHRASES.httpUrl);
}

/** Checks the url and tls of an HTTP service that the gateway posts to. */
export function checkService(
  block: { readonly url: string; readonly tls: Parameters<typeof tlsClient>[0] | null },
  sink: Sink,
): void {
  const { url, tls } = block;
  checkHttpUrl(block, url, sink);
  if (tls !== null && tls.cert !== null && tls.key === null) sink.refuse(tls, 'key', 'is required together with cert');
}
