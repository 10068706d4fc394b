// Fetches token keys for auth/: one bounded GET by the one HTTP client. Passed to AccessControl by gateway.ts. The
// server certificate is always verified; this cannot be disabled.

import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import type { FetchKeys } from './remote-keys.ts';

export const fetchKeys: FetchKeys = async (url, { caFile, certFile, certKeyFile, ...request }) => {
  const { httpGet } = await import('../../../core/outbound/http.ts');
  const tls = { ...SYSTEM_TLS, ca: caFile, cert: certFile, key: certKeyFile };
  const headers = { accept: 'application/json, application/jwk-set+json' };
  return httpGet(url, { ...request, headers, tls });
};
