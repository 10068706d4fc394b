// Recording: what is recorded, messages of the past by topic filter and time, a field of them as a chart, all of them
// as a file. Publishing them again: replays.tsx.
import { useEffect, useState } from 'preact/hooks';
import { ApiError } from '../../../tools/admin/client.ts';
import { call, can, urlOf } from '../../../tools/console/lib/api.ts';
import { usePages, useSettled } from '../../../tools/console/lib/delayed.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { literalOptions } from '../../../tools/console/lib/form.ts';
import { bytes, count, date, duration, rounded, short } from '../../../tools/console/lib/format.ts';
import { listValue } from '../../../tools/console/lib/lists.ts';
import { useData, useLoaded } from '../../../tools/console/lib/live.ts';
import { hrefOf } from '../../../tools/console/lib/route.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { SwitchOn } from '../../../tools/console/ui/changes.tsx';
import { Chart } from '../../../tools/console/ui/chart.tsx';
import {
  Alert,
  Button,
  Choice,
  Empty,
  ExportLinks,
  Facts,
  Failed,
  Panel,
  TextField,
} from '../../../tools/console/ui/parts.tsx';
import { Payload, propertyRows } from '../../../tools/console/ui/payload.tsx';
import type { RecordingJson } from '../routes/recordings.ts';
import { alignLines } from './lines.ts';
import { type RecordingQuery, Replays } from './replays.tsx';

const SINCE = ['10m', '1h', '24h', '7d'] as const;
type Since = (typeof SINCE)[number];
const STATUS_MS = 5000;
const PAGE = 50;
const POINTS = 200;
/** The legend gives the age of a value that is older than this many steps of the chart. */
const FRESH_STEPS = 2;
/** One for each topic that the gateway gives. */
const COLOURS = ['one', 'two', 'three', 'four', 'five', 'six', 'seven', 'eight', 'nine', 'ten'];

function StatusFacts({ now }: { readonly now: RecordingJson }) {
  const limit = now.max_size === 0 ? t('no limit') : bytes(now.max_size);
  return (
    <>
      <Alert>{now.last_error}</Alert>
      <Facts
        rows={[
          [t('Recorded topics'), now.topics.length === 0 ? t('none now') : now.topics.join('  ')],
          [t('Messages'), now.messages === null ? '–' : count(now.messages)],
          [t('Size'), now.bytes === null ? '–' : t('{n} of {m}', { n: bytes(now.bytes), m: limit })],
          [t('Kept for'), now.keep_ms === 0 ? t('no limit') : duration(now.keep_ms)],
          [t('Oldest'), now.oldest === null ? '–' : date(now.oldest)],
          [t('Not recorded'), now.missed === 0 ? t('none') : <b class="warn-text">{count(now.missed)}</b>],
        ]}
      />
    </>
  );
}

/** @param total how many messages the recording has. A list that is being read does not follow it by itself. */
export function Messages({ wanted, total }: { readonly wanted: RecordingQuery; readonly total?: number | null }) {
  const [seen, setSeen] = useState(total);
  const [open, setOpen] = useState<number | null>(null);
  const asked = useSettled(wanted);
  const load = (after?: string) => call('GET /recording/messages', { ...asked, limit: PAGE, after });
  const key = JSON.stringify([asked, seen]);
  const { rows: loaded, error, more } = usePages(load, key);
  const rows = loaded ?? [];
  useEffect(() => setOpen(null), [key]);
  useEffect(() => void (rows.length === 0 && setSeen(total)), [total]);
  return (
    <>
      <Failed error={error} />
      {rows.length > 0 && seen !== total && <Button onClick={() => setSeen(total)}>{t('Newer messages')}</Button>}
      {loaded?.length === 0 && error === null && <Empty>{t('No messages in this period.')}</Empty>}
      <ol class="plain recorded">
        {rows.map((row, i) => (
          <li key={`${row.time}/${i}`}>
            <button
              type="button"
              class="row-button"
              aria-expanded={open === i}
              onClick={() => setOpen(open === i ? null : i)}
            >
              <time>{date(row.time)}</time>
              <code class="row-name">{row.topic}</code>
              <span class="muted">{bytes(row.bytes)}</span>
              <span class="happening-text">{short(row.payload ?? row.payload_base64, 80)}</span>
            </button>
            {open === i && (
              <div class="recorded-one">
                <Facts
                  rows={[
                    [t('From'), row.from ?? '–'],
                    ['QoS', row.qos],
                    [t('Retained'), row.retain ? t('yes') : t('no')],
                    ...propertyRows(row.properties),
                  ]}
                />
                <Payload topic={row.topic} time={row.time} base64={row.payload_base64} total={row.bytes} />
              </div>
            )}
          </li>
        ))}
      </ol>
      {more !== null && <Button onClick={more}>{t('Older messages')}</Button>}
    </>
  );
}

/** Plots the first topics of a filter that have numbers in one chart, each point at its own time. */
export function Series({ wanted, field }: { readonly wanted: RecordingQuery; readonly field: string }) {
  const asked = useSettled({ ...wanted, field, points: POINTS });
  // The title stays with the lines that it was asked for.
  const load = async () => ({ ...asked, ...(await call('GET /recording/series', asked)) });
  const lines = useLoaded(load, JSON.stringify(asked));
  const found = (lines.value?.data ?? []).filter(({ points }) => points.length > 0);
  if (lines.value === null) return <Failed error={lines.error} />;
  const isCut = lines.value.data.some(({ cut }) => cut);
  if (found.length === 0)
    return (
      <Empty>{isCut ? t('No numbers found in the first messages. Narrow the filter.') : t('No numbers found.')}</Empty>
    );
  const { from, to } = lines.value.meta;
  const stepMs = (to - from) / POINTS;
  const { times, values } = alignLines(
    found.map(({ points }) => points),
    to - from,
    stepMs,
  );
  const drawn = found.map(({ topic, points }, i) => {
    const ageMs = to - points[points.length - 1].time;
    const remark = ageMs > FRESH_STEPS * stepMs ? t('about {time} ago', { time: duration(ageMs) }) : undefined;
    return { label: topic, colour: COLOURS[i], values: values[i], remark };
  });
  return (
    <>
      <Chart
        label={lines.value.field || t('Payload')}
        note={t('mean over {n}:', { n: duration(stepMs) })}
        times={times.map((time) => time / 1000)}
        until={to / 1000}
        format={rounded}
        lines={drawn}
        height={200}
        spans
      />
      {found.length === COLOURS.length && (
        <p class="warn-text">{t('A chart has at most ten topics. Narrow the filter to see others.')}</p>
      )}
      {isCut && <p class="warn-text">{t('The chart does not show all messages.')}</p>}
    </>
  );
}

/** `hasFile`: without a store, the recording needs a file of its own, and that a restart. */
function Nothing({ hasFile, onDone }: { readonly hasFile: boolean; readonly onDone: () => void }) {
  const [filter, setFilter] = useState('#');
  const [file, setFile] = useState('tidegate-archive.db');
  const values = () => ({ 'record.topics': listValue(filter), ...(hasFile ? {} : { 'record.path': file }) });
  return (
    <Panel title={t('Nothing is recorded')}>
      <SwitchOn label={t('Start recording')} values={values} subject={[filter, file]} onDone={onDone}>
        <TextField label={t('Topics to record')} value={filter} onValue={setFilter} mono />
        {!hasFile && <TextField label={t('File of the recording')} value={file} onValue={setFile} mono />}
      </SwitchOn>
    </Panel>
  );
}

function RecordingPage() {
  const status = useData('GET /recording', {}, STATUS_MS);
  const [topic, setTopic] = useState('#');
  const [since, setSince] = useState<Since>('1h');
  const [field, setField] = useState('');
  const [drawn, setDrawn] = useState<{ readonly field: string; readonly turn: number } | null>(null);
  if (status.error instanceof ApiError && status.error.status === 404)
    return <Nothing hasFile={false} onDone={status.reload} />;
  const now = status.value;
  if (now === null)
    return status.error === null ? <Empty>{t('Waiting for data.')}</Empty> : <Failed error={status.error} />;
  const wanted = { topic: topic === '' ? '#' : topic, from: `-${since}` };
  return (
    <>
      {now.topics.length === 0 && <Nothing hasFile onDone={status.reload} />}
      <Panel
        title={t('Recording')}
        tools={
          can('admin') &&
          now.topics.length > 0 && <a href={hrefOf('configuration', 'record.topics')}>{t('Change or stop')}</a>
        }
      >
        <StatusFacts now={now} />
      </Panel>
      {!can('operator') ? (
        <Empty>{t('Viewing recorded messages requires the operator role.')}</Empty>
      ) : (
        <>
          <div class="bar">
            <TextField label={t('Topic filter')} value={topic} onValue={setTopic} mono />
            <Choice label={t('Since')} value={since} onValue={setSince} options={literalOptions(SINCE)} />
            <ExportLinks file={(format) => urlOf('GET /recording/export', { ...wanted, format })} />
          </div>
          <Panel title={t('As a chart')}>
            <div class="bar">
              <TextField
                label={t('JSON field')}
                hint={t('such as data.temperature; empty: the payload is a number')}
                value={field}
                onValue={setField}
                mono
              />
              <Button onClick={() => setDrawn({ field, turn: (drawn?.turn ?? 0) + 1 })}>{t('Draw')}</Button>
            </div>
            {drawn !== null && <Series key={drawn.turn} wanted={wanted} field={drawn.field} />}
          </Panel>
          <Panel title={t('Recorded messages')}>
            <Messages wanted={wanted} total={now.messages} />
          </Panel>
          <Replays wanted={wanted} />
        </>
      )}
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'recording',
  after: 'sparkplug',
  title: () => t('Recording'),
  page: RecordingPage,
};
