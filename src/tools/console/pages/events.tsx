// Events page: the event history across restarts, with filters, paging and export. Covers starts, changes and their
// authors, bridges, alarms and client totals; filters by kind and text.
import { useState } from 'preact/hooks';
import { call, urlOf } from '../lib/api.ts';
import { usePages, useSettled } from '../lib/delayed.ts';
import { literalOptions } from '../lib/form.ts';
import { date } from '../lib/format.ts';
import { t } from '../lib/words.ts';
import {
  Badge,
  Button,
  Choice,
  Empty,
  ExportLinks,
  Failed,
  LogText,
  Scroll,
  SearchBox,
  SelectField,
} from '../ui/parts.tsx';

const KINDS = ['all', 'gateway', 'configuration', 'bridge', 'alarm', 'login', 'clients'] as const;
type Kind = (typeof KINDS)[number];
const SINCE = ['1h', '24h', '7d', '30d'] as const;
type Since = (typeof SINCE)[number];
const PAGE = 100;

export function EventsPage() {
  const [kind, setKind] = useState<Kind>('all');
  const [since, setSince] = useState<Since>('24h');
  const [search, setSearch] = useState('');
  const asked = { from: `-${since}`, kinds: kind === 'all' ? undefined : kind, search: useSettled(search) };
  const { rows, error, more } = usePages(
    (before?: number) => call('GET /happenings', { ...asked, before, limit: PAGE }),
    JSON.stringify(asked),
  );
  return (
    <>
      <div class="bar">
        <SearchBox label={t('Text or field')} value={search} onValue={setSearch} />
        <SelectField label={t('Kind')} value={kind} onValue={setKind} options={KINDS.map((one) => [one, t(one)])} />
        <Choice label={t('Since')} value={since} onValue={setSince} options={literalOptions(SINCE)} />
        <ExportLinks file={(format) => urlOf('GET /happenings', { ...asked, format })} />
      </div>
      <Failed error={error} />
      <Scroll look="panel flush log-box" label={t('Events')}>
        {rows !== null && rows.length === 0 && <Empty>{t('No events in this period.')}</Empty>}
        <ol class="plain log-lines">
          {(rows ?? []).map(({ fields: { id: _, ...fields }, ...row }) => (
            <li key={row.id} class={`log-line event ${row.level}`}>
              <time>{date(row.time)}</time>
              <Badge state={row.level} text={t(row.kind)} />
              <LogText text={row.text} fields={fields} />
            </li>
          ))}
        </ol>
      </Scroll>
      {more !== null && <Button onClick={more}>{t('Older events')}</Button>}
    </>
  );
}
