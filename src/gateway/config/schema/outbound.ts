// The key `proxy_url`, which every block with outgoing connections has. Its value goes to outbound/ unchanged.

import { checkProxyUrl, maskUrl, PROXY_FROM_ENVIRONMENT } from '../../../core/base/net/url.ts';
import { urlHostProblem } from '../values.ts';
import { masked, text } from './keys.ts';
import { ALWAYS } from './when.ts';

export const PROXY_URL = masked(
  maskUrl,
  text({
    default: null,
    text:
      'URL of a proxy to connect through (http, https or socks5), with user:password@ if it needs them. ' +
      'env = as https_proxy, http_proxy, all_proxy and no_proxy say. Absent = none.',
    example: 'http://proxy.example:3128',
    doubt: urlHostProblem,
    check: (url) => (url === PROXY_FROM_ENVIRONMENT ? null : checkProxyUrl(url)),
    when: ALWAYS,
  }),
);
