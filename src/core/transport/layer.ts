// The base of a connection that runs on top of another: it has the same peer and shares its output queue.
import type { Pace } from '../base/flow/pace.ts';
import type { Connection, LateInput, PeerState, TlsInfo } from './transport.ts';

export class ConnectionLayer<Below extends Connection> {
  readonly remote: string;
  readonly remoteAddress: string;
  readonly local: string;
  readonly tls: TlsInfo | null;
  protected readonly below: Below;
  protected paused = false;

  constructor(below: Below) {
    this.below = below;
    this.remote = below.remote;
    this.remoteAddress = below.remoteAddress;
    this.local = below.local;
    this.tls = below.tls;
  }

  get queuedBytes(): number {
    return this.below.queuedBytes;
  }

  get sentBytes(): number | undefined {
    return this.below.sentBytes;
  }

  get receivedBytes(): number | undefined {
    return this.below.receivedBytes;
  }

  probeAfter(idleMs: number): void {
    this.below.probeAfter?.(idleMs);
  }

  liftSendLimit(input?: LateInput): void {
    this.below.liftSendLimit?.(input);
  }

  get peerState(): PeerState | undefined {
    return this.below.peerState;
  }

  cork(): void {
    this.below.cork();
  }

  uncork(): void {
    this.below.uncork();
  }

  paceInput(pace: Pace, source: string): void {
    this.below.paceInput?.(pace, source);
  }

  pause(): void {
    this.paused = true;
    this.below.pause();
  }
}
