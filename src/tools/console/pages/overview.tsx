// Overview page: current and recent traffic, gateway health, bridges and recent events.

import { useState } from 'preact/hooks';
import { AlarmLines } from '../../../features/rules/console/alarms.tsx';
import type { RuleStatusJson } from '../../../features/rules/routes.ts';
import type { StoreJson } from '../../admin/api/inspect.ts';
import type { NodeJson } from '../../admin/api/status.ts';
import type { StatsJson } from '../../admin/event-feed.ts';
import { bytes, clock, count, duration, percent } from '../lib/format.ts';
import { type History, linesOf, loadHistory, loadMarks, RANGES, type Range, refreshMs } from '../lib/history.ts';
import { bridges, type Happening, happenings, series, stats, useData, useLoaded } from '../lib/live.ts';
import { node } from '../lib/node.ts';
import { hrefOf } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { directionOf } from '../lib/tracks.ts';
import { answerText, t } from '../lib/words.ts';
import { BridgeBadge } from '../ui/bridge-state.tsx';
import { BYTE_STEPS, Chart, type ChartLine } from '../ui/chart.tsx';
import { Degraded } from '../ui/degraded.tsx';
import { Histogram } from '../ui/histogram.tsx';
import { Badge, Choice, Empty, Failed, Gap, Panel } from '../ui/parts.tsx';
import { rowRetryAdvice } from './queues.tsx';
import { Certificates } from './security/certificates.tsx';

interface TileProps {
  readonly label: string;
  readonly value: string;
  readonly note?: string;
  readonly tone?: string;
  /** The page that explains the figure. */
  readonly page?: string;
}

function Tile({ label, value, note, tone = '', page }: TileProps) {
  const body = (
    <>
      <span class="tile-label">{label}</span>
      <span class="tile-value">{value}</span>
      <span class="tile-note">{note ?? ' '}</span>
    </>
  );
  if (page === undefined) return <div class={`tile ${tone}`}>{body}</div>;
  return (
    <a class={`tile ${tone}`} href={hrefOf(page)}>
      {body}
    </a>
  );
}

function perSecond(value: number | null): string {
  return value === null ? '–' : `${count(value)}/s`;
}

/** The store's status, if persistence is on. */
function storeNote(store: Partial<StoreJson> | null): { value: string; note: string; tone: string } {
  if (store === null || store.enable !== true) {
    return { value: t('off'), note: t('persistence is off'), tone: '' };
  }
  const used = store.bytes === undefined ? t('on') : bytes(store.bytes);
  if (store.state !== 'ok') return { value: used, note: t('accepts no messages'), tone: 'warn' };
  const notes = [t('writes {n} a day', { n: bytes(store.written_bytes_per_day ?? 0) })];
  if (typeof store.free === 'number') notes.unshift(t('{n} free', { n: bytes(store.free) }));
  return { value: used, note: notes.join('\n'), tone: store.wears_flash === true ? 'warn' : '' };
}

function Tiles({ now }: { readonly now: StatsJson }) {
  const dropped = series.rate('dropped') ?? 0;
  const kept = storeNote(now.store);
  return (
    <div class="tiles">
      <Tile
        label={t('Messages in')}
        value={perSecond(series.rate('received'))}
        note={t('{n} in total', { n: count(now.received) })}
      />
      <Tile
        label={t('Messages out')}
        value={perSecond(series.rate('sent'))}
        note={t('{n} in total', { n: count(now.sent) })}
      />
      <Tile label={t('Connections')} value={count(now.clients)} note={t('{n} sessions', { n: count(now.sessions) })} />
      <Tile
        label={t('Dropped')}
        value={count(now.dropped)}
        note={`${perSecond(series.rate('dropped'))} · ${t('see why')}`}
        tone={dropped > 0 ? 'warn' : ''}
        page="drops"
      />
      <Tile
        label={t('Event loop delay p99')}
        value={duration(now.lag_p99 * 1000)}
        note={t('p50 {n}', { n: duration(now.lag_p50 * 1000) })}
        tone={now.lag_p99 > 0.1 ? 'warn' : ''}
      />
      <Tile
        label={t('Latency p99')}
        value={duration(now.latency_p99 * 1000)}
        note={t('p50 {n}', { n: duration(now.latency_p50 * 1000) })}
        tone={now.latency_p99 > 0.1 ? 'warn' : ''}
      />
      <Tile label={t('Memory')} value={bytes(now.memory)} note={t('processor {n}', { n: percent(now.cpu) })} />
      <Tile label={t('Queued')} value={count(now.queued)} page="queues" />
      <Tile label={t('Disk')} value={kept.value} note={kept.note} tone={kept.tone} />
    </div>
  );
}

/** Refresh interval of the chart markers. */
const MARKS_MS = 30_000;
const NO_HISTORY: History = { times: [], values: {} };

function inOut(received: ChartLine['values'], sent: ChartLine['values']): ChartLine[] {
  return [
    { label: t('in'), colour: 'one', values: received },
    { label: t('out'), colour: 'two', values: sent },
  ];
}

function Charts({ now }: { readonly now: StatsJson | null }) {
  const [range, setRange] = useState<Range>('live');
  const past = useLoaded(() => loadHistory(range), range, refreshMs(range));
  const marks = useLoaded(() => loadMarks(range), `marks ${range}`, MARKS_MS).value ?? [];
  const { times, rate, gauge } = linesOf(past.value ?? NO_HISTORY, range === 'live' ? series : null);
  const chart = (label: string, format: (value: number) => string, lines: ChartLine[]) => (
    <Panel>
      <Chart {...{ label, times, marks, format, lines }} steps={format === bytes ? BYTE_STEPS : undefined} />
    </Panel>
  );
  const percentiles = (of: 'lag' | 'latency'): ChartLine[] => [
    { label: 'p99', colour: 'two', values: gauge(`${of}_p99`, 1000) },
    { label: 'p50', colour: 'one', values: gauge(`${of}_p50`, 1000) },
  ];
  return (
    <>
      <div class="bar">
        <Choice
          label={t('Chart range')}
          value={range}
          onValue={setRange}
          options={RANGES.map((one) => [one, one === 'live' ? t('10 min') : one])}
        />
        <Failed error={past.error} />
      </div>
      <div class="charts" key={range}>
        {chart(t('Messages per second'), count, inOut(rate('received'), rate('sent')))}
        {chart(t('Bytes per second'), bytes, [
          { label: t('from clients'), colour: 'one', values: rate('received_bytes') },
          { label: t('to clients'), colour: 'two', values: rate('sent_bytes') },
          { label: t('from bridges'), colour: 'three', values: rate('bridge_received_bytes') },
          { label: t('to bridges'), colour: 'four', values: rate('bridge_sent_bytes') },
        ])}
        {chart(t('Connections'), count, [
          { label: t('connected'), colour: 'one', values: gauge('clients') },
          { label: t('sessions'), colour: 'three', values: gauge('sessions') },
        ])}
        {chart(t('Event loop delay'), duration, percentiles('lag'))}
        {chart(t('Gateway latency'), duration, percentiles('latency'))}
        {now !== null && (
          <Panel>
            <Histogram
              label={t('Gateway latency, distribution')}
              note={t('every 64th input of the last one to two minutes')}
              {...now.latency}
            />
          </Panel>
        )}
        {chart(t('Memory'), bytes, [{ label: t('resident'), colour: 'one', values: gauge('memory') }])}
        {chart(t('Processor'), (value) => `${value.toFixed(0)} %`, [
          { label: t('one core = 100 %'), colour: 'three', values: gauge('cpu', 100) },
        ])}
      </div>
    </>
  );
}

function BridgeStates() {
  const list = useStore(bridges);
  if (list === null) return <Empty>{t('Waiting for data.')}</Empty>;
  if (list.length === 0) return <Empty>{t('No bridges yet.')}</Empty>;
  return (
    <ul class="plain rows">
      {list.map((bridge) => (
        <li key={`${bridge.kind}/${bridge.type ?? ''}/${bridge.name}`}>
          <a href={hrefOf('bridges')} class="row-name">
            {bridge.name}
          </a>
          <span class="muted">{directionOf(bridge)}</span>
          <BridgeBadge bridge={bridge} />
        </li>
      ))}
    </ul>
  );
}

const CLUSTER_MS = 2000;

/** The alarms above it have the reasons. */
function Gateways() {
  const { nodes = [], node: own } = useData('GET /cluster', {}, CLUSTER_MS).value ?? {};
  return (
    <Panel title={t('Owner and standbys')}>
      <ul class="plain rows">
        {nodes.map(({ name, version, owner, can_take_over: can }) => (
          <li key={name}>
            <span class="row-name">{name}</span>
            <span class="muted">{name === own ? t('this gateway') : version}</span>
            {can === null ? (
              <Badge state="info" text={owner ? t('owns the broker') : t('stands by')} />
            ) : (
              <Badge state={can ? 'good' : 'bad'} text={can ? t('can take over') : t('cannot take over')} />
            )}
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function wordsOf(event: Happening): string {
  const who = String(event.client_id ?? event.name ?? '');
  const why = String(event.reason ?? '').replaceAll('-', ' ');
  if (event.event === 'bridge') return `${who}: ${t(String(event.state ?? ''))}`;
  if (event.event === 'dropped') return `${who} ${why} ×${String(event.count ?? '')}`;
  return why === '' ? `${who} ${String(event.remote ?? '')}` : `${who} · ${why}`;
}

function Happenings() {
  const list = useStore(happenings);
  if (list.length === 0) return <Empty>{t('No events since this page was opened.')}</Empty>;
  return (
    <ol class="plain happenings">
      {list.map((event, i) =>
        event.event === 'gap' ? (
          <Gap key={event.time} />
        ) : (
          <li key={`${event.time}-${list.length - i}`}>
            <time>{clock(event.time)}</time>
            <Badge state={event.event} />
            <span class="happening-text">{wordsOf(event)}</span>
          </li>
        ),
      )}
    </ol>
  );
}

/** Renders nothing unless the configuration lets in more than its writer may think. */
function AccessWarnings({ warnings }: { readonly warnings: NonNullable<NodeJson['access_warnings']> }) {
  if (warnings.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Warnings about access')}>
      {warnings.map(({ key, message }) => (
        <li key={`${key} ${message}`}>
          <Badge state="warn" text={t('access')} />
          <span>
            <code>{key}</code> {answerText(message)}
          </span>
        </li>
      ))}
    </ul>
  );
}

/** They wait for a person, but do not make the gateway degraded. */
function DeadLetters({ queues }: { readonly queues: NonNullable<NodeJson['dead_letters']> }) {
  if (queues.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Dead letters')}>
      {queues.map(({ queue, count: n, command, reason }) => (
        <li key={queue}>
          <Badge state="warn" text={t('dead letters')} />
          <span>
            <a href={hrefOf('queues', queue)}>{queue}</a>{' '}
            {queue.startsWith('table:') ? (
              `${t('has {n}.', { n: count(n) })} ${rowRetryAdvice()}`
            ) : (
              <>
                {t('has {n}. To retry, open its page or run', { n: count(n) })} <code>{command}</code>
              </>
            )}
            {reason !== undefined && <div class="muted">{reason}</div>}
          </span>
        </li>
      ))}
    </ul>
  );
}

const RULES_MS = 5000;

function RuleAlarms() {
  const rules = useData('GET /rules', {}, RULES_MS).value ?? [];
  const alarmed = rules.filter(({ active = 0, waiting = 0 }) => active + waiting > 0);
  return (
    <>
      {alarmed.length > 0 && (
        <ul class="plain alarms" aria-label={t('Alarms')}>
          {alarmed.map(({ name }) => (
            <AlarmLines key={name} name={name} />
          ))}
        </ul>
      )}
      <SilentSensors rules={rules.filter(({ silent = 0 }) => silent > 0)} />
    </>
  );
}

function SilentSensors({ rules }: { readonly rules: readonly RuleStatusJson[] }) {
  if (rules.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Silent topics')}>
      {rules.map(({ name, silent = 0, watched = 0 }) => (
        <li key={name}>
          <Badge state="warn" text={t('silent')} />
          <span>
            <a href={hrefOf('rules')}>{name}</a> {count(silent)} {t('silent of {n}', { n: count(watched) })}
          </span>
        </li>
      ))}
    </ul>
  );
}

export function OverviewPage() {
  const now = useStore(stats);
  const about = useStore(node) ?? undefined;
  return (
    <>
      <p class="subtitle">
        {about !== undefined && (
          <>
            <b>{about.name}</b> · Tidegate {about.version} · Node.js {about.node_version}
          </>
        )}
        {now !== null && ` · ${t('up {n}', { n: duration(now.uptime_ms) })}`}
      </p>
      <Degraded />
      <RuleAlarms />
      <AccessWarnings warnings={about?.access_warnings ?? []} />
      <DeadLetters queues={about?.dead_letters ?? []} />
      <Certificates />
      {about?.role !== undefined && <Gateways />}
      <Panel title={t('Bridges')}>
        <BridgeStates />
      </Panel>
      {now === null ? <Empty>{t('Waiting for data.')}</Empty> : <Tiles now={now} />}
      <Charts now={now} />
      <div class="pair">
        <Panel title={t('Recent events')}>
          <Happenings />
        </Panel>
      </div>
    </>
  );
}
