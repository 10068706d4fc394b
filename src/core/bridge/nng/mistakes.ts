// The latest mistake of a bridge's peers, as a sentence for its status. It never changes the state of the bridge:
// anybody who reaches the socket can make such a mistake, and must not make the gateway degraded by it.
import type { Clock } from '../../base/clock.ts';
import { refusalHint } from '../../base/log/refusals.ts';
import { PHRASES, phrase } from '../../base/text/phrases.ts';
import type { SpEvent } from '../../sp/sp.ts';

/** Long enough to try a process once, and then look for the reason. */
const SHOWN_MS = 300_000;

/** The cause of a refusal in words, if it is an ordinary mistake. */
export function explainRefusal({ reason, hint, limit = 0 }: SpEvent & { kind: 'refused' }): string | undefined {
  if (reason === 'bad-greeting') return PHRASES.peerNotSp;
  if (reason === 'second-peer') return PHRASES.secondPeer;
  if (reason === 'too-large') return phrase('frameTooLarge', { n: limit });
  if (reason === 'ws-subprotocol') return hint ?? PHRASES.peerNotSp;
  return hint ?? refusalHint(reason);
}

export class LatestMistake {
  private readonly clock: Pick<Clock, 'mono'>;
  private latest: { readonly text: string; readonly untilMs: number; readonly keptOut: boolean } | null = null;

  constructor(clock: Pick<Clock, 'mono'>) {
    this.clock = clock;
  }

  get text(): string | null {
    return this.latest !== null && this.clock.mono() < this.latest.untilMs ? this.latest.text : null;
  }

  /** @param keptOut whether the mistake keeps its peer from connecting at all */
  note(text: string, keptOut = false): void {
    this.latest = { text, untilMs: this.clock.mono() + SHOWN_MS, keptOut };
  }

  /** This may be the corrected peer. If it is another one, the next attempt brings the mistake back. */
  peerConnected(): void {
    if (this.latest?.keptOut === true) this.latest = null;
  }
}
