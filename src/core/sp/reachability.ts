// Whether the machine of one peer answers, and what follows from that for its frames. silent-peers.ts and
// pending-output.ts decide when to ask.
//
//   answering --no answer--> mute --SILENT_MS--> silent
//       ^---------------------'--------------------'  an answer
//
// Invariants:
//   1. Nothing is written unless `isWritable`. It could be lost uncounted, and if our own link is down, the kernel ends
//      a connection that gets output after many unanswered probes.
//   2. Only the policy `write` keeps a mute or silent peer writable (OutagePolicy in pattern.ts). A peer that was once
//      passed over needs an answer first.
//   3. Under that policy, a new connection is not writable while the kernel still delivers an earlier one.
import type { Clock } from '../base/clock.ts';
import type { Connection } from '../transport/transport.ts';
import type { OutagePolicy } from './pattern.ts';

/** A lossy line that works leaves a peer unreachable for moments, so only this much of it counts as silence. */
const SILENT_MS = 15_000;

/** See Pipe. */
interface WatchedPipe {
  readonly connection: Connection;
  readonly messagesSent: number;
  /** Whether frames that wait can go to another peer, or may have to be sent again. */
  readonly hasAlternative: boolean;
  reachabilityChanged(hasSilenceChanged: boolean): void;
}

export class Reachability {
  state: 'answering' | 'mute' | 'silent' = 'answering';
  policy: OutagePolicy = 'hold';
  isWritable = true;
  private readonly pipe: WatchedPipe;
  private readonly clock: Clock;
  private muteSinceMs = 0;
  private awaitsOrphans = false;

  constructor(pipe: WatchedPipe, clock: Clock) {
    this.pipe = pipe;
    this.clock = clock;
  }

  /** For how long the machine has not answered. */
  get muteMs(): number {
    return this.state === 'answering' ? 0 : this.clock.mono() - this.muteSinceMs;
  }

  /** Asks the kernel. */
  check(): void {
    const { pipe, state: before, isWritable: wasWritable } = this;
    const answers = pipe.connection.peerState?.answers() !== false;
    if (before === 'answering') this.muteSinceMs = this.clock.mono();
    this.state = answers ? 'answering' : this.muteMs >= SILENT_MS ? 'silent' : 'mute';
    const writesThrough = this.policy === 'write' && wasWritable && !pipe.hasAlternative;
    this.isWritable = !this.awaitsOrphans && (answers || writesThrough);
    const hasSilenceChanged = (this.state === 'silent') !== (before === 'silent');
    if (this.isWritable !== wasWritable || hasSilenceChanged) pipe.reachabilityChanged(hasSilenceChanged);
  }

  /** @param isUp whether the pipe is still a peer */
  adopt(policy: OutagePolicy, isUp: () => boolean): void {
    const { connection, messagesSent } = this.pipe;
    const isNew = this.policy === 'hold' && messagesSent === 0;
    this.policy = policy;
    if (policy !== 'write' || !isNew || connection.peerState?.afterOrphans === undefined) return;
    this.awaitsOrphans = true;
    void connection.peerState.afterOrphans().then(() => {
      this.awaitsOrphans = false;
      if (isUp()) this.check();
    });
    this.check();
  }
}
