// How a bridge opens its connections to one server, as a pure state machine: step() takes a state and an event. The
// state says which form the next CONNECT has, and which terms an accepted connection has. line.ts runs it. Source:
// docs/concepts/mqtt-bridges.md, "What the bridge asks for".
//
// What the user has not written is a *wish*: MQTT 5, the bridge bit, and a kept session. The forms of CONNECT go from
// all wishes to none, and the bridge tries them in turn, however the remote refuses. Invariants:
//  - An outage or a wrong password changes nothing for good. Either may end just when a plain form has its turn. So the
//    first login with such a form is only a *trial*: the bridge ends it, and asks for the better forms once more.
//  - A form that is accepted after that is *proven*, and the bridge begins with it for a day.
//  - A clean session erases the commands that wait in a kept one. While some may wait, no clean form is tried if a kept
//    one is proven. If nothing is proven, its trial uses a stand-in for the client id.
//  - A change of form by choice, for a fast drain or to ask again, is made only if no command can be missed in it.
import type { MqttBridgeOptions } from '../options.ts';
import type { ConnectForm } from './connect.ts';
import type { ConnectionEnd } from './connection.ts';
import { isFresh } from './notes.ts';
import { dialectOf } from './presets.ts';
import type { RemoteLimits, Terms } from './terms.ts';

/**
 * A form has its turn until its failures weigh this much. A close is weak evidence, since a load balancer without a
 * backend does the same.
 */
const TURN = { unproven: 2, proven: 16 } as const;
const WEIGHT = { closed: 1, abandoned: 1, protocol: 2, refused: 2, version: TURN.proven } as const;
/**
 * Some services refuse any other client id. So after this many rounds of refusals, about ten minutes, the clean forms
 * use the bridge's own id once. Each follows a refusal at once, which leaves a passing one next to no time to end.
 */
const OWN_ID_ROUNDS = 3;

export interface LoginForm extends ConnectForm {
  readonly cleanStart: boolean;
}

/** The index of the form that has worked, and the wall-clock time at which the better ones were last refused. */
export interface ProvenForm {
  readonly index: number;
  readonly atMs: number;
}

export interface OpeningState {
  readonly options: MqttBridgeOptions;
  /** Best first. */
  readonly forms: readonly LoginForm[];
  readonly proven: ProvenForm | null;
  /** The form of the current attempt or connection, and the weight of its failures in this turn. */
  readonly index: number;
  readonly weight: number;
  /** A better form may work, since it was skipped or has failed without a clear answer. */
  readonly isDoubtful: boolean;
  /** The form that has passed its trial in the last round. */
  readonly passed: number | null;
  /** The open connection has the proven form, and the better ones were not asked for. */
  readonly hasSkipped: boolean;
  /** Rounds in a row that CONNACK has refused. */
  readonly refusedRounds: number;
  readonly usesStandIn: boolean;
  /** An implied session whose filters are unknown is discarded, since MQTT cannot list them. found: there is one. */
  readonly discard: 'due' | 'found' | 'done';
  /** The session that the remote will report is an empty one, which a trial or a discard has begun. */
  readonly trialBeganSession: boolean;
  /** The bridge is replacing a sound connection by choice. */
  readonly isChanging: boolean;
  /** As in Terms. refused: the remote has not taken 3.1.1, and is not asked again while this connection lasts. */
  readonly drain: RemoteLimits | 'refused' | null;
  /** Those of the connection that was accepted last; null if it is to be ended at once. */
  readonly terms: Terms | null;
  /** What follows a failure: another round or server, a plainer form, or that without a pause. */
  readonly next: 'later' | 'plainer' | 'prompt';
}

/** What the traffic of an open connection asks for. */
export interface LineLoad {
  readonly nowMs: number;
  /** The remote's limits if its window is what keeps the bridge from catching up; otherwise null. */
  readonly limits: RemoteLimits | null;
  /** The traffic would fit into that window. */
  readonly isLight: boolean;
  readonly needsFive: boolean;
  /** A command that comes between two connections would be missed. */
  readonly missesCommands: boolean;
}

export type OpeningEvent =
  /** `mayWait`: the bridge's session at the remote may hold messages. */
  | { readonly kind: 'failed'; readonly end: ConnectionEnd['kind']; readonly mayWait: boolean }
  /** `isOurs`: a session that the remote reports can only be the one that the bridge knows. */
  | { readonly kind: 'accepted'; readonly present: boolean; readonly isOurs: boolean; readonly nowMs: number }
  | ({ readonly kind: 'load' } & LineLoad)
  /** An open connection has ended, or its successor could not be dialled. */
  | { readonly kind: 'lost' };

/** The versions that the options allow, best first. */
export function connectForms(options: Pick<MqttBridgeOptions, 'protoVer' | 'noLocalV4' | 'preset'>): ConnectForm[] {
  const { protoVer, noLocalV4 } = options;
  const five: ConnectForm = { version: 5, bridgeBit: false };
  if (protoVer === 5) return [five];
  const bits = noLocalV4 && dialectOf(options).bridgeBit ? [true, false] : [false];
  const older = bits.map((bridgeBit) => ({ version: protoVer ?? 4, bridgeBit }));
  return protoVer === null ? [five, ...older] : older;
}

/** All forms that keep the session come first, since they erase nothing. */
export function loginForms(options: MqttBridgeOptions): LoginForm[] {
  const sessions = options.impliedSession === true ? [false, true] : [options.cleanStart];
  return sessions.flatMap((cleanStart) => connectForms(options).map((form) => ({ ...form, cleanStart })));
}

export function firstOpening(
  options: MqttBridgeOptions,
  proven: ProvenForm | null,
  knowsSession: boolean,
): OpeningState {
  const index = proven?.index ?? 0;
  return {
    options,
    forms: loginForms(options),
    proven,
    index,
    weight: 0,
    isDoubtful: index > 0,
    passed: null,
    hasSkipped: false,
    refusedRounds: 0,
    usesStandIn: false,
    discard: options.impliedSession === true && !knowsSession ? 'due' : 'done',
    trialBeganSession: false,
    isChanging: false,
    drain: null,
    terms: null,
    next: 'later',
  };
}

export function step(state: OpeningState, event: OpeningEvent): OpeningState {
  if (event.kind === 'failed') return failed(state, event.end, event.mayWait);
  if (event.kind === 'accepted') return accepted(state, event.present, event.isOurs, event.nowMs);
  if (event.kind === 'load') return loaded(state, event);
  return { ...toProven(state), isChanging: false };
}

function toProven(state: OpeningState): OpeningState {
  const index = state.proven?.index ?? 0;
  return { ...state, index, weight: 0, isDoubtful: index > 0, passed: null, usesStandIn: false, drain: null };
}

function limitsOf({ drain }: OpeningState): RemoteLimits | null {
  return drain === 'refused' ? null : drain;
}

/** Whether the next form is a lower version with the same session. */
function hasLowerVersion({ forms, index }: OpeningState): boolean {
  return forms[index + 1]?.cleanStart === forms[index].cleanStart;
}

function failed(state: OpeningState, end: ConnectionEnd['kind'], mayWait: boolean): OpeningState {
  const { forms, proven, index } = state;
  if (limitsOf(state) !== null) {
    const moved = hasLowerVersion(state) ? { ...state, index: index + 1 } : toProven(state);
    return { ...moved, drain: moved.drain ?? 'refused', next: 'prompt' };
  }
  const weight = state.weight + WEIGHT[end];
  if (weight < (index === proven?.index ? TURN.proven : TURN.unproven))
    return { ...state, weight, isChanging: state.isChanging && index < (proven?.index ?? 0), next: 'later' };
  const isAtRisk =
    mayWait && state.options.impliedSession === true && (proven === null || !forms[proven.index].cleanStart);
  const erases = isAtRisk && forms[index + 1]?.cleanStart === true;
  const ended = { ...state, weight: 0, discard: state.discard === 'found' ? ('done' as const) : state.discard };
  if (index + 1 === forms.length || (erases && proven !== null)) {
    const refusedRounds = end === 'refused' ? state.refusedRounds + 1 : 0;
    const round = { index: 0, isDoubtful: false, passed: null, usesStandIn: false, refusedRounds };
    return { ...ended, ...round, isChanging: false, next: 'later' };
  }
  const passed = state.passed === index ? null : state.passed;
  const isOwnRound = end === 'refused' && (state.refusedRounds + 1) % OWN_ID_ROUNDS === 0;
  const usesStandIn = erases && passed !== index + 1 && !isOwnRound;
  const isPrompt = end === 'version' || (erases && !usesStandIn);
  const isDoubtful = state.isDoubtful || end !== 'version';
  return { ...ended, index: index + 1, isDoubtful, passed, usesStandIn, next: isPrompt ? 'prompt' : 'plainer' };
}

function accepted(state: OpeningState, present: boolean, isOurs: boolean, nowMs: number): OpeningState {
  const { index, proven, discard } = state;
  const isSettled = limitsOf(state) !== null || (index === proven?.index && isFresh(proven.atMs, nowMs));
  if (state.usesStandIn || (state.isDoubtful && state.passed !== index && !isSettled)) {
    const trialBeganSession = state.usesStandIn ? state.trialBeganSession : state.trialBeganSession || !present;
    const round = { index: 0, weight: 0, isDoubtful: false, passed: index, usesStandIn: false };
    return { ...state, ...round, trialBeganSession, terms: null };
  }
  // The best form is proven for good, so its time does not matter.
  const isKnown = isSettled || (index === 0 && proven?.index === 0);
  const next = { ...state, proven: isKnown ? proven : { index, atMs: nowMs }, weight: 0, refusedRounds: 0 };
  const hasSession = present && !state.trialBeganSession;
  if (discard === 'due' && hasSession) return { ...next, discard: 'found', terms: null };
  // A session that begins clean ends with its connection, before MQTT 5 and at NanoMQ.
  if (discard === 'found' && !state.forms[index].cleanStart)
    return { ...next, discard: 'done', trialBeganSession: true, terms: null };
  const terms = termsOf(state, hasSession && isOurs);
  const hasSkipped = isSettled && index > 0;
  return { ...next, hasSkipped, passed: null, discard: 'done', trialBeganSession: false, isChanging: false, terms };
}

function termsOf(state: OpeningState, isResumed: boolean): Terms {
  const { noLocalV4, preset } = state.options;
  const { version, bridgeBit, cleanStart } = state.forms[state.index];
  const isFive = version === 5;
  return {
    isResumed,
    isContinued: state.isChanging && (isResumed || cleanStart),
    keepsSession: !cleanStart,
    carriesProperties: isFive,
    reportsRefusals: isFive,
    retainFlag: isFive ? 'exact' : bridgeBit ? 'unknown' : 'stripped',
    echoes: bridgeBit ? 'unknown' : !isFive && noLocalV4 ? 'expected' : 'never',
    // mosquitto takes the bridge bit, so a remote that does not is another broker.
    mayDiscard: bridgeBit || (!noLocalV4 && preset === 'none'),
    drain: limitsOf(state),
  };
}

function loaded(state: OpeningState, load: LineLoad): OpeningState {
  const { proven, index } = state;
  const back = { ...toProven(state), isChanging: true };
  if (state.isChanging) return state;
  if (limitsOf(state) !== null) return load.needsFive || (load.isLight && !load.missesCommands) ? back : state;
  if (load.missesCommands) return state;
  // An upgrade of the remote ends the connection. So a wish is due again only if this one was opened without asking.
  if (state.hasSkipped && proven !== null && !isFresh(proven.atMs, load.nowMs))
    return { ...back, index: 0, isDoubtful: false, passed: proven.index };
  const mayDrain = load.limits !== null && !load.needsFive && state.drain === null && hasLowerVersion(state);
  return mayDrain ? { ...state, index: index + 1, drain: load.limits, isChanging: true } : state;
}
