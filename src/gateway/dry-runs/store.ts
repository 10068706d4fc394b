// What would stay behind in the store if the next start used another store, or none.
import { phrase } from '../../core/base/text/phrases.ts';
import type { Config } from '../config/config.ts';
import type { CutDraft } from './list.ts';
import type { CompareParts } from './sides.ts';

/** A receiver that is online takes younger messages before the gateway stops. */
const PASSING_MS = 2000;

/** @param isRestart otherwise a move that is already waiting for its restart is not this change's doing */
export function leftBehind(parts: CompareParts, next: Config, isRestart: boolean): CutDraft[] {
  const { current, queues } = parts;
  const [open, wanted] = [current.started.config, next].map(storeOf);
  if (open === null || open === wanted || (!isRestart && storeOf(current.config) === wanted)) return [];
  const broker = parts.broker();
  const waiting = [...queues.list()].filter((queue) => {
    const { state, oldestAgeMs } = queues.view(queue);
    const waits = queue.depth > 0 && (state !== 'online' || oldestAgeMs >= PASSING_MS);
    return waits || (queue.deadLetters?.length ?? 0) > 0;
  });
  const messages = waiting.reduce((sum, { depth, deadLetters }) => sum + depth + (deadLetters?.length ?? 0), 0);
  const sessions = [...broker.clients()].filter((one) => one.sessionExpiryInterval > 0 && one.subscriptions > 0);
  const retained = [...broker.retained('#')].length;
  const cuts: (CutDraft | false)[] = [
    messages > 0 && {
      kind: 'store',
      detail: 'messages',
      receivers: waiting.map(({ name }) => name.replace(/^nng:\w+:/, 'nng:')),
      sentence: (named) => phrase('cutMessages', { ...named, n: messages }),
    },
    sessions.length > 0 && {
      kind: 'store',
      detail: 'sessions',
      receivers: sessions.map(({ clientId }) => `client:${clientId}`),
      sentence: (named) => phrase('cutSessions', named),
    },
    retained > 0 && { kind: 'store', detail: 'retained', sentence: () => phrase('cutRetained', { n: retained }) },
  ];
  return cuts.filter((cut) => cut !== false);
}

function storeOf({ persistence: { enable, url, broker: name, path }, broker }: Config): string | null {
  if (!enable || broker.engine !== 'native') return null;
  return url === '' ? path : `${url} ${name}`;
}
