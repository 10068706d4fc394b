// The parts of the gateway that do not work as configured.
import { node } from '../lib/node.ts';
import { hrefOf } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { answerText, t } from '../lib/words.ts';
import { Badge } from './parts.tsx';

/** Renders nothing while all is well. */
export function Degraded() {
  const degraded = useStore(node)?.degraded ?? [];
  if (degraded.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Gateway alarms')}>
      {degraded.map(({ part, problem }) => (
        <li key={`${part} ${problem}`}>
          <Badge state="bad" text={t('degraded')} />
          <span>
            {part.startsWith('queues.') ? (
              <a href={hrefOf('queues')}>{part.slice('queues.'.length)}</a>
            ) : (
              <code>{part}</code>
            )}{' '}
            {answerText(problem)}
          </span>
        </li>
      ))}
    </ul>
  );
}
