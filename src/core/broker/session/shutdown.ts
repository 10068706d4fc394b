// The end of all connections at an orderly stop. A client that is behind is served for as long as the time allows.
// The others are not read any more, so they bring no new messages, and only get their last acknowledgements.
// An acknowledgement that meets a closed socket resets it, and the kernel then discards what it has not sent. So the
// socket of a client that owes some stays open until the client closes it or has all of its messages.
import { type Clock, waitWhile, within } from '../../base/clock.ts';
import type { Connection } from '../../transport/transport.ts';
import type { Client } from './client.ts';
import type { Core } from './session.ts';

/** The rest of the time is for acknowledging what the clients that were behind have published meanwhile. */
const CATCH_UP_SHARE = 0.9;

/** Resolves when the clients can be disconnected without a loss, or after `deadlineMs`. */
export async function finishServing(clients: readonly Client[], clock: Clock, deadlineMs: number): Promise<void> {
  const behind = new Set(clients.filter((client) => client.behind));
  const answers = clients.flatMap((client) => (behind.has(client) ? [] : client.lastAnswers()));
  const endMs = clock.mono() + deadlineMs;
  for (const { connection } of behind) connection.liftSendLimit?.();
  const isServed = (client: Client): boolean =>
    client.behind || (client.owesAcknowledgements && !client.hasStoredSession);
  if (behind.size > 0) await waitWhile(clock, deadlineMs * CATCH_UP_SHARE, () => [...behind].some(isServed));
  for (const client of behind) answers.push(client.lastAnswers());
  await within(clock, Math.max(0, endMs - clock.mono()), Promise.all(answers));
}

export interface LastOutput {
  readonly connection: Connection;
  /** Set if the client has to close first. */
  readonly closed: Promise<unknown> | null;
}

/** Call right before the client is disconnected. */
export function lastOutputOf({ connection, owesAcknowledgements }: Client): LastOutput {
  if (!owesAcknowledgements) return { connection, closed: null };
  connection.liftSendLimit?.('acknowledgements');
  return { connection, closed: new Promise((resolve) => connection.onClose(resolve)) };
}

/** Resolves when this output no longer depends on the process, or after `deadlineMs`. */
export async function finishWriting(
  outputs: readonly LastOutput[],
  { clock, log }: Pick<Core, 'clock' | 'log'>,
  deadlineMs: number,
): Promise<void> {
  const closes = outputs.flatMap(({ closed }) => closed ?? []);
  await Promise.all([
    waitWhile(clock, deadlineMs, () => outputs.some(({ connection }) => connection.queuedBytes > 0)),
    closes.length > 0 && deadlineMs > 0 ? within(clock, deadlineMs, Promise.all(closes)) : null,
  ]);
  const unsure = outputs.filter(
    ({ closed, connection }) =>
      closed !== null && connection.peerState?.hasClosed === false && connection.peerState.unreadBytes() !== 0,
  );
  if (unsure.length > 0) log('warn', 'GW-CLOSED-FIRST', { peer: unsure[0].connection.remote, clients: unsure.length });
}
