// Permissions of offline clients: restored sessions, stored wills, stored messages. Built by chain.ts. A client is
// checked against the listener it connected through. If that listener is unknown or no longer configured, an action
// must be allowed by every listener with the same users. Nothing is cached: the current configuration decides.

import type { Action } from './acl/rules.ts';
import type { Access, Authenticator, Authorizer, DenyAction, EnhancedMethod, Identity, Verdict } from './auth.ts';
import { allOf } from './verdict.ts';

const REFUSED = { accepted: false, reasonCode: 0x87, why: 'absent' } as const;
const NOBODY_COMES: Authenticator = { authenticate: () => REFUSED };
const NO_METHODS: readonly EnhancedMethod[] = [];

/** Allows an action only if every authorizer allows it. */
class Unanimous implements Authorizer {
  private readonly ways: () => readonly Access[];

  constructor(ways: () => readonly Access[]) {
    this.ways = ways;
  }

  get version(): number {
    let version = 0;
    for (const { authorizer } of this.ways()) version += authorizer.version;
    return version;
  }

  publish(identity: Identity, topicName: string, qos: number, retain: boolean): Verdict {
    return allOf(this.ways().map(({ authorizer }) => authorizer.publish(identity, topicName, qos, retain)));
  }

  subscribe(identity: Identity, topicFilter: string, qos: number): Verdict {
    return allOf(this.ways().map(({ authorizer }) => authorizer.subscribe(identity, topicFilter, qos)));
  }

  deliver(identity: Identity, topicName: string): boolean {
    return this.ways().every(({ authorizer }) => authorizer.deliver(identity, topicName));
  }

  explain(identity: Identity, action: Action, topic: string): { allowed: boolean; rule: string } {
    const found = this.ways().map(({ authorizer }) => authorizer.explain(identity, action, topic));
    return (
      found.find(({ allowed }) => !allowed) ?? found[0] ?? { allowed: false, rule: 'its listener is not configured' }
    );
  }
}

/** Access for clients whose listener no longer exists. Refuses every connection. */
export class AbsentAccess implements Access {
  readonly realm: string;
  readonly authenticator = NOBODY_COMES;
  readonly authorizer: Authorizer;
  readonly enhanced = NO_METHODS;
  readonly denyAction: DenyAction = 'ignore';
  private readonly ways: () => readonly Access[];

  /** @param ways the Access of each listener of `realm`, or of all listeners if it has none; never empty */
  constructor(realm: string, ways: () => readonly Access[]) {
    this.realm = realm;
    this.ways = ways;
    this.authorizer = new Unanimous(ways);
  }

  vouches(identity: Identity): boolean {
    return this.ways().some((access) => access.vouches(identity));
  }

  /** No login is valid here. */
  watchLogin(): () => boolean {
    return () => true;
  }
}
