// The log messages of the core and of all features.
import { type LogIds, MESSAGES, REPEATED, STRANGERS } from '../core/base/log/messages.ts';
import { FEATURES } from '../features/features.ts';

export function allLogIds(): Required<LogIds> {
  const added = FEATURES.flatMap(({ log }) => log ?? []);
  return {
    texts: Object.assign({}, MESSAGES, ...added.map(({ texts }) => texts)),
    strangers: [...STRANGERS, ...added.flatMap(({ strangers = [] }) => strangers)],
    repeated: [...REPEATED, ...added.flatMap(({ repeated = [] }) => repeated)],
    events: Object.assign({}, ...added.map(({ events }) => events)),
  };
}
