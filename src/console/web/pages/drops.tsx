// Drops page: the latest dropped messages with their reasons, and the books of each receiver.
import { useState } from 'preact/hooks';
import type { DropJson } from '../../../admin/api/drops.ts';
import { clock, count, date } from '../lib/format.ts';
import { useData } from '../lib/live.ts';
import { hrefOf } from '../lib/route.ts';
import { isTopicFilter } from '../lib/topic-filter.ts';
import { t } from '../lib/words.ts';
import { Badge, Empty, Failed, Panel, SearchBox } from '../ui/parts.tsx';
import { numeric, ScrollTable } from '../ui/table.tsx';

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

function Reasons({ chosen, onChoose }: { readonly chosen: string; readonly onChoose: (reason: string) => void }) {
  const { value } = useData('GET /drops/reasons', {}, REFRESH_MS);
  const seen = (value ?? []).filter((one) => one.count > 0);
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

function DropRow({ drop }: { readonly drop: DropJson }) {
  const { time, topic, source, receiver, reason, text, key, intended } = drop;
  return (
    <tr>
      <td>
        <time title={date(time)}>{clock(time)}</time>
      </td>
      <td class="number">{count(drop.count)}</td>
      <td class="mono">
        {reason !== 'unmatched' && isTopicFilter(topic) ? (
          <a href={hrefOf('follow', topic)} title={t('Follow this topic')}>
            {topic}
          </a>
        ) : (
          topic || '–'
        )}
      </td>
      <td>{source || '–'}</td>
      <td>{receiver || '–'}</td>
      <td>
        <Badge state={intended ? 'info' : 'warn'} text={reason} /> {t(text)}
      </td>
      <td>
        {key !== '' && <KeyLink name={key} />}
        {key === '' && (reason === 'dead-letter' ? <a href={hrefOf('queues')}>{t('Dead letters')}</a> : '–')}
      </td>
    </tr>
  );
}

function Books() {
  const { value, error } = useData('GET /books', {}, REFRESH_MS);
  const heads = [t('Receiver'), ...[t('Offered'), t('Delivered'), t('Queued'), t('Dropped')].map(numeric)];
  return (
    <Panel title={t('Receivers')} flush>
      <Failed error={error} />
      <ScrollTable label={t('Receivers')} heads={heads}>
        {(value?.receivers ?? []).map(({ receiver, offered, delivered, queued, dropped }) => (
          <tr key={receiver}>
            <td>{receiver === 'clients' ? <a href={hrefOf('clients')}>{t('All MQTT clients')}</a> : receiver}</td>
            {[offered, delivered, queued, dropped].map((n, i) => (
              <td key={i} class="number">
                {n.toLocaleString('en')}
              </td>
            ))}
          </tr>
        ))}
      </ScrollTable>
    </Panel>
  );
}

export function DropsPage() {
  const [reason, setReason] = useState('');
  const [search, setSearch] = useState('');
  const { value: rows, error } = useData('GET /drops', { reason, search }, REFRESH_MS);
  const heads = [t('Time'), numeric(t('Messages')), t('Topic'), t('Source'), t('Receiver'), t('Reason'), t('Key')];
  return (
    <>
      <p class="subtitle">
        {t('A message that no subscription matches, or that a subscriber may not read, is not listed here.')}{' '}
        <a href={hrefOf('follow', '#')}>{t('Follow live messages')}</a>
      </p>
      <Reasons chosen={reason} onChoose={setReason} />
      <Panel
        title={t('Latest drops')}
        tools={<SearchBox label={t('Topic, source or receiver')} value={search} onValue={setSearch} />}
        flush
      >
        <Failed error={error} />
        {rows?.length === 0 && (
          <Empty>{reason + search === '' ? t('Nothing has been dropped.') : t('No drop matches.')}</Empty>
        )}
        {rows !== null && rows.length > 0 && (
          <ScrollTable label={t('Latest drops')} heads={heads} look="drops" tall>
            {rows.map((drop, i) => (
              <DropRow key={i} drop={drop} />
            ))}
          </ScrollTable>
        )}
      </Panel>
      <Books />
    </>
  );
}
