// Enhanced authentication of one client (MQTT 5.0 section 4.12). An AUTH exchange runs at CONNECT and whenever the
// client re-authenticates. The methods come from auth/.
import type { Access, Credentials, EnhancedExchange, EnhancedStep, Identity } from '../../../auth/auth.ts';
import { ProtocolError } from '../../../base/errors.ts';
import type { Frame } from '../../../mqtt/codec/codec.ts';
import { decodePacket } from '../../../mqtt/codec/packet.ts';
import { encodeAuth } from '../../../mqtt/codec/session.ts';
import type { AuthPacket, Version } from '../../../mqtt/packet.ts';
import { AUTH } from '../../../mqtt/packet-type.ts';
import {
  BAD_AUTHENTICATION_METHOD,
  CONTINUE_AUTHENTICATION,
  MALFORMED_PACKET,
  PROTOCOL_ERROR,
  RE_AUTHENTICATE,
  SUCCESS,
} from '../../../mqtt/reason.ts';
import type { Refusal } from '../peer.ts';

/** The connection interface that the exchange needs. */
export interface Authenticating {
  readonly listener: { access(): Access };
  suspend<T>(promise: Promise<T>, then: (value: T) => void): void;
  send(packet: Buffer): void;
}

/** The authenticated identity, and the data for its CONNACK. */
export interface Authenticated {
  readonly identity: Identity;
  readonly data: Uint8Array | null;
}

interface Exchange {
  readonly steps: EnhancedExchange;
  readonly credentials: Credentials;
  /** Called with the outcome at CONNECT; null for re-authentication. */
  readonly done: ((outcome: Authenticated | Refusal) => void) | null;
}

export class EnhancedAuthentication {
  /** The Authentication Method of the CONNECT. */
  readonly method: string;
  private readonly client: Authenticating;
  private exchange: Exchange | null = null;

  constructor(method: string, client: Authenticating) {
    this.method = method;
    this.client = client;
  }

  /** Starts the exchange with the CONNECT's `data`. Calls `done` once, possibly synchronously. */
  connect(credentials: Credentials, data: Uint8Array | null, done: (outcome: Authenticated | Refusal) => void): void {
    const steps = this.begin(credentials);
    if ('reasonCode' in steps) {
      done(steps);
      return;
    }
    this.exchange = { steps, credentials, done };
    this.step(data);
  }

  /**
   * Handles an AUTH packet. Throws ProtocolError.
   * @param again credentials for re-authentication; null before admission
   */
  auth(packet: AuthPacket, again: Credentials | null): void {
    if (packet.properties?.authenticationMethod === undefined) {
      throw new ProtocolError(PROTOCOL_ERROR, 'AUTH without an Authentication Method'); // section 3.15.2.2.2
    }
    if (packet.properties.authenticationMethod !== this.method) {
      throw new ProtocolError(BAD_AUTHENTICATION_METHOD, 'AUTH method differs from that of CONNECT'); // [MQTT-4.12.0-5]
    }
    if (packet.reasonCode === RE_AUTHENTICATE && again !== null) {
      const steps = this.begin(again);
      if ('reasonCode' in steps) throw new ProtocolError(steps.reasonCode, steps.why);
      this.exchange = { steps, credentials: again, done: null };
    } else if (this.exchange === null || packet.reasonCode !== CONTINUE_AUTHENTICATION) {
      throw new ProtocolError(PROTOCOL_ERROR, 'AUTH without an exchange'); // [MQTT-4.12.1-1]
    }
    this.step(packet.properties?.authenticationData ?? null);
  }

  // ---- inside

  private begin(credentials: Credentials): EnhancedExchange | Refusal {
    const known = this.client.listener.access().enhanced.find((method) => method.name === this.method);
    // [MQTT-4.12.0-1]
    if (known === undefined) return { reasonCode: BAD_AUTHENTICATION_METHOD, why: 'unknown authentication method' };
    return known.begin(credentials);
  }

  private step(data: Uint8Array | null): void {
    const exchange = this.exchange;
    if (exchange === null) return;
    const result = exchange.steps.step(data);
    if (result instanceof Promise) this.client.suspend(result, (step) => this.stepped(exchange, step));
    else this.stepped(exchange, result);
  }

  private stepped(exchange: Exchange, step: EnhancedStep): void {
    if (step.kind === 'continue') {
      this.answer(CONTINUE_AUTHENTICATION, step.data);
      return;
    }
    this.exchange = null;
    const { done, credentials } = exchange;
    if (step.kind === 'refuse') {
      const refusal = { reasonCode: step.reasonCode, why: step.why };
      if (done === null) throw new ProtocolError(refusal.reasonCode, refusal.why);
      done(refusal);
    } else if (done === null) this.answer(SUCCESS, step.data);
    else
      done({ identity: identityOf(credentials, step.username, this.client.listener.access().realm), data: step.data });
  }

  private answer(reasonCode: number, data: Uint8Array | null): void {
    const { method } = this;
    const properties =
      data === null ? { authenticationMethod: method } : { authenticationMethod: method, authenticationData: data };
    this.client.send(encodeAuth({ type: AUTH, reasonCode, properties }));
  }
}

/** Passes an AUTH packet to the client's exchange. Throws ProtocolError if AUTH is not allowed. */
export function takeAuth(
  enhanced: EnhancedAuthentication | null,
  version: Version,
  buffer: Buffer,
  frame: Frame,
  again: Credentials | null,
): void {
  if (version < 5) throw new ProtocolError(MALFORMED_PACKET, 'packet type 15 before MQTT 5.0');
  const packet = decodePacket(version, buffer, frame) as AuthPacket;
  // [MQTT-4.12.0-7]
  if (enhanced === null) throw new ProtocolError(PROTOCOL_ERROR, 'AUTH without an Authentication Method in CONNECT');
  enhanced.auth(packet, again);
}

/** The authenticated identity; these methods support only local users. */
function identityOf(credentials: Credentials, username: string, realm: string): Identity {
  return {
    clientId: credentials.clientId,
    username,
    remoteAddress: credentials.remoteAddress,
    listener: credentials.listener,
    realm,
    via: 'users',
    claims: null,
    internal: false,
    connection: credentials.connection,
  };
}
