// Logins besides passwords, each in a folder: an HTTP service, tokens, LDAP and SCRAM. Their keys are blocks of `auth`,
// so config/schema/auth.ts names them. gateway/logins/realms.ts loads each when the configuration uses it.
import type { Feature } from '../feature.ts';

export const LOGINS_FEATURE: Feature = { name: 'logins' };
