// The TLS client settings that apply when none are configured, and the error for a peer that fails verification.
import { GatewayError } from '../errors.ts';

/** Verifies the peer against the system's certificate authorities and presents no client certificate. */
export const SYSTEM_TLS = {
  ca: null,
  cert: null,
  key: null,
  keyPassword: null,
  verify: true,
  serverName: null,
} as const;

/** The peer's certificate is not trusted, has expired or names another host. */
export class UntrustedPeer extends GatewayError {
  constructor(detail: string, cause: unknown) {
    super('TRANSPORT-TLS', detail, cause);
  }
}

/** Other TRANSPORT-TLS errors are unusable files, or a handshake that either side refused. */
export function isUntrusted(error: unknown): boolean {
  return error instanceof UntrustedPeer;
}
