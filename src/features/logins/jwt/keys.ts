// The keys of auth.jwt, with type, default and description. Data for config/schema/auth.ts.

import { maskUrl } from '../../../core/base/net/url.ts';
import {
  ALLOW_LIST,
  CLOSES,
  CREDENTIALS,
  HARMLESS,
  RESTRICTION,
  restriction,
  USER_SOURCE,
} from '../../../gateway/config/schema/access.ts';
import { list, only, withAccess } from '../../../gateway/config/schema/blocks.ts';
import { duration, flag, masked, text } from '../../../gateway/config/schema/keys.ts';
import { PROXY_URL } from '../../../gateway/config/schema/outbound.ts';
import { ALWAYS, isSet, where } from '../../../gateway/config/schema/when.ts';
import { urlHostProblem } from '../../../gateway/config/values.ts';

const FETCHED = isSet('jwks_url', 'issuer_discovery');
const FETCHED_SECURELY = [
  FETCHED,
  where<string | null>('jwks_url', 'with an http:// URL', (url) => url?.startsWith('http:') !== true),
];

/** Settings for fetching token keys. */
export const REMOTE_KEYS = {
  jwks_url: withAccess(
    CREDENTIALS,
    masked(
      maskUrl,
      text({
        default: null,
        text: 'URL of the JWK set with the public keys.',
        example: 'https://login.example/keys',
        doubt: urlHostProblem,
        when: ALWAYS,
      }),
    ),
  ),
  issuer_discovery: flag({
    default: false,
    text: 'Discover the JWK set through /.well-known/openid-configuration below issuer.',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  jwks_refresh: duration({
    default: '10m',
    min: 1000,
    text: 'Fetched keys older than this are fetched again at the next login.',
    when: FETCHED,
  }),
  jwks_stale: duration({
    default: '1h',
    text: 'How long after jwks_refresh the old keys remain valid if fetching fails; then tokens are refused.',
    when: FETCHED,
  }),
  jwks_timeout: duration({
    default: '5s',
    min: 1,
    max: 60_000,
    text: 'Timeout of each key request.',
    when: FETCHED,
    access: HARMLESS,
  }),
  jwks_proxy_url: only(FETCHED, PROXY_URL),
  jwks_cacertfile: text({
    file: 'read',
    default: null,
    text: 'CA certificates for the key server, PEM; absent = those of the system.',
    example: '/etc/tidegate/certs/login-ca.pem',
    when: FETCHED_SECURELY,
  }),
  jwks_certfile: text({
    file: 'read',
    default: null,
    text: 'Client certificate for the key server, PEM.',
    example: '/etc/tidegate/certs/gateway.pem',
    when: FETCHED_SECURELY,
  }),
  jwks_certkeyfile: text({
    file: 'secret',
    default: null,
    text: 'Key of jwks_certfile, PEM.',
    example: '/etc/tidegate/certs/gateway.key',
    when: FETCHED_SECURELY,
  }),
};

export const JWT = {
  enable: flag({ default: true, text: 'Whether tokens are accepted.', when: ALWAYS, access: USER_SOURCE }),
  secret: text({
    default: null,
    secret: true,
    text:
      'Shared secret of at least 32 bytes, for HS256, HS384 and HS512. ' +
      'Set exactly one of secret, keyfile, jwks_url and issuer_discovery.',
    example: 'change-me-to-a-long-random-text-',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  keyfile: text({
    file: 'read',
    default: null,
    text: 'Public key or certificate (PEM), or keys (JWK or JWK set, JSON).',
    example: '/etc/tidegate/jwt.pem',
    when: ALWAYS,
    access: CREDENTIALS,
  }),
  ...REMOTE_KEYS,
  algorithms: list(text({ text: 'An algorithm, e.g. ES256.' }), {
    text: 'Accepted algorithms; empty = all that suit the key.',
    example: ['ES256'],
    when: ALWAYS,
    access: ALLOW_LIST,
  }),
  issuer: text({
    default: null,
    text: 'Required value of the claim iss.',
    example: 'https://login.example',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  audience: text({
    default: null,
    text:
      'Value that the claim aud must contain; required with jwks_url or issuer_discovery. ' +
      'Absent = tokens with that claim are refused.',
    example: 'tidegate',
    when: ALWAYS,
    access: RESTRICTION,
  }),
  require_expiry: flag({
    default: true,
    text: 'Refuse tokens without the claim exp, because they never expire.',
    when: ALWAYS,
    access: CLOSES,
  }),
  clock_tolerance: duration({
    default: '5s',
    max: 3_600_000,
    text: 'Maximum clock skew.',
    when: ALWAYS,
    access: restriction((a, b) => Number(a) <= Number(b)),
  }),
  username_claims: list(text({ text: 'A claim.' }), {
    default: ['username', 'sub'],
    text: 'The first of these claims found in the token is the username.',
    when: ALWAYS,
  }),
  clientid_claim: text({
    default: 'clientid',
    text: 'If the token has this claim, the client id must equal it.',
    when: ALWAYS,
  }),
  acl_claim: text({
    default: 'acl',
    text:
      'If the token has this claim, the client has only the permissions it lists: ' +
      '{ "pub": [filters], "sub": [filters], "all": [filters] }.',
    when: ALWAYS,
  }),
};
