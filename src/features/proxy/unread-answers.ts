// Bounds the proxy's own answers to a client that does not read them. Back-pressure pauses only the servers, so such a
// client could fill memory with PINGRESP packets or refusals. Used by inspect/guard.ts and topics/client-side.ts.

import type { ByteSink } from '../../core/base/bytes/writer.ts';
import { ProtocolError } from '../../core/base/errors.ts';
import { QUOTA_EXCEEDED } from '../../core/mqtt/reason.ts';

/** Memory of a queued write beside its bytes. */
const WRITE_BYTES = 200;
/** Progress is checked by an empty write after this much. */
const STEP_BYTES = 64 * 1024;
/** About 20,000 acknowledgements. The answers to one more chunk may follow. */
const MOST_BYTES = 4 * 1024 * 1024;
const NOTHING = Buffer.alloc(0);

export class UnreadAnswers {
  private readonly client: Pick<ByteSink, 'write'>;
  private bytes = 0;
  private unmarked = 0;

  constructor(client: Pick<ByteSink, 'write'>) {
    this.client = client;
  }

  /** Counts an answer that has just been written. */
  add(answer: Uint8Array): void {
    this.unmarked += answer.length + WRITE_BYTES;
    const step = this.unmarked;
    if (step < STEP_BYTES) return;
    this.unmarked = 0;
    this.bytes += step;
    this.client.write(NOTHING, () => (this.bytes -= step));
  }

  /** Call before each chunk of input. Throws ProtocolError 0x97 above the limit. */
  check(): void {
    if (this.bytes > MOST_BYTES) throw new ProtocolError(QUOTA_EXCEEDED, 'the client does not read its answers');
  }
}
