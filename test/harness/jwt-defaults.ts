// Options of token authentication for tests that build them without a configuration.
import type { JwtOptions } from '../../src/features/logins/jwt/jwt.ts';

export const JWT_DEFAULTS: Omit<JwtOptions, 'secret' | 'keyfile'> = {
  algorithms: [],
  issuer: null,
  audience: null,
  clockToleranceMs: 5000,
  requireExpiry: true,
  usernameClaims: ['username', 'sub'],
  clientIdClaim: 'clientid',
  aclClaim: 'acl',
};
