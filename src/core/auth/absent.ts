// Permissions of offline clients: restored sessions, stored wills, stored messages. A client is checked against the
// listener it connected through. If that listener is no longer configured, an action must be allowed by every listener
// with the same users. If only its names were stored, one listener that could know the user is enough. Nothing is
// cached: the current configuration decides.

import type { Action } from './acl/rules.ts';
import type { Access, Authenticator, Authorizer, DenyAction, EnhancedMethod, Identity, Verdict } from './auth.ts';
import { type Hooks, withHooks } from './hooks.ts';
import { abandon, allOf } from './verdict.ts';

const REFUSED = { accepted: false, reasonCode: 0x87, why: 'absent' } as const;
const NOBODY_COMES: Authenticator = { authenticate: () => REFUSED };
const NO_METHODS: readonly EnhancedMethod[] = [];

/** The listeners that judge a client; never empty. */
type Ways = (identity: Identity) => readonly Access[];

/** Allows an action if all of the authorizers do, or if one does. */
class JointAuthorizer implements Authorizer {
  private readonly needs: 'all' | 'one';
  private readonly ways: Ways;
  private readonly global: Authorizer;

  constructor(needs: 'all' | 'one', ways: Ways, global: Authorizer) {
    this.needs = needs;
    this.ways = ways;
    this.global = global;
  }

  /** It is the same for all listeners. */
  get version(): number {
    return this.global.version;
  }

  publish(identity: Identity, topicName: string, qos: number, retain: boolean): Verdict {
    return this.join(identity, ({ authorizer }) => authorizer.publish(identity, topicName, qos, retain));
  }

  subscribe(identity: Identity, topicFilter: string, qos: number): Verdict {
    return this.join(identity, ({ authorizer }) => authorizer.subscribe(identity, topicFilter, qos));
  }

  deliver(identity: Identity, topicName: string): boolean {
    const allows = ({ authorizer }: Access): boolean => authorizer.deliver(identity, topicName);
    return this.needs === 'all' ? this.ways(identity).every(allows) : this.ways(identity).some(allows);
  }

  explain(identity: Identity, action: Action, topic: string): { allowed: boolean; rule: string } {
    const found = this.ways(identity).map(({ authorizer }) => authorizer.explain(identity, action, topic));
    return found.find(({ allowed }) => (this.needs === 'all' ? !allowed : allowed)) ?? found[0];
  }

  private join(identity: Identity, ask: (access: Access) => Verdict): Verdict {
    const verdicts = this.ways(identity).map(ask);
    return this.needs === 'all' ? allOf(verdicts) : anyOf(verdicts);
  }
}

function anyOf(verdicts: readonly Verdict[]): Verdict {
  if (verdicts.every((verdict) => verdict === false)) return false;
  if (!verdicts.includes(true)) return Promise.all(verdicts).then((all) => all.includes(true));
  for (const verdict of verdicts) abandon(verdict);
  return true;
}

/** Access for clients whose listener no longer exists or is unknown. Refuses every connection. */
export class AbsentAccess implements Access {
  readonly realm = '';
  readonly authenticator = NOBODY_COMES;
  readonly authorizer: Authorizer;
  readonly enhanced = NO_METHODS;
  readonly denyAction: DenyAction = 'ignore';
  private readonly ways: Ways;

  constructor(needs: 'all' | 'one', ways: Ways, global: Access, hooks: Hooks | null) {
    this.ways = ways;
    // Hooks wrap the joint authorizer, so they are called once rather than per listener.
    this.authorizer = withHooks(new JointAuthorizer(needs, ways, global.authorizer), hooks);
  }

  vouches(identity: Identity): boolean {
    return this.ways(identity).some((access) => access.vouches(identity));
  }

  /** No login is valid here. */
  watchLogin(): () => boolean {
    return () => true;
  }
}
