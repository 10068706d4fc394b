// A topic's recorded messages, and a chart of one numeric field. Part of detail.tsx; renders nothing if the topic
// has no recording.
import { useState } from 'preact/hooks';
import { Messages, Series } from '../../../../features/recording/console/page.tsx';
import type { RecordedMessageJson } from '../../../../features/recording/routes/recordings.ts';
import { call } from '../../lib/api.ts';
import { literalOptions } from '../../lib/form.ts';
import { type Leaf, leavesOf } from '../../lib/json-leaves.ts';
import { useLoaded } from '../../lib/live.ts';
import { t } from '../../lib/words.ts';
import { Choice, SelectField } from '../../ui/parts.tsx';

const SINCE = ['1h', '24h', '7d'] as const;
type Since = (typeof SINCE)[number];

/** The newest recorded message; null where there is none, or no recording. */
async function newestOf(topic: string): Promise<RecordedMessageJson | null> {
  const { data: topics } = await call('GET /recording/topics', { topic });
  const newest = topics[0]?.newest;
  if (newest === undefined) return null;
  return (await call('GET /recording/messages', { topic, from: String(newest), limit: 1 })).data[0] ?? null;
}

/** Paths of the numbers in a payload, also of those in quotes. A program in C may close the payload with a NUL. */
function numbersIn(payload: string | undefined): string[] {
  const leaves = payload === undefined ? null : leavesOf(payload.split('\0', 1)[0]);
  const isNumber = ({ value }: Leaf): boolean => Number.parseFloat(String(value)) === Number(value);
  return (leaves ?? []).filter(isNumber).map(({ path }) => path);
}

export function TopicHistory({ topic }: { readonly topic: string }) {
  const [since, setSince] = useState<Since>('24h');
  const [asked, setAsked] = useState<string | null>(null);
  const newest = useLoaded(() => newestOf(topic), topic).value;
  if (newest === null) return null;
  const numbers = numbersIn(newest.payload);
  const field = numbers.find((path) => path === asked) ?? numbers[0] ?? null;
  const wanted = { topic, from: `-${since}` };
  return (
    <section aria-label={t('Recorded messages')}>
      <h3>{t('Recorded messages')}</h3>
      <div class="bar">
        <Choice label={t('Since')} value={since} onValue={setSince} options={literalOptions(SINCE)} />
        {field !== null && numbers.length > 1 && (
          <SelectField
            label={t('JSON field')}
            value={field}
            onValue={setAsked}
            options={numbers.map((path) => [path, path])}
          />
        )}
      </div>
      {field !== null && <Series wanted={wanted} field={field} />}
      <Messages wanted={wanted} />
    </section>
  );
}
