// The packet ids that the remote's session may hold from a run of which the gateway knows nothing: it has no store, has
// lost it, or was restored from an older backup. They do the same harm as those of orphans.ts, but nobody has recorded
// them, and a restored store cannot tell that it is old. So QoS 2 uses only a small range of ids in a kept session, and
// each process that resumes a session releases that whole range once. A clean start would also end those exchanges, but
// lose the commands that wait. A store that is not restored knows if QoS 2 was never sent, which spares that. Source:
// MQTT 5.0 and 3.1.1 section 4.3.3.
//
// Two boxes from one card share a client id, and so a session. Each would take the other's ids for its own. So a
// process prefers a random *lane* of the range, and releases the range again when the remote reports a takeover.
import { PUBREL } from '../../../core/mqtt/packet-type.ts';
import type { RemoteNotes } from '../line/notes.ts';

/** Releasing them takes 4 KB in each direction. It is also the most messages of QoS 2 in flight. */
export const QOS2_IDS = 1024;
/** Above mosquitto's window of 20. Its version 2.0.11 reports no takeover. */
const LANE_IDS = 32;
/** The line may break under one attempt, but a remote may also close the connection on an id that it does not know. */
const MAX_ATTEMPTS = 3;
/** How long messages wait for the answers, beyond a round trip. A remote may ignore an id that it does not know. */
const ANSWER_WAIT_MS = 2000;

/** The row that says that the session holds no id. A restored backup forgets it. */
const NONE = 'none';

/** What is needed of a RemoteConnection. */
interface Link {
  readonly written: number;
  readonly confirmed: number;
  readonly roundTripMs: number;
  acknowledge(type: typeof PUBREL, packetId: number): void;
}

/** One for each bridge and process. */
export class StaleIds {
  private attemptsLeft = MAX_ATTEMPTS;
  /** The attempt on this connection, and where it ended in the output. */
  private attempt: { readonly link: Link; readonly position: number; readonly untilMs: number } | null = null;
  private readonly unanswered = new Set<number>();
  private readonly lowestId: number;
  private readonly highestId: number;
  private readonly laneId: number;
  private readonly notes: RemoteNotes;
  /** The ids that were given out last, counted from the start of the lane. */
  private readonly last = { inLane: 0, beyond: 0 };
  private hasSentQos2 = false;

  /**
   * @param highestId the end of the range
   * @param random in [0, 1)
   */
  constructor(highestId: number, notes: RemoteNotes, random: number) {
    this.notes = notes;
    this.lowestId = highestId - QOS2_IDS + 1;
    this.highestId = highestId;
    this.laneId = Math.floor((random * QOS2_IDS) / LANE_IDS) * LANE_IDS;
  }

  /** @param resumed the remote still has the session */
  attach(resumed: boolean): void {
    const { attempt } = this;
    if (!resumed || (attempt !== null && attempt.link.confirmed >= attempt.position)) this.done();
    this.attempt = null;
    this.unanswered.clear();
  }

  /** Another client has had the session, and may have left its ids in it. */
  takenOver(): void {
    this.attemptsLeft = MAX_ATTEMPTS;
    this.attempt = null;
  }

  /** Whether release() is still to be called on this connection. */
  get isDue(): boolean {
    return this.attemptsLeft > 0 && this.attempt === null;
  }

  /** Whether the store says that no id is held. Its files may have been copied back, so QoS 2 does not rely on that. */
  get areUnlikely(): boolean {
    return this.notes.get(NONE) !== undefined;
  }

  /** Call before the commit that a message of QoS 2 waits for. */
  sendingQos2(): void {
    this.hasSentQos2 = true;
    this.notes.delete(NONE);
  }

  /** New messages wait for the answers, because aedes may handle a PUBLISH before a PUBREL that came earlier. */
  get isAwaited(): boolean {
    return this.unanswered.size > 0;
  }

  /** @param isOurs whether the id belongs to a known exchange, which must go on undisturbed */
  release(link: Link, nowMs: number, isOurs: (packetId: number) => boolean): void {
    for (let packetId = this.lowestId; packetId <= this.highestId; packetId++)
      if (!isOurs(packetId)) this.unanswered.add(packetId);
    for (const packetId of this.unanswered) link.acknowledge(PUBREL, packetId);
    this.attempt = { link, position: link.written, untilMs: nowMs + link.roundTripMs + ANSWER_WAIT_MS };
    this.attemptsLeft--;
  }

  /** A PUBCOMP has come. */
  completed(packetId: number): void {
    if (this.unanswered.delete(packetId) && !this.isAwaited) this.done();
  }

  tick(nowMs: number): void {
    if (this.attempt !== null && nowMs >= this.attempt.untilMs) this.unanswered.clear();
  }

  /** The next free id of the range; null if it has none. */
  next(isUsed: (packetId: number) => boolean): number | null {
    const { last } = this;
    for (let tried = 0; tried < LANE_IDS + QOS2_IDS; tried++) {
      const place = tried < LANE_IDS ? ++last.inLane % LANE_IDS : ++last.beyond;
      const packetId = this.lowestId + ((this.laneId + place) % QOS2_IDS);
      if (!isUsed(packetId)) return packetId;
    }
    return null;
  }

  private done(): void {
    this.attemptsLeft = 0;
    if (!this.hasSentQos2) this.notes.set(NONE, '1');
  }
}
