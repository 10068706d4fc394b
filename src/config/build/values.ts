// Helpers shared by the builders: addresses, QoS, server-side TLS, PROXY protocol, URLs. Pure: problems go to the sink.
// The schema has already checked each individual value.
import { isLoopback } from '../../base/net/networks.ts';
import { completesChain } from '../../base/net/tls-files.ts';
import { PHRASES } from '../../base/text/phrases.ts';
import type { QosLevel } from '../config.ts';
import type { MinTlsVersion, TlsClientConfig, TlsNameConfig, TlsServerConfig } from '../listeners.ts';
import { effectiveFields } from '../schema/effective.ts';
import type { Checked } from '../schema/key.ts';
import { type CERTIFICATES, TLS_CLIENT, TLS_SERVER } from '../schema/listeners.ts';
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

type TlsKeys = Checked<typeof TLS_SERVER>;

/** Server-side TLS settings from the keys of `block`; null after a problem. */
export function tlsServer(
  block: TlsKeys & Partial<Checked<typeof CERTIFICATES>>,
  sink: Sink,
  asksPeer = block.verify_peer || block.fail_if_no_peer_cert,
): TlsServerConfig | null {
  const { keyfile, certfile } = block;
  if (keyfile === null) sink.refuse(block, 'keyfile', PHRASES.tlsNeedsKey);
  if (certfile === null) sink.refuse(block, 'certfile', PHRASES.tlsNeedsCertificate);
  if (block.verify_peer && block.cacertfile === null)
    sink.refuse(block, 'cacertfile', 'verify_peer requires trusted certificate authorities');
  if (keyfile === null || certfile === null) return null;
  // A written verify_peer = false shows that nobody relies on a check.
  if (
    !asksPeer &&
    block.cacertfile !== null &&
    sink.written(block, 'cacertfile') &&
    !sink.written(block, 'verify_peer')
  ) {
    const { cacertfile, certificates = [] } = block;
    if (![certfile, ...certificates.map((one) => one.certfile)].some((file) => completesChain(cacertfile, file)))
      sink.expose(block, 'cacertfile', NOBODY_ASKED);
  }
  return { ...effectiveFields(TLS_SERVER, block), minVersion: tlsVersion(block.min_version), keyfile, certfile };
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

/** The trusted senders of PROXY headers. Warns if anyone is trusted and the bind `hosts` are not all loopback. */
export function proxyProtocolFrom(
  block: { readonly proxy_protocol: boolean; readonly proxy_protocol_from: readonly string[] },
  hosts: readonly string[],
  sink: Sink,
): readonly string[] {
  const { proxy_protocol: on, proxy_protocol_from: from } = block;
  if (on && from.length === 0 && !hosts.every(isLoopback)) {
    sink.expose(block, 'proxy_protocol', PHRASES.anyAddress);
  }
  return from;
}

/** Refuses anything but an http:// or https:// URL. */
export function checkHttpUrl(block: object, url: string, sink: Sink): void {
  if (!/^https?:\/\/[^\s/]+/.test(url) || !URL.canParse(url)) sink.refuse(block, 'url', PHRASES.httpUrl);
}
