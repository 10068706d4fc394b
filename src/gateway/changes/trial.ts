// One trial, as a part of the state of machine.ts: whose it is, and whether it has passed, has failed or goes on. Pure.

import { PHRASES } from '../../core/base/text/phrases.ts';
import type { HealthProblem } from '../../features/sites/part/watch.ts';
import type { Author, Caution } from '../../tools/admin/admin.ts';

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
  /** False: it confirms itself once the site has heard from its author. */
  readonly needsConfirmation: boolean;
  readonly allowLockout: boolean;
  readonly windowMs: number;
}

/** Times are monotonic. */
export interface ConfigTrial<Previous = unknown> {
  readonly request: TrialRequest;
  /** What to go back to; null if the trial is that of a start, so that going back takes another start. */
  readonly previous: Previous | null;
  /** No request has asked for it: it is the first start with keys that were kept earlier. */
  readonly isUnasked: boolean;
  readonly phase: 'open' | 'confirming' | 'restarting';
  /** It has applied the files as they are now, with whatever a person has changed in them. */
  readonly hasReadFiles: boolean;
  /** It holds a reload or a kept change, which answers an earlier loss. */
  readonly isAct: boolean;
  readonly endMs: number;
  /** Since when the site has had no problem, or a certain one. */
  readonly since: { readonly isHealthy: boolean; readonly ms: number } | null;
  /** At the last look: true if it has passed, the reason if it has failed, null if it goes on. */
  readonly verdict: true | string | null;
}

/** The health of the site at one moment. */
export interface Look {
  readonly problem: HealthProblem | null;
  /** There is somebody whom a change could lock out. */
  readonly hasWork: boolean;
  /** The way to the desk is proved, or does not count. */
  readonly isHeard: boolean;
}

export function newTrial<Previous>(
  request: TrialRequest,
  previous: Previous | null,
  nowMs: number,
): ConfigTrial<Previous> {
  const flags = { isUnasked: false, hasReadFiles: false, isAct: false };
  return { request, previous, ...flags, phase: 'open', endMs: nowMs + request.windowMs, since: null, verdict: null };
}

/** Whether a request may confirm it. Signals and the embedding program have no name, and count as everyone. */
export function belongsTo({ request: { id, isNamed, by: owner } }: ConfigTrial, { trial, by }: Caution): boolean {
  if (trial !== undefined) return trial === id;
  if (by === undefined || owner === undefined) return true;
  return !isNamed && by.name === owner.name && (by.via === 'uplink') === (owner.via === 'uplink');
}

/** Whether a request may add its change. One that confirms itself is the answer to a single request. */
export function takes(trial: ConfigTrial, caution: Caution): boolean {
  const isOpen = trial.request.needsConfirmation || caution.by === undefined;
  return isOpen && trial.phase !== 'restarting' && belongsTo(trial, caution);
}

/** With the terms of a further request. */
export function extended<T extends ConfigTrial>(trial: T, more: TrialRequest, isAct: boolean, nowMs: number): T {
  const { needsConfirmation, windowMs } = more.needsConfirmation ? more : trial.request;
  const allowLockout = trial.request.allowLockout || more.allowLockout;
  const request = { ...trial.request, needsConfirmation, windowMs, allowLockout };
  const endMs = more.needsConfirmation ? nowMs + windowMs : trial.endMs;
  return { ...trial, request, endMs, isAct: trial.isAct || isAct, since: null, verdict: null };
}

export function judged<T extends ConfigTrial>(trial: T, { problem, hasWork, isHeard }: Look, nowMs: number): T {
  const { request, phase } = trial;
  if (phase === 'restarting') return { ...trial, verdict: null };
  const isHealthy = problem === null;
  const lasting = trial.since?.isHealthy === isHealthy ? trial.since : { isHealthy, ms: nowMs };
  const since = problem?.isCertain === false ? null : lasting;
  const settleMs = Math.min(trial.isUnasked && isHealthy ? START_SETTLE_MS : SETTLE_MS, request.windowMs / 3);
  const isSettled = since !== null && (nowMs - since.ms >= settleMs || (isHealthy && !hasWork));
  const isConfirmed = phase === 'confirming' || (!request.needsConfirmation && isHeard);
  const isDecided = nowMs >= trial.endMs || (isSettled && (isConfirmed || !isHealthy));
  const silence = request.needsConfirmation ? PHRASES.notConfirmed : 'the uplink did not answer';
  return { ...trial, since, verdict: isDecided ? (problem?.text ?? (isConfirmed || silence)) : null };
}
