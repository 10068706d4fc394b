// How a bridge finds the CONNECT that a server accepts. It is a pure state machine, which line.ts runs: step() takes a
// state and an event, and the new state says what the next CONNECT looks like. Source: docs/reference/mqtt-bridges.md,
// "The MQTT version".
//
// Unless the user has written otherwise, a bridge asks for MQTT 5 (or else the bridge bit) and for a kept session. Some
// servers refuse these, so the bridge has a list of *forms* of CONNECT, from the best to the plainest. A *round* tries
// them in turn. The form with which the bridge last stayed connected is *proven*, and the next connect begins with it.
//
// A refusal rarely says why, and an outage looks the same. Two invariants make a wrong conclusion harmless:
//  1. An outage or a wrong password changes nothing for good, although it may end just when a plain form has its turn.
//     So the bridge hangs up after its first login with such a form, and asks for the better forms once more.
//  2. No attempt erases the commands that may wait in a kept session, as a clean session would. If a kept session is
//     proven, no clean form is tried. If nothing is proven, a clean form is first tried under another client id.
//
// The phase says what the bridge does if the server accepts the current attempt:
//   asking      It stays connected. No form is better, or the server has said that it lacks their version.
//   trial       It hangs up and begins a new round, unless this form was proven within the last day.
//   stand-in    It hangs up and begins a new round. This is a trial under another client id.
//   confirming  It stays connected. This form has passed its trial, and the better ones have failed again.
//   discarding  It connects once more. This attempt ends a session whose filters the bridge does not know.
//   open        The bridge is connected, and keeps this form until the connection ends.
//
// For example, RabbitMQ 3.10 closes the connection on MQTT 5 and on the bridge bit:
//   asking 5 -> trial 3.1.1 with the bit -> trial 3.1.1, accepted
//   asking 5 -> trial 3.1.1 with the bit -> confirming 3.1.1, accepted -> open
import type { MqttBridgeOptions } from '../options.ts';
import type { ConnectForm } from './connect.ts';
import type { ConnectionEnd } from './connection.ts';
import { isFresh } from './notes.ts';
import { dialectOf } from './presets.ts';
import type { Terms } from './terms.ts';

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
  readonly phase: 'asking' | 'trial' | 'stand-in' | 'confirming' | 'discarding' | 'open';
  /** The form of the current attempt or connection, and the weight of its failures in this turn. */
  readonly index: number;
  readonly weight: number;
  /** The form that has passed its trial in the last round. */
  readonly passed: number | null;
  /** Rounds in a row that CONNACK has refused. */
  readonly refusedRounds: number;
  /**
   * What a session is if the server reports one. unknown: the bridge does not know its filters, and MQTT cannot list
   * them, so it is discarded. empty: a trial or a discard has just begun it.
   */
  readonly session: 'known' | 'unknown' | 'empty';
  /** Those of the connection; null unless the phase is open. */
  readonly terms: Terms | null;
  /** What follows a failure: another round or server, a plainer form, or that without a pause. */
  readonly next: 'later' | 'plainer' | 'prompt';
}

export type OpeningEvent =
  /** `mayWait`: the bridge's session at the remote may hold messages. */
  | { readonly kind: 'failed'; readonly end: ConnectionEnd['kind']; readonly mayWait: boolean }
  /** `isOurs`: a session that the remote reports can only be the one that the bridge knows. */
  | { readonly kind: 'accepted'; readonly present: boolean; readonly isOurs: boolean; readonly nowMs: number }
  /** An open connection has ended. */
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
  const session = options.impliedSession === true && !knowsSession ? 'unknown' : 'known';
  const forms = loginForms(options);
  return { options, forms, proven, ...beginWith(proven?.index ?? 0), refusedRounds: 0, session, next: 'later' };
}

export function step(state: OpeningState, event: OpeningEvent): OpeningState {
  if (event.kind === 'failed') return failed(state, event.end, event.mayWait);
  if (event.kind === 'accepted') return accepted(state, event.present, event.isOurs, event.nowMs);
  return { ...state, ...beginWith(state.proven?.index ?? 0) };
}

/** The start of a round. If it skips better forms, these may work by now. */
function beginWith(index: number): Pick<OpeningState, 'phase' | 'index' | 'weight' | 'passed' | 'terms'> {
  return { phase: index === 0 ? 'asking' : 'trial', index, weight: 0, passed: null, terms: null };
}

function failed(state: OpeningState, end: ConnectionEnd['kind'], mayWait: boolean): OpeningState {
  const { forms, proven, index } = state;
  const weight = state.weight + WEIGHT[end];
  if (weight < (index === proven?.index ? TURN.proven : TURN.unproven)) return { ...state, weight, next: 'later' };
  const isAtRisk =
    mayWait && state.options.impliedSession === true && (proven === null || !forms[proven.index].cleanStart);
  const wouldErase = isAtRisk && forms[index + 1]?.cleanStart === true;
  if (index + 1 === forms.length || (wouldErase && proven !== null)) {
    const refusedRounds = end === 'refused' ? state.refusedRounds + 1 : 0;
    return { ...state, ...beginWith(0), refusedRounds, next: 'later' };
  }
  const phase = plainerPhase(state, end, wouldErase);
  const passed = state.passed === index ? null : state.passed;
  const isPrompt = end === 'version' || (wouldErase && phase !== 'stand-in');
  return { ...state, phase, index: index + 1, weight: 0, passed, next: isPrompt ? 'prompt' : 'plainer' };
}

/** The phase in which the next form of the round is tried. */
function plainerPhase(state: OpeningState, end: ConnectionEnd['kind'], wouldErase: boolean): OpeningState['phase'] {
  const hasPassed = state.passed === state.index + 1;
  const usesOwnId = end === 'refused' && (state.refusedRounds + 1) % OWN_ID_ROUNDS === 0;
  if (wouldErase && !hasPassed && !usesOwnId) return 'stand-in';
  if (state.phase === 'asking' && end === 'version') return 'asking';
  return hasPassed ? 'confirming' : 'trial';
}

function accepted(state: OpeningState, present: boolean, isOurs: boolean, nowMs: number): OpeningState {
  const { phase, index, session } = state;
  const isProven = index === state.proven?.index;
  const isSettled = isProven && isFresh(state.proven.atMs, nowMs);
  if (phase === 'stand-in') return { ...state, ...beginWith(0), passed: index };
  if (phase === 'trial' && !isSettled)
    return { ...state, ...beginWith(0), passed: index, session: present ? session : 'empty' };
  // The best form is proven for good, so its time does not matter.
  const proven = isSettled || (isProven && index === 0) ? state.proven : { index, atMs: nowMs };
  const after = { ...state, ...beginWith(index), proven, refusedRounds: 0 };
  if (present && session === 'unknown') return { ...after, phase: 'discarding', session: 'known' };
  // A session that begins clean ends with its connection, before MQTT 5 and at NanoMQ.
  if (phase === 'discarding' && !state.forms[index].cleanStart) return { ...after, session: 'empty' };
  const terms = termsOf(state, present && session === 'known' && isOurs);
  return { ...after, phase: 'open', session: 'known', terms };
}

function termsOf(state: OpeningState, isResumed: boolean): Terms {
  const { noLocalV4, preset, protoVer } = state.options;
  const { version, bridgeBit, cleanStart } = state.forms[state.index];
  const isFive = version === 5;
  return {
    isResumed,
    keepsSession: !cleanStart,
    carriesProperties: isFive,
    reportsRefusals: isFive,
    retainFlag: isFive ? 'exact' : bridgeBit && protoVer !== null ? 'unknown' : 'stripped',
    echoes: bridgeBit ? 'unknown' : !isFive && noLocalV4 ? 'expected' : 'never',
    // mosquitto takes the bridge bit, so a remote that does not is another broker.
    mayDiscard: bridgeBit || (!noLocalV4 && preset === 'none'),
  };
}
