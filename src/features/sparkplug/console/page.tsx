// Sparkplug: edge nodes and devices with their state, the metrics of the chosen one by name, host applications.
import { useState } from 'preact/hooks';
import type { PageJson } from '../../../tools/admin/api/paging.ts';
import { call, can } from '../../../tools/console/lib/api.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { count, date } from '../../../tools/console/lib/format.ts';
import { useData, useLoaded } from '../../../tools/console/lib/live.ts';
import { hrefOf, place } from '../../../tools/console/lib/route.ts';
import { useStore } from '../../../tools/console/lib/store.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { Badge, Button, Empty, Failed, Panel, SearchBox } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import { attempt } from '../../../tools/console/ui/toast.tsx';
import type { NodeRow } from '../sparkplug.ts';
import { MetricTable, SparkplugMessage } from './metrics.tsx';

const EVERY_MS = 2000;
const ROWS = 200;
const TONES = { online: 'good', offline: 'bad', unknown: 'warn' };

function nameOf({ group, node, device }: NodeRow): string {
  return [group, node, device].filter((id) => id !== '').join('/');
}

function problemText(problem: string): string {
  const texts: Readonly<Record<string, string>> = {
    unreadable: t('A message could not be decoded'),
    'no-birth': t('Data without a birth'),
    sequence: t('Messages were missed'),
    'unknown-metric': t('A metric is not in the birth'),
    memory: t('Memory limit reached'),
  };
  return texts[problem] ?? problem;
}

/** The first rows of a list, its search box and its footer notes. */
function useListing<Row>(load: (query: { search: string; limit: number }) => Promise<PageJson<Row>>, label: string) {
  const [search, setSearch] = useState('');
  const { value, error } = useLoaded(() => load({ search, limit: ROWS }), search, EVERY_MS);
  const total = value?.meta.count;
  const notes = (
    <>
      <Failed error={error} />
      {total === 0 && <Empty>{search === '' ? t('No birth has declared any yet.') : t('No name matches.')}</Empty>}
      {total !== undefined && total > ROWS && (
        <p class="note">{t('{n} more: search to find them.', { n: count(total - ROWS) })}</p>
      )}
    </>
  );
  return { rows: value?.data ?? [], box: <SearchBox label={label} value={search} onValue={setSearch} />, notes };
}

function nodeColumns(chosen: string): TableColumn<NodeRow>[] {
  const link = (name: string) => (
    <a href={hrefOf('sparkplug', name)} aria-current={name === chosen}>
      <code>{name}</code>
    </a>
  );
  return [
    { title: t('Name'), cell: (row) => link(nameOf(row)) },
    { title: t('State'), cell: ({ state }) => <Badge state={TONES[state]} text={t(state)} /> },
    { title: t('State changed'), look: 'muted', cell: (row) => date(row.since) },
    { title: t('Last message'), look: 'muted', cell: (row) => date(row.last_message_at) },
    { title: t('Metrics'), look: 'number', cell: (row) => count(row.metrics) },
    { title: <code>bdSeq</code>, look: 'number', cell: (row) => String(row.bd_seq ?? '–') },
    { title: <code>seq</code>, look: 'number', cell: (row) => row.seq ?? '–' },
    {
      title: t('Last error'),
      look: 'muted',
      cell: ({ problem }) => (problem === null ? '–' : <span class="warn-text">{problemText(problem)}</span>),
    },
  ];
}

function Metrics({ name }: { readonly name: string }) {
  const [group, node, device] = name.split('/');
  const load = (query: object) =>
    call('GET /sparkplug/nodes/{group}/{node}/metrics', { group, node, device, ...query });
  const { rows, box, notes } = useListing(load, t('Name of a metric'));
  const rebirth = (): void =>
    void attempt(() => call('POST /sparkplug/nodes/{group}/{node}/rebirth', { group, node }), t('Rebirth requested.'));
  const tools = (
    <>
      {box}
      <Button onClick={rebirth}>{t('Request rebirth')}</Button>
    </>
  );
  return (
    <Panel title={<code>{name}</code>} tools={tools}>
      <MetricTable metrics={rows} />
      {notes}
    </Panel>
  );
}

function Hosts() {
  const { value } = useData('GET /sparkplug', {}, EVERY_MS);
  if (value === null || value.hosts.length === 0) return null;
  return (
    <div class="bar">
      <span class="muted">{t('Host applications')}</span>
      {value.hosts.map(({ host, online, own }) => (
        <span key={host}>
          <code>{host}</code> {own && <span class="muted">{t('(this gateway)')}</span>}{' '}
          <Badge state={online ? 'good' : 'bad'} text={online ? t('online') : t('offline')} />
        </span>
      ))}
    </div>
  );
}

function SparkplugPage() {
  const { rest } = useStore(place);
  const { rows, box, notes } = useListing((query) => call('GET /sparkplug/nodes', query), t('Group, node or device'));
  const chosen = rest === '' && rows.length > 0 ? nameOf(rows[0]) : rest;
  return (
    <>
      <Hosts />
      <Panel title={t('Edge nodes and devices')} tools={box}>
        <Table
          label={t('Edge nodes and devices')}
          look="list"
          tall
          rows={rows}
          columns={nodeColumns(chosen)}
          keyOf={nameOf}
        />
        {notes}
      </Panel>
      {chosen !== '' && can('operator') && <Metrics key={chosen} name={chosen} />}
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'sparkplug',
  after: 'follow',
  title: () => 'Sparkplug',
  page: SparkplugPage,
  isUsed: async () => (await call('GET /sparkplug')).data.enabled,
  format: {
    title: 'Sparkplug B',
    // Also below a mount point, the prefix of a bridge or $sparkplug/certificates.
    topics: /(?:^|\/)spBv1\.0\/[^/]+\/[ND](?:BIRTH|DATA|DEATH|CMD)\//,
    view: SparkplugMessage,
  },
};
