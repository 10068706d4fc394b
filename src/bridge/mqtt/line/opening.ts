// How a bridge opens its connections, as one pure state machine: step() takes a state and an event. The state says
// which form the next CONNECT has, and which terms an accepted connection has. line.ts runs it. Source:
// docs/concepts/mqtt-bridges.md.
//
// A server that lacks a form may say so, but it may also just close the connection, as does a load balancer without a
// backend. So a login that succeeds with 3.1.1 after such closes is only a *trial*: the bridge ends it, and asks for
// MQTT 5 once more. Each later reconnect also begins with MQTT 5.
//
// An implied session whose filters are unknown is discarded. With MQTT 5, one CONNECT does that and keeps the next
// session. Before, the bridge connects with Clean Session if the remote reports a session, and then once more without.
import * as codes from '../../../mqtt/reason.ts';
import type { MqttBridgeOptions } from '../options.ts';
import type { ConnectForm } from './connect.ts';
import type { ConnectionEnd } from './connection.ts';
import { dialectOf } from './presets.ts';
import type { Terms } from './terms.ts';

/** The forms that the options allow, best first. */
export function connectForms(options: Pick<MqttBridgeOptions, 'protoVer' | 'noLocalV4' | 'preset'>): ConnectForm[] {
  const { protoVer, noLocalV4 } = options;
  const five: ConnectForm = { version: 5, bridgeBit: false };
  if (protoVer === 5) return [five];
  const bits = noLocalV4 && dialectOf(options).bridgeBit ? [true, false] : [false];
  const older = bits.map((bridgeBit) => ({ version: protoVer ?? 4, bridgeBit }));
  return protoVer === null ? [five, ...older] : older;
}

/** The refusals of MQTT 5 that an older version would get too. */
const FINAL_REFUSALS: ReadonlySet<number> = new Set([
  codes.BAD_USER_NAME_OR_PASSWORD,
  codes.NOT_AUTHORIZED,
  codes.SERVER_UNAVAILABLE,
  codes.SERVER_BUSY,
  codes.BANNED,
  codes.QUOTA_EXCEEDED,
  codes.CONNECTION_RATE_EXCEEDED,
]);

/** Whether a CONNECT of MQTT 5 that was refused with this code may succeed with 3.1.1. 0 = there was no CONNACK. */
export function mayBeVersion(reasonCode: number): boolean {
  return !FINAL_REFUSALS.has(reasonCode);
}

/** Every how many attempts that end without CONNACK one goes without the bridge bit. */
const PLAIN_EVERY = { untested: 3, accepted: 8, suspected: 2, refused: 1 } as const;
/** While attempts fail, this many ask for MQTT 5, the next OLDER_ATTEMPTS for 3.1.1, and so on in turn. */
const FIVE_ATTEMPTS = { untested: 2, accepted: 16, doubted: 1, refused: 0 } as const;
const OLDER_ATTEMPTS = PLAIN_EVERY.untested;

interface ServerState {
  readonly five: keyof typeof FIVE_ATTEMPTS;
  readonly failures: number;
  readonly bit: keyof typeof PLAIN_EVERY;
  readonly closes: number;
  /** The bridge has left MQTT 5 by choice, and has not connected since. */
  readonly hasLeftFive: boolean;
  readonly discard: 'due' | 'found' | 'done';
}

export interface OpeningState {
  readonly options: MqttBridgeOptions;
  readonly servers: Readonly<Record<string, ServerState>>;
  /** The session that the remote will report is an empty one, which a trial has begun. */
  readonly trialBeganSession: boolean;
  /** The version that the bridge is changing to because of the remote's window. */
  readonly chosenVersion: 4 | 5 | null;
  /** Those of the connection that was accepted last; null if it cannot be used. */
  readonly terms: Terms | null;
  /** After a failed attempt: the next one has a lower form. */
  readonly stepsDown: boolean;
}

export type OpeningEvent =
  | { readonly kind: 'failed'; readonly end: Pick<ConnectionEnd, 'kind' | 'reasonCode'> }
  /** `isOurs`: the session that the remote reports is the one that the bridge knows. */
  | { readonly kind: 'accepted'; readonly present: boolean; readonly isOurs: boolean }
  | { readonly kind: 'chosen'; readonly version: 4 | 5 | null }
  | { readonly kind: 'replaced' };

export function firstOpening(options: MqttBridgeOptions, knowsSession: boolean): OpeningState {
  const server: ServerState = {
    five: 'untested',
    failures: 0,
    bit: connectForms(options).some(({ bridgeBit }) => bridgeBit) ? 'untested' : 'refused',
    closes: 0,
    hasLeftFive: false,
    discard: options.impliedSession === true && !knowsSession ? 'due' : 'done',
  };
  const servers = Object.fromEntries([options.server, ...options.hybridServers].map((url) => [url, server]));
  return { options, servers, trialBeganSession: false, chosenVersion: null, terms: null, stepsDown: false };
}

export function formOf({ options, servers }: OpeningState, url: string): ConnectForm & { readonly discards: boolean } {
  const server = servers[url];
  const attempts = FIVE_ATTEMPTS[server.five];
  const version = options.protoVer ?? (server.failures % (attempts + OLDER_ATTEMPTS) >= attempts ? 4 : 5);
  const discards = server.discard === 'found' || (server.discard === 'due' && version === 5);
  return { version, bridgeBit: version < 5 && hasBit(server), discards };
}

export function step(state: OpeningState, url: string, event: OpeningEvent): OpeningState {
  if (event.kind === 'failed') return failed(state, url, event.end);
  if (event.kind === 'accepted') return accepted(state, url, event.present, event.isOurs);
  if (event.kind === 'chosen') return { ...state, chosenVersion: event.version };
  if (state.chosenVersion !== 4) return state;
  return changed(state, url, { five: 'doubted', failures: FIVE_ATTEMPTS.doubted, hasLeftFive: true });
}

function hasBit({ bit, closes }: ServerState): boolean {
  return (closes + 1) % PLAIN_EVERY[bit] !== 0;
}

function changed(state: OpeningState, url: string, change: Partial<ServerState>): OpeningState {
  return { ...state, servers: { ...state.servers, [url]: { ...state.servers[url], ...change } } };
}

function failed(state: OpeningState, url: string, end: Pick<ConnectionEnd, 'kind' | 'reasonCode'>): OpeningState {
  const { kind, reasonCode } = end;
  const { version, bridgeBit } = formOf(state, url);
  let { five, failures, bit, closes, hasLeftFive } = state.servers[url];
  if (version < 5 && kind === 'closed') closes++;
  if (kind === 'version' && version < 5) bit = 'refused';
  else if (kind === 'version') five = 'refused';
  if (version < 5 ? kind !== 'refused' || hasLeftFive : mayBeVersion(reasonCode)) failures++;
  // The server is there, so it can be asked for MQTT 5 without a trial.
  if (bridgeBit && kind === 'version' && five !== 'doubted') failures = 0;
  const next = changed(state, url, { five, failures, bit, closes });
  return { ...next, stepsDown: formOf(next, url).version < version || (bridgeBit && !hasBit(next.servers[url])) };
}

function accepted(state: OpeningState, url: string, present: boolean, isOurs: boolean): OpeningState {
  const { options } = state;
  const server = state.servers[url];
  const { version, bridgeBit } = formOf(state, url);
  const isFive = version === 5;
  const isUsable = server.discard === 'done' || isFive || (server.discard === 'due' && !present);
  const isTrial = options.protoVer === null && !isFive && (server.five === 'untested' || server.five === 'accepted');
  const isResumed = isUsable && present && isOurs && !state.trialBeganSession;
  const doubted = server.bit === 'suspected' || server.bit === 'refused' ? 'refused' : 'suspected';
  const next = changed(state, url, {
    five: isFive ? 'accepted' : 'doubted',
    failures: 0,
    hasLeftFive: false,
    discard: server.discard === 'due' && !isUsable ? 'found' : 'done',
    ...(isFive ? {} : { bit: bridgeBit ? 'accepted' : doubted, closes: 0 }),
  });
  const terms: Terms = {
    isResumed,
    keepsSession: !options.cleanStart,
    carriesProperties: isFive,
    reportsRefusals: isFive,
    retainFlag: isFive ? 'exact' : bridgeBit ? 'unknown' : 'stripped',
    echoes: bridgeBit ? 'unknown' : !isFive && options.noLocalV4 ? 'expected' : 'never',
    // mosquitto takes the bridge bit, so a remote that does not is another broker.
    mayDiscard: bridgeBit || (!options.noLocalV4 && options.preset === 'none'),
  };
  return { ...next, trialBeganSession: isTrial && !isResumed, terms: isTrial || !isUsable ? null : terms };
}
