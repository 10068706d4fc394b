// How a site normally works: which clients it admits, and what it drops. A trial (watch.ts) compares the site with this
// baseline, so a fault that it had before the change does not count against the change. It also remembers why the
// trials of the latest change have failed, so that the next dry run can list that, and a desk can accept it.
import { couldKnow, needsAnonymousAccess } from '../../../core/auth/realm.ts';
import type { Timer } from '../../../core/base/clock.ts';
import { remember } from '../../../core/base/collections/bounded.ts';
import type { BrokerEvent, ClientView } from '../../../core/broker/broker.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import { same } from '../../../gateway/config/keep.ts';
import { connectDigests } from './refusals.ts';
import {
  type Baseline,
  breaksLimit,
  causesIn,
  connectedClients,
  type Expectation,
  type HealthParts,
  HealthWatch,
  loginOf,
  peersOf,
} from './watch.ts';

/** Clients that are remembered. */
const MOST_CLIENTS = 1000;
/** A refusal or a drop that has happened this recently is nothing new. */
const KNOWN_MS = 3_600_000;
const LOOK_MS = 500;

interface AdmittedLogin extends Pick<ClientView, 'username' | 'listener'> {
  /** Stands for the password that the user had. */
  readonly mark: unknown;
  /** The listener whose anonymous access a client with this login needs; null = none. */
  readonly anonymousAt: string | null;
}

export class SiteHealth {
  private readonly parts: HealthParts;
  private readonly admitted = new Map<string, AdmittedLogin>();
  /** When each login was last refused outside a trial. */
  private readonly refused = new Map<string, number>();
  /** Drops before this wall-clock time may be the work of a trial that was taken back. */
  private cleanSince = 0;
  private current: HealthWatch | null = null;
  private expectation: Expectation | null = null;
  /** The latest change from a desk, and the causes for which its trials have failed. */
  private tried: { readonly tree: Loaded['tree']; readonly causes: Set<string> } | null = null;
  private probing: Timer | null = null;
  private unsubscribe = (): void => {};

  constructor(parts: HealthParts) {
    this.parts = parts;
  }

  get hasTwin(): boolean {
    return this.parts.uplink()?.hasTwin === true;
  }

  start(): void {
    this.unsubscribe = this.parts.broker().onEvent((event) => this.note(event));
  }

  stop(): void {
    this.probing?.cancel();
    this.unsubscribe();
  }

  baseline(): Baseline {
    const { parts, refused } = this;
    const { clock, metrics } = parts;
    const isKnown = (login: string): boolean => clock.mono() - (refused.get(login) ?? -KNOWN_MS) < KNOWN_MS;
    const since = Math.max(this.cleanSince, clock.now() - KNOWN_MS);
    return {
      logins: [...this.admitted].flatMap(([login, one]) => (isKnown(login) || this.isRevoked(one) ? [] : login)),
      digests: connectDigests(parts.config(), parts.started()),
      drops: [...new Set(metrics.drops.latest().flatMap(({ reason, time }) => (time > since ? reason : [])))],
      clients: connectedClients(parts)
        .slice(0, MOST_CLIENTS)
        .map((client) => [client.clientId, loginOf(client)]),
      peers: peersOf(parts),
    };
  }

  /** Why trials of this very change have failed. */
  failuresOf({ tree }: Loaded): string[] {
    const { tried } = this;
    return tried !== null && same(tried.tree, tree) ? [...tried.causes] : [];
  }

  /** This start has gone back from that configuration. */
  noteFailedStart({ tree }: Loaded, reason: string): void {
    this.tried = { tree, causes: new Set(causesIn(reason)) };
  }

  /** Call before a change from a desk. */
  expect({ tree }: Loaded, expectation: Expectation): void {
    this.expectation = expectation;
    if (!same(this.tried?.tree, tree)) this.tried = { tree, causes: new Set() };
  }

  /**
   * Call before the change.
   * @param saved the baseline of an earlier process, for the trial of a start
   */
  watch(saved?: Baseline): HealthWatch {
    const { parts } = this;
    const watch = new HealthWatch(parts, saved ?? this.baseline(), saved !== undefined, {
      takeExpectation: () => {
        const { expectation } = this;
        this.expectation = null;
        return expectation;
      },
      isRevoked: (login) => {
        const known = this.admitted.get(login);
        return known === undefined ? saved?.revoked?.includes(login) === true : this.isRevoked(known);
      },
      ended: (hasPassed, finding, excused) => {
        if (hasPassed) for (const login of excused) this.admitted.delete(login);
        if (!hasPassed) this.cleanSince = parts.clock.now();
        if (hasPassed) this.tried?.causes.clear();
        else if (finding !== null) this.tried?.causes.add(finding.cause);
        this.probing?.cancel();
        this.current = null;
      },
    });
    this.current = watch;
    this.probing?.cancel();
    this.probing = parts.clock.every(LOOK_MS, () => watch.probe());
    return watch;
  }

  private markOf({ username, listener }: Pick<ClientView, 'username' | 'listener'>): unknown {
    return username === null ? null : (this.parts.access().realm(listener).users?.mark(username) ?? null);
  }

  private lostAnonymousAccess({ anonymousAt }: AdmittedLogin): boolean {
    return anonymousAt !== null && !this.parts.access().realm(anonymousAt).allowAnonymous;
  }

  private admit(client: ClientView): void {
    const { clientId, username, listener } = client;
    const login = loginOf(client);
    const identity = this.parts.broker().identity(clientId);
    const isAnonymous = identity !== undefined && needsAnonymousAccess(this.parts.access().realm(listener), identity);
    // A token without a user name has the same login as an anonymous device at its address, and must not hide it.
    const earlier = this.admitted.get(login);
    const stillCounts = earlier !== undefined && (this.current !== null || !this.lostAnonymousAccess(earlier));
    const anonymousAt = isAnonymous ? listener : stillCounts ? earlier.anonymousAt : null;
    remember(this.admitted, login, { username, listener, mark: this.markOf(client), anonymousAt }, MOST_CLIENTS);
  }

  private isRevoked(login: AdmittedLogin): boolean {
    if (this.lostAnonymousAccess(login)) return true;
    return !couldKnow(this.parts.access().realm(login.listener), login.username) || this.markOf(login) !== login.mark;
  }

  private note(event: BrokerEvent): void {
    const nowMs = this.parts.clock.mono();
    if (event.kind === 'connected') this.admit(event.client);
    if (this.current !== null) {
      this.current.note(event);
      return;
    }
    const refused =
      event.kind === 'refused' ? event : event.kind === 'disconnected' && breaksLimit(event) && event.client;
    if (refused) remember(this.refused, loginOf(refused), nowMs, MOST_CLIENTS);
  }
}
