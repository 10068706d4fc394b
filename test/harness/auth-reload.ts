// Reloads users and permissions in one step, as the gateway's lifecycle does in two.
import type { AccessControl, AuthChange } from '../../src/core/auth/chain.ts';
import type { AuthOptions } from '../../src/core/auth/options.ts';
import { GatewayError } from '../../src/core/base/errors.ts';

type Reloaded = ({ readonly ok: true } & AuthChange) | { readonly ok: false; readonly error: GatewayError };

export async function reloadAuth(control: AccessControl, options: AuthOptions): Promise<Reloaded> {
  try {
    const change = await control.prepare(options);
    change.commit();
    return { ok: true, ...change };
  } catch (error) {
    if (!(error instanceof GatewayError)) throw error;
    return { ok: false, error };
  }
}
