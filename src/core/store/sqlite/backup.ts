// The main thread's side of a backup: asks the writer thread (backup-source.ts) for one piece at a time, over a channel
// of its own, which closes if that thread ends.
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { BackupReply } from '../journal/protocol.ts';
import type { StoreBackup } from '../store.ts';

/** `request` hands the other end of the channel to the writer. Rejects with the reason if that refuses. */
export async function beginBackup(request: (port: MessagePort) => void): Promise<StoreBackup> {
  const { port1: port, port2 } = new MessageChannel();
  let failure: Error | null = null;
  let waiting: { resolve(reply: BackupReply): void; reject(error: Error): void } | null = null;
  const fail = (text: string): void => {
    failure ??= new Error(text);
    waiting?.reject(failure);
  };
  port.on('message', (reply: BackupReply) => (reply.kind === 'failed' ? fail(reply.text) : waiting?.resolve(reply)));
  port.on('close', () => fail('it was interrupted'));
  const ask = (send: () => void): Promise<BackupReply> =>
    new Promise((resolve, reject) => {
      waiting = { resolve, reject };
      if (failure === null) send();
      else reject(failure);
    });
  const first = await ask(() => request(port2));
  const bytes = first.kind === 'begun' ? first.bytes : 0;
  let left = bytes;
  return {
    bytes,
    next: async () => {
      const reply = left === 0 ? null : await ask(() => port.postMessage(null));
      if (reply?.kind !== 'piece') return null;
      left -= reply.piece.length;
      return reply.piece;
    },
    close: () => port.close(),
  };
}
