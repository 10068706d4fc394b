// Reads what a worker says of its job. A reply is the job's result, unless it is empty or begins with the bridge's
// `later_reply` or `failed_reply`. Pure.
import { wholeCharacters } from '../../base/text/cut.ts';

/** The reason goes into logs, dead letters and the reports of sites, which may use a metered line. */
const REASON_BYTES = 200;

export interface VerdictPrefixes {
  readonly laterReply: string;
  readonly failedReply: string;
}

export interface WorkerVerdict {
  readonly kind: 'later' | 'failed';
  /** One line of text, whatever the worker has sent. */
  readonly reason: string;
}

export class VerdictReader {
  private readonly prefixes: readonly (readonly [WorkerVerdict['kind'], Buffer])[];

  constructor({ laterReply, failedReply }: VerdictPrefixes) {
    const all = [['later', Buffer.from(laterReply)] as const, ['failed', Buffer.from(failedReply)] as const];
    this.prefixes = all.filter(([, prefix]) => prefix.length > 0);
  }

  /** null for any other reply. */
  read(reply: Uint8Array): WorkerVerdict | null {
    for (const [kind, prefix] of this.prefixes) {
      if (reply.length < prefix.length || prefix.compare(reply, 0, prefix.length) !== 0) continue;
      const rest = reply.subarray(prefix.length);
      const isCut = rest.length > REASON_BYTES;
      const start = Buffer.from(isCut ? wholeCharacters(rest.subarray(0, REASON_BYTES)) : rest).toString();
      const text =
        start.replace(/[\s\p{Cc}\p{Bidi_Control}]+/gu, ' ').replace(/^ ?:? ?| $/g, '') + (isCut ? '...' : '');
      // The quotes keep the worker's words apart from ours.
      return { kind, reason: `the worker says ${kind}${text === '' ? '' : `: "${text}"`}` };
    }
    return null;
  }
}
