// The packet ids that the remote's session may hold from a run of which the gateway knows nothing: it has no store, has
// lost it, or was restored from an older backup. They do the same harm as those of orphans.ts, but nobody has recorded
// them, and a restored store cannot tell that it is old. So QoS 2 uses only a small range of ids in a kept session, and
// each process that resumes a session releases that whole range once. A clean start would also end those exchanges, but
// lose the commands that wait. Source: MQTT 5.0 and 3.1.1 section 4.3.3.
import { PUBREL } from '../../../mqtt/packet-type.ts';

/** Releasing them takes 4 KB in each direction. It is also the most messages of QoS 2 in flight. */
export const QOS2_IDS = 1024;
/** The line may break under one attempt, but a remote may also close the connection on an id that it does not know. */
const MAX_ATTEMPTS = 3;
/** How long messages wait for the answers, beyond a round trip. A remote may ignore an id that it does not know. */
const ANSWER_WAIT_MS = 2000;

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
  private lastId: number;

  /** @param highestId the end of the range */
  constructor(highestId: number) {
    this.lowestId = highestId - QOS2_IDS + 1;
    this.highestId = highestId;
    this.lastId = highestId;
  }

  /** @param resumed the remote still has the session */
  attach(resumed: boolean): void {
    const { attempt } = this;
    if (!resumed || (attempt !== null && attempt.link.confirmed >= attempt.position)) this.attemptsLeft = 0;
    this.attempt = null;
    this.unanswered.clear();
  }

  /** Whether release() is still to be called on this connection. */
  get isDue(): boolean {
    return this.attemptsLeft > 0 && this.attempt === null;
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
    if (this.unanswered.delete(packetId) && !this.isAwaited) this.attemptsLeft = 0;
  }

  tick(nowMs: number): void {
    if (this.attempt !== null && nowMs >= this.attempt.untilMs) this.unanswered.clear();
  }

  /** The next free id of the range; null if it has none. */
  next(isUsed: (packetId: number) => boolean): number | null {
    for (let tried = 0; tried < QOS2_IDS; tried++) {
      this.lastId = this.lastId === this.highestId ? this.lowestId : this.lastId + 1;
      if (!isUsed(this.lastId)) return this.lastId;
    }
    return null;
  }
}
