// Sparkplug B metrics as a table, and one message decoded. The gateway decodes it, because only the gateway knows the
// names that a birth gave its aliases.

import type { Received } from '../../../tools/console/lib/feature-console.ts';
import { date, short } from '../../../tools/console/lib/format.ts';
import { useData } from '../../../tools/console/lib/live.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { Badge, Failed } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import type { MetricRow } from '../sparkplug.ts';

const GOOD_QUALITY = 192;
const VALUE_CHARACTERS = 4000;

export type ShownMetric = MetricRow & { readonly stale?: boolean; readonly historical?: boolean };

/** An edge node may send any number as a time. */
export function timeText(ms: number | null): string {
  if (ms === null) return '–';
  return Number.isNaN(new Date(ms).getTime()) ? String(ms) : date(ms);
}

function valueText({ value, type, omitted }: ShownMetric): string {
  if (omitted) return t('too large or malformed');
  if (type === 'DateTime' && typeof value === 'number') return timeText(value);
  return short(value, VALUE_CHARACTERS);
}

function valueCell(metric: ShownMetric) {
  return (
    <>
      <code>{valueText(metric)}</code> {metric.unit} {metric.stale && <Badge state="warn" text={t('outdated')} />}
      {metric.historical && <Badge state="info" text={t('historical')} />}
      {metric.quality !== null && metric.quality !== GOOD_QUALITY && (
        <Badge state="bad" text={t('quality {n}', { n: metric.quality })} />
      )}
    </>
  );
}

export function MetricTable({ metrics }: { readonly metrics: readonly ShownMetric[] }) {
  const columns: TableColumn<ShownMetric>[] = [
    { title: t('Name'), cell: ({ name }) => (name === null ? t('unknown alias') : <code>{name}</code>) },
    { title: t('Value'), look: 'metric-value', cell: valueCell },
    { title: t('Type'), cell: ({ type }) => <code>{type}</code> },
    { title: t('Alias'), look: 'number', cell: ({ alias }) => String(alias ?? '–') },
    { title: t('Time'), look: 'muted', cell: ({ timestamp }) => timeText(timestamp) },
  ];
  return <Table label={t('Metrics')} look="list" rows={metrics} columns={columns} />;
}

/** Without `time`, aliases are not resolved. */
export function SparkplugMessage({ base64, topic, time = 0 }: Received) {
  const { value, error } = useData('POST /sparkplug/decode', { body: { payload_base64: base64, topic, time } });
  if (value === null || error !== null) return <Failed error={error} />;
  const { message } = value;
  if (message === null) return <p class="note">{t('Not valid {n}.', { n: 'Sparkplug B' })}</p>;
  const metrics = message.metrics.map((metric) => ({ ...metric, timestamp: metric.timestamp ?? message.timestamp }));
  return (
    <>
      <MetricTable metrics={metrics} />
      {message.seq !== null && (
        <p class="note">
          <code>seq {message.seq}</code>
        </p>
      )}
      {message.more > 0 && <p class="note">{t('Only the first {n} are shown.', { n: metrics.length })}</p>}
    </>
  );
}
