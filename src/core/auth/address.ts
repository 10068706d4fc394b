// Matches a client's address against the addresses and networks in the auth settings. Used by acl/rules.ts and
// limits.ts. An invalid entry is an error rather than a non-match, so a faulty list cannot fail open.
import { GatewayError } from '../base/errors.ts';
import { type AddressTest, networkTest } from '../base/net/networks.ts';

/** Builds a test for these addresses and networks ("10.0.0.0/8"). Throws AUTH-SOURCE on an invalid entry. */
export function addressTest(addresses: readonly string[], where: string): AddressTest {
  const test = networkTest(addresses);
  if (test === null) throw new GatewayError('AUTH-SOURCE', `${where}: not an address or network`);
  return test;
}
