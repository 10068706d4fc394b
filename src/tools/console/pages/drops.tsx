// Drops page: the latest dropped messages with their reasons, and the books of each receiver.

import { useState } from 'preact/hooks';
import type { ReceiverBookJson } from '../../admin/api/books.ts';
import type { DropJson } from '../../admin/api/drops.ts';
import { clock, count, date, exact } from '../lib/format.ts';
import { useData } from '../lib/live.ts';
import { hrefOf } from '../lib/route.ts';
import { isTopicFilter } from '../lib/topic-filter.ts';
import { t } from '../lib/words.ts';
import { Badge, Failed, Panel, SearchBox } from '../ui/parts.tsx';
import { Table, type TableColumn } from '../ui/table.tsx';

const REFRESH_MS = 2000;

/** The configuration key that changes a drop, as a link to where it is shown. */
export function KeyLink({ name }: { readonly name: string }) {
  const page = name.startsWith('bridges.') ? 'bridges' : name.startsWith('rules.') ? 'rules' : 'configuration';
  return (
    <a class="mono" href={hrefOf(page, page === 'configuration' ? name : '')}>
      {name}
    </a>
  );
}

/** Without the attempts whose message is kept. */
function lostOf<Row extends Pick<DropJson, 'count' | 'kept'>>(rows: readonly Row[]): Row[] {
  return rows.map((row) => ({ ...row, count: row.count - row.kept })).filter((row) => row.count > 0);
}

function Reasons({ chosen, onChoose }: { readonly chosen: string; readonly onChoose: (reason: string) => void }) {
  const { value } = useData('GET /drops/reasons', {}, REFRESH_MS);
  const seen = lostOf(value ?? []);
  if (seen.length === 0) return null;
  seen.sort((a, b) => Number(a.intended) - Number(b.intended) || b.count - a.count);
  return (
    <fieldset class="reasons" aria-label={t('Reason')}>
      {seen.map(({ reason, text, intended, count: n }) => (
        <button
          key={reason}
          type="button"
          class={intended ? 'reason' : 'reason lost'}
          aria-pressed={reason === chosen}
          onClick={() => onChoose(reason === chosen ? '' : reason)}
        >
          <b>{count(n)}</b>
          <span>{t(text)}</span>
        </button>
      ))}
    </fieldset>
  );
}

function topicCell({ reason, topic }: DropJson) {
  if (reason === 'unmatched' || !isTopicFilter(topic)) return topic || '–';
  return (
    <a href={hrefOf('follow', topic)} title={t('Follow this topic')}>
      {topic}
    </a>
  );
}

function keyCell({ reason, key }: DropJson) {
  if (key !== '') return <KeyLink name={key} />;
  return reason === 'dead-letter' ? <a href={hrefOf('queues')}>{t('Dead letters')}</a> : '–';
}

function dropColumns(): TableColumn<DropJson>[] {
  return [
    { title: t('Time'), cell: ({ time }) => <time title={date(time)}>{clock(time)}</time> },
    { title: t('Messages'), look: 'number', cell: (drop) => count(drop.count) },
    { title: t('Topic'), look: 'mono', cell: topicCell },
    { title: t('Source'), cell: ({ source }) => source || '–' },
    { title: t('Receiver'), cell: ({ receiver }) => receiver || '–' },
    {
      title: t('Reason'),
      cell: ({ intended, reason, text }) => (
        <>
          <Badge state={intended ? 'info' : 'warn'} text={reason} /> {t(text)}
        </>
      ),
    },
    { title: t('Key'), cell: keyCell },
  ];
}

function Books() {
  const { value, error } = useData('GET /books', {}, REFRESH_MS);
  const allClients = <a href={hrefOf('clients')}>{t('All MQTT clients')}</a>;
  const columns: TableColumn<ReceiverBookJson>[] = [
    { title: t('Receiver'), cell: ({ receiver }) => (receiver === 'clients' ? allClients : receiver) },
    { title: t('Offered'), look: 'number', cell: ({ offered }) => exact(offered) },
    { title: t('Delivered'), look: 'number', cell: ({ delivered }) => exact(delivered) },
    { title: t('Queued'), look: 'number', cell: ({ queued }) => exact(queued) },
    { title: t('Dropped'), look: 'number', cell: ({ dropped }) => exact(dropped) },
  ];
  return (
    <Panel title={t('Receivers')} flush>
      <Failed error={error} />
      <Table label={t('Receivers')} rows={value?.receivers} columns={columns} />
    </Panel>
  );
}

export function DropsPage() {
  const [reason, setReason] = useState('');
  const [search, setSearch] = useState('');
  const { value, error } = useData('GET /drops', { reason, search }, REFRESH_MS);
  const rows = value && lostOf(value);
  const empty = reason + search === '' ? t('Nothing has been dropped.') : t('No drop matches.');
  return (
    <>
      <p class="subtitle">
        {t('A message that no subscription matches, or that a subscriber may not read, is not listed here.')}{' '}
        <a href={hrefOf('follow', '#')}>{t('Follow live messages')}</a>
      </p>
      {value?.some(({ kept, reason }) => kept > 0 && reason !== 'dead-letter') && (
        <p class="note">
          {t('Results of work were rejected, but their jobs were kept.')} <a href={hrefOf('queues')}>{t('Queues')}</a>
        </p>
      )}
      <Reasons chosen={reason} onChoose={setReason} />
      <Panel
        title={t('Latest drops')}
        tools={<SearchBox label={t('Topic, source or receiver')} value={search} onValue={setSearch} />}
        flush
      >
        <Failed error={error} />
        <Table label={t('Latest drops')} look="drops" tall rows={rows} columns={dropColumns()} empty={empty} />
      </Panel>
      <Books />
    </>
  );
}
