// The receiving side of QoS 2: a session's packet ids that await PUBREL. See MQTT 5.0 and 3.1.1 section 4.3.3. One per
// connection; publish.ts begins exchanges, served.ts passes PUBREL, acks.ts reports outcomes. An id is kept only if its
// message is: a refusal frees it, even after the connection has closed.
import type { LedgerAccount } from '../../../base/flow/ledger.ts';
import type { Hold, Publication } from '../../../mqtt/message.ts';
import type { AckPacket, Version } from '../../../mqtt/packet.ts';
import { PUBCOMP, PUBREC } from '../../../mqtt/packet-type.ts';
import { PACKET_IDENTIFIER_NOT_FOUND, SUCCESS } from '../../../mqtt/reason.ts';
import type { Core } from '../session.ts';
import type { Session } from '../state.ts';
import { EXCHANGE_BYTES } from '../weight.ts';
import type { Acks, AckUser } from './acks.ts';

export class Exchanges implements AckUser {
  /** Open exchanges of this connection; only these count towards Receive Maximum (MQTT 5.0 section 4.9). */
  open = 0;
  readonly failed: () => void;
  private readonly core: Core;
  private readonly account: LedgerAccount;
  private readonly session: Session;
  private readonly version: Version;

  /** @param failed closes the connection when a failure cannot be reported otherwise */
  constructor(core: Core, session: Session, version: Version, failed: () => void) {
    this.core = core;
    this.account = core.ledger.accounts.sessions;
    this.session = session;
    this.version = version;
    this.failed = failed;
  }

  has(packetId: number): boolean {
    return this.session.inbound.has(packetId);
  }

  /** Records the packet id right after its message was routed, so that neither is stored without the other. */
  begin(packetId: number, publication: Publication): void {
    this.session.inbound.set(packetId, null);
    this.account.bytes += EXCHANGE_BYTES;
    this.open++;
    if (!this.session.outbox.durable) return;
    this.core.journal.inboundPut(this.session.clientId, packetId);
    publication.stored = true;
  }

  /** Attaches the message's hold to an open exchange. */
  await(packetId: number, hold: Hold | null): void {
    if (hold?.open === true && this.has(packetId)) this.session.inbound.set(packetId, hold);
  }

  /** Handles a duplicate, which is acknowledged but not redelivered [MQTT-4.3.3-10]. Returns the hold to wait for. */
  again(packetId: number, publication: Publication): Hold | null {
    const { journal, stats } = this.core;
    const { session } = this;
    stats.duplicatesQos2++;
    const first = session.inbound.get(packetId) ?? null;
    // If the original is still pending, the duplicate shares its outcome.
    if (first !== null || !session.outbox.durable) return first;
    // It may not be on disk yet, if a write failure closed the previous connection.
    journal.inboundPut(session.clientId, packetId);
    journal.barrier(publication.hold());
    return publication.held;
  }

  /** PUBREL: the client will not send that packet id again for the same message [MQTT-4.3.3-11]. */
  release(packetId: number, publication: Publication, acks: Acks, delayMs: number): void {
    const { session } = this;
    const { journal } = this.core;
    const known = session.inbound.delete(packetId);
    const reasonCode = known || this.version < 5 ? SUCCESS : PACKET_IDENTIFIER_NOT_FOUND;
    if (known && this.open > 0) this.open--;
    if (known) this.account.bytes -= EXCHANGE_BYTES;
    if (!session.outbox.durable) {
      acks.answer(PUBCOMP, packetId, reasonCode, null);
      return;
    }
    publication.reset();
    publication.delayMs = delayMs;
    const hold = publication.hold();
    // An unknown id may have been released on an earlier connection, with that change not yet committed.
    if (known) {
      journal.inboundDelete(session.clientId, packetId);
      journal.barrier(hold);
    } else journal.barrierAll(hold);
    acks.answer(PUBCOMP, packetId, reasonCode, hold);
  }

  // ---- from acks.ts

  get resumable(): boolean {
    return this.session.outbox.resumable;
  }

  settled(type: AckPacket['type'], packetId: number, hold: Hold): void {
    const { inbound } = this.session;
    // The identifier may have been reused by now.
    if (type !== PUBREC || inbound.get(packetId) !== hold) return;
    if (hold.refused) this.forget(packetId);
    else inbound.set(packetId, null);
  }

  /** PUBREC with a failure ends the exchange: the packet id is free again. */
  answered(type: AckPacket['type'], packetId: number, reasonCode: number): void {
    if (type === PUBREC && reasonCode >= 0x80 && this.has(packetId)) this.forget(packetId);
  }

  private forget(packetId: number): void {
    const { session } = this;
    if (session.inbound.delete(packetId)) this.account.bytes -= EXCHANGE_BYTES;
    if (this.open > 0) this.open--;
    if (session.outbox.durable) this.core.journal.inboundDelete(session.clientId, packetId);
  }
}
