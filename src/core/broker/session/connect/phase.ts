// Admits a connecting client: runs the steps of connect.ts and sends any refusal. Lives from CONNECT until the client
// is admitted. Until then only AUTH and DISCONNECT are allowed. Sources: MQTT 5.0 sections 3.1.4 and 4.12, 3.1.1
// section 3.1.4.
import type { Credentials, Identity } from '../../../auth/auth.ts';
import { ProtocolError } from '../../../base/errors.ts';
import { logRefusal } from '../../../base/log/refusals.ts';
import type { Frame } from '../../../mqtt/codec/codec.ts';
import { decodePacket } from '../../../mqtt/codec/packet.ts';
import type { ConnectPacket } from '../../../mqtt/packet.ts';
import { AUTH, DISCONNECT } from '../../../mqtt/packet-type.ts';
import { PROTOCOL_ERROR } from '../../../mqtt/reason.ts';
import type { ListenerContext } from '../../broker.ts';
import type { ClientLink, Refusal } from '../peer.ts';
import type { Registry } from '../registry.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { encodeRefused } from './connack.ts';
import { BY_AUTH, CONNECT_STEPS, type Outcome } from './connect.ts';
import { EnhancedAuthentication, takeAuth } from './enhanced.ts';
import type { Opened } from './opening.ts';

/** A connection awaiting admission. */
export interface Arriving extends ClientLink {
  /** Writes the CONNACK and serves the client from here on. */
  opened(opened: Opened, connack: Buffer): void;
  /** Closes a refused connection, without side effects. */
  turnedAway(): void;
}

const NOTHING = Buffer.alloc(0);

export class ConnectPhase {
  readonly core: Core;
  readonly registry: Registry;
  readonly client: Arriving;
  readonly listener: ListenerContext;
  readonly packet: ConnectPacket;
  /** The client's Maximum Packet Size in bytes [MQTT-3.1.2-24]. */
  readonly maximumPacketSize: number;
  /** The id assigned to a client that sent none. */
  assignedClientId: string | null = null;
  /** Set if the client authenticates with AUTH packets. */
  enhanced: EnhancedAuthentication | null = null;
  /** For CONNACK. */
  authenticationData: Uint8Array | null = null;
  connack: Buffer = NOTHING;
  /** Whether the user has been revoked since authentication began. */
  isRevoked: (() => boolean) | null = null;
  private known: Identity | null = null;
  private opening: Opened | null = null;
  /** Index of the next step. */
  private next = 0;

  constructor(core: Core, registry: Registry, client: Arriving, packet: ConnectPacket) {
    this.core = core;
    this.registry = registry;
    this.client = client;
    this.listener = client.listener;
    this.packet = packet;
    this.maximumPacketSize = packet.properties?.maximumPacketSize ?? Number.POSITIVE_INFINITY;
  }

  /** Throws if the client is not authenticated yet. */
  get identity(): Identity {
    if (this.known === null) throw new Error('the client is not authenticated');
    return this.known;
  }

  set identity(identity: Identity) {
    this.known = identity;
  }

  /** Throws if the session is not open yet. */
  get opened(): Opened {
    if (this.opening === null) throw new Error('the session is not open');
    return this.opening;
  }

  set opened(opened: Opened) {
    this.opening = opened;
  }

  /** The session, if already opened before CONNACK; otherwise null. */
  get session(): Session | null {
    return this.opening?.session ?? null;
  }

  /** Runs the remaining steps until one refuses or has to wait. */
  run(): void {
    while (this.next < CONNECT_STEPS.length) {
      const outcome = CONNECT_STEPS[this.next++](this);
      if (outcome === null) continue;
      if (outcome instanceof Promise) this.client.suspend(outcome, (refusal) => this.decided(refusal));
      else if (outcome !== BY_AUTH) this.refuse(outcome);
      return;
    }
    this.client.opened(this.opened, this.connack);
  }

  /** Handles a packet received before CONNACK. Throws ProtocolError. */
  early(buffer: Buffer, frame: Frame): void {
    const { version } = this.packet;
    if (frame.type === DISCONNECT) {
      decodePacket(version, buffer, frame);
      this.log({ reason: 'disconnected while authenticating' });
      this.client.turnedAway();
      return;
    }
    if (frame.type !== AUTH)
      throw new ProtocolError(PROTOCOL_ERROR, 'only AUTH may follow a CONNECT that is not answered'); // [MQTT-3.1.2-30]
    takeAuth(this.enhanced, version, buffer, frame, null);
  }

  /** Starts the AUTH exchange; the steps continue once it succeeds. */
  exchangeAuth(method: string, credentials: Credentials): void {
    this.enhanced = new EnhancedAuthentication(method, this.client);
    this.enhanced.connect(credentials, this.packet.properties?.authenticationData ?? null, (result) => {
      if ('reasonCode' in result) {
        this.refuse(result);
        return;
      }
      this.known = result.identity;
      this.authenticationData = result.data;
      this.run();
    });
  }

  /** Reverts the admission if a new session could not be stored: drops the session, sends no will. */
  takeBack(): void {
    const { session } = this.opened;
    this.opening = null;
    if (session.client !== this.client) return;
    session.client = null;
    session.will = null;
    this.registry.end(session, 'not stored');
  }

  private decided(refusal: Outcome): void {
    if (refusal === null) this.run();
    else this.refuse(refusal);
  }

  private refuse(refusal: Refusal): void {
    const { core, packet, client } = this;
    if (refusal.silent !== true) client.send(encodeRefused(packet.version, refusal));
    const { clientId, username } = packet;
    const { why: reason, reasonCode } = refusal;
    this.log({ clientId, username, reason, reasonCode });
    core.emit({ kind: 'refused', clientId, username, remote: client.connection.remote, reason, reasonCode });
    client.turnedAway();
  }

  private log(fields: Record<string, unknown>): void {
    this.core.stats.refused++;
    const remote = this.client.connection.remote;
    logRefusal(this.core.log, { ...fields, remote, listener: this.listener.name });
  }
}
