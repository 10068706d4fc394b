// One trial: whose it is, and whether it has passed, has failed or goes on. It only judges; changes.ts acts on that.
import { randomBytes } from 'node:crypto';
import type { Author, Caution, ChangeResult } from '../../admin/admin.ts';
import type { Clock } from '../../base/clock.ts';
import { PHRASES } from '../../base/phrases.ts';
import type { Revision } from '../edits.ts';
import type { HealthProblem, HealthWatch } from '../sites/watch.ts';

/** How long a site must be without a problem, and how long it must have one that is certain. */
const SETTLE_MS = 3000;
/** After a start, devices need longer to show up. */
const START_SETTLE_MS = 20_000;

/** What a request has asked for. It is saved over a restart. */
export interface TrialRequest {
  readonly id: string;
  /** The request has chosen the id, so the name of its author does not suffice. */
  readonly isNamed: boolean;
  readonly by?: Author;
  /** False: it confirms itself once the site has heard from its broker. */
  readonly needsConfirmation: boolean;
  readonly allowLockout: boolean;
  readonly windowMs: number;
}

export function trialRequest(caution: Caution, confirmMs: number | undefined, defaultMs: number): TrialRequest {
  const { trial, by, allowLockout = false } = caution;
  const id = trial ?? randomBytes(4).toString('hex');
  const terms = { needsConfirmation: confirmMs !== undefined, allowLockout, windowMs: confirmMs ?? defaultMs };
  return { id, isNamed: trial !== undefined, by, ...terms };
}

export class ConfigTrial {
  request: TrialRequest;
  /** What to go back to; null if the trial is that of a start, so that going back takes another start. */
  readonly previous: Revision | null;
  /** No request has asked for it: it is the first start with changes that were kept earlier. */
  readonly isUnasked: boolean;
  /** Null unless the site's health counts. */
  watch: HealthWatch | null = null;
  /** The gateway should run as a site, and does not. */
  lacksSite = false;
  /** The steps that cannot be undone; they are taken when it has passed. */
  readonly deferred: (() => void)[] = [];
  /** It has applied the files as they are now, with whatever a person has changed in them. */
  hasReadFiles = false;
  state: 'open' | 'confirming' | 'restarting' = 'open';
  /** Monotonic milliseconds. */
  endMs: number;
  /** Null until it has ended. */
  outcome: ChangeResult | null = null;
  readonly ended: Promise<void>;
  private resolve = (): void => {};
  private readonly clock: Clock;
  /** Since when the site has had no problem, or a certain one. */
  private since: { readonly isHealthy: boolean; readonly ms: number } | null = null;

  constructor(request: TrialRequest, previous: Revision | null, clock: Clock, isUnasked = false) {
    this.request = request;
    this.previous = previous;
    this.isUnasked = isUnasked;
    this.clock = clock;
    this.endMs = clock.mono() + request.windowMs;
    this.ended = new Promise((resolve) => {
      this.resolve = resolve;
    });
  }

  get leftMs(): number {
    return Math.max(0, Math.round(this.endMs - this.clock.mono()));
  }

  /** Whether a request may confirm it. Signals and the embedding program have no name, and count as everyone. */
  belongsTo({ trial, by }: Caution): boolean {
    const { id, isNamed, by: owner } = this.request;
    if (trial !== undefined) return trial === id;
    if (by === undefined || owner === undefined) return true;
    return !isNamed && by.name === owner.name && (by.via === 'uplink') === (owner.via === 'uplink');
  }

  /** Whether a request may add its change. One that confirms itself is the answer to a single request. */
  takes(caution: Caution): boolean {
    const isOpen = this.request.needsConfirmation || caution.by === undefined;
    return isOpen && this.state !== 'restarting' && this.belongsTo(caution);
  }

  /** Takes over the terms of a further request. */
  extend({ needsConfirmation, allowLockout, windowMs }: TrialRequest): void {
    const { request } = this;
    this.request = { ...request, allowLockout: request.allowLockout || allowLockout };
    if (needsConfirmation) this.request = { ...this.request, needsConfirmation, windowMs };
    if (needsConfirmation) this.endMs = this.clock.mono() + windowMs;
  }

  /** A change has been applied. */
  changed(request: TrialRequest): void {
    this.extend(request);
    this.since = null;
    this.watch?.changed(this.request.allowLockout);
  }

  /** Going back has failed. */
  retryIn(delayMs: number): void {
    this.endMs = this.clock.mono() + delayMs;
    this.since = null;
  }

  problem(): HealthProblem | null {
    if (this.state === 'restarting') return { text: 'the gateway is restarting', isCertain: false };
    if (this.lacksSite) return { text: 'the gateway does not run as a site', isCertain: false };
    const { watch, request } = this;
    // Going offline for a set time is a use of confirm_within.
    return watch?.uplinkProblem(!request.needsConfirmation) ?? watch?.workProblem() ?? null;
  }

  /** True if it has passed, the reason if it has failed, null if it goes on. */
  judge(): true | string | null {
    const { watch, request, state } = this;
    if (state === 'restarting') return null;
    const nowMs = this.clock.mono();
    const problem = this.problem();
    const isHealthy = problem === null;
    if (problem?.isCertain === false) this.since = null;
    else if (this.since?.isHealthy !== isHealthy) this.since = { isHealthy, ms: nowMs };
    const settleMs = Math.min(this.isUnasked && isHealthy ? START_SETTLE_MS : SETTLE_MS, request.windowMs / 3);
    const isSettled = this.since !== null && (nowMs - this.since.ms >= settleMs || (isHealthy && !watch?.hasWork));
    const isConfirmed = state === 'confirming' || (!request.needsConfirmation && watch?.hasHeard(request.by) !== false);
    if (isSettled && (isConfirmed || !isHealthy)) return problem?.text ?? true;
    if (nowMs < this.endMs) return null;
    if (isHealthy && isConfirmed) return true;
    return problem?.text ?? (request.needsConfirmation ? PHRASES.notConfirmed : 'the uplink did not answer');
  }

  end(outcome: ChangeResult): void {
    this.outcome = outcome;
    this.watch?.stop(outcome.ok);
    this.resolve();
  }
}
