// Messages page: a live view of topic filters, with export. Shows payloads as text, JSON, hex, CBOR or MessagePack.
// Publishing: publish.tsx.
import { useEffect, useRef, useState } from 'preact/hooks';
import { csvLine } from '../../../core/base/text/csv.ts';
import type { LiveMessage } from '../../admin/api/messages.ts';
import type { InputOf } from '../../admin/client.ts';
import { can, urlOf } from '../lib/api.ts';
import { bytes, clock, count, short } from '../lib/format.ts';
import { Stream, type StreamState } from '../lib/live.ts';
import { isTopicFilter } from '../lib/topic-filter.ts';
import { t } from '../lib/words.ts';
import {
  ActionForm,
  Badge,
  Button,
  Check,
  Empty,
  Facts,
  Gap,
  IconButton,
  OnlyNewest,
  Panel,
  Scroll,
  StreamBadge,
  TextField,
} from '../ui/parts.tsx';
import { Payload, propertyRows } from '../ui/payload.tsx';
import { Publish } from './publish.tsx';

/** Messages that are kept on the page. */
const KEPT = 500;
/** Minimum interval between renders of the list. */
const DRAW_MS = 150;
/** Maximum filters per stream. */
const FILTERS = 32;

/** Why a filter cannot be added to these, null when it can. */
function refusal(filter: string, filters: readonly string[]): string | null {
  if (!isTopicFilter(filter)) return t('Not a valid topic filter.');
  if (filter.startsWith('$share/'))
    return t('A shared subscription would take messages away from its members. Subscribe to the filter itself.');
  if (filters.length >= FILTERS) return t('At most {n} topic filters at the same time.', { n: FILTERS });
  if (filter.includes(',') && filters.some((one) => one.includes(',')))
    return t('Only one topic filter with a comma at the same time.');
  return null;
}

/** The query for these filters. They are comma-separated, so one that contains a comma is passed separately. */
function askedFor(filters: readonly string[]): InputOf<'GET /mqtt/messages'> {
  const topic = filters.find((one) => one.includes(','));
  return { topic, topics: filters.filter((one) => one !== topic).join() };
}

interface Shown extends LiveMessage {
  readonly id: number;
}

/** A place where messages are missing; `missed` is absent if nobody has counted them. */
interface Missing {
  readonly id: number;
  readonly missed?: number;
}

type Entry = Shown | Missing;

const isMessage = (entry: Entry): entry is Shown => 'topic' in entry;

/** Buffers streamed messages and renders them periodically. */
function useMessages(filters: readonly string[], retained: boolean, paused: boolean, isHeld: boolean) {
  const [list, setList] = useState<readonly Entry[]>([]);
  const [skipped, setSkipped] = useState(0);
  const [link, setLink] = useState<StreamState>('connecting');
  const waiting = useRef<Entry[]>([]);
  /** The messages that were left out since the last entry. */
  const missed = useRef(0);
  const next = useRef(0);
  const halted = useRef(paused);
  halted.current = paused;
  const still = useRef(isHeld);
  still.current = isHeld;
  const key = JSON.stringify([filters, retained]);
  useEffect(() => {
    if (filters.length === 0) return;
    const markMissed = (): void => {
      if (missed.current > 0 && !halted.current) waiting.current.push({ id: next.current++, missed: missed.current });
      if (!halted.current) missed.current = 0;
    };
    const add = (entry: Partial<LiveMessage>): void => {
      markMissed();
      waiting.current.push({ ...entry, id: next.current++ });
      if (waiting.current.length > KEPT) waiting.current.shift();
    };
    const stream = new Stream(
      urlOf('GET /mqtt/messages', { ...askedFor(filters), retained }),
      {
        message: (message: LiveMessage) => (halted.current ? missed.current++ : add(message)),
        skipped: (told: { count: number }) => {
          missed.current += told.count;
          setSkipped((n) => n + told.count);
        },
        gap: () => add({}),
      },
      setLink,
    ).start();
    const timer = setInterval(() => {
      // A moving list is hard to click, so defer updates while the pointer is over it.
      if (still.current || halted.current) return;
      markMissed();
      const fresh = waiting.current.splice(0).reverse();
      if (fresh.length > 0) setList((old) => [...fresh, ...old].slice(0, KEPT));
    }, DRAW_MS);
    return () => {
      clearInterval(timer);
      stream.stop();
    };
  }, [key]);
  const clear = (): void => {
    waiting.current = [];
    missed.current = 0;
    setList([]);
    setSkipped(0);
  };
  return { list, skipped, link, clear };
}

const COLUMNS: readonly (keyof LiveMessage)[] = [
  'time',
  'topic',
  'qos',
  'retain',
  'from',
  'bridge',
  'content_type',
  'bytes',
  'payload',
  'payload_base64',
];

/** Downloads the page's messages, oldest first. */
function save(list: readonly Entry[], format: 'jsonl' | 'csv'): void {
  const rows = list
    .filter(isMessage)
    .reverse()
    .map(({ id: _, ...message }) => message as LiveMessage);
  const text =
    format === 'jsonl'
      ? rows.map((row) => `${JSON.stringify(row)}\n`).join('')
      : [COLUMNS, ...rows.map((row) => COLUMNS.map((name) => row[name]))].map(csvLine).join('');
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([text], { type: format === 'csv' ? 'text/csv' : 'application/x-ndjson' }));
  link.download = `messages.${format}`;
  link.click();
  URL.revokeObjectURL(link.href);
}

function previewOf(message: LiveMessage): string {
  if (message.bytes === 0) return t('(empty)');
  return message.payload === undefined ? `${message.bytes} B` : short(message.payload, 100);
}

function MessageRow({
  message,
  open,
  onToggle,
}: {
  readonly message: Shown;
  readonly open: boolean;
  readonly onToggle: () => void;
}) {
  return (
    <li>
      <button type="button" class="message" aria-pressed={open} onClick={onToggle}>
        <time>{clock(message.time, true)}</time>
        <code class="message-topic">{message.topic}</code>
        <span class="muted">
          q{message.qos}
          {message.retain ? ' R' : ''}
        </span>
        <span class="message-payload">{previewOf(message)}</span>
      </button>
      {open && (
        <div class="message-detail">
          <Facts
            rows={[
              [t('From'), message.from],
              [t('Bridge'), message.bridge ?? '–'],
              [t('Size'), bytes(message.bytes)],
              ...propertyRows(message.properties),
            ]}
          />
          <Payload topic={message.topic} time={message.time} base64={message.payload_base64} total={message.bytes} />
        </div>
      )}
    </li>
  );
}

function MessageList({
  list,
  onHeld,
}: {
  readonly list: readonly Entry[];
  readonly onHeld: (isHeld: boolean) => void;
}) {
  const [chosen, setChosen] = useState<Shown | null>(null);
  return (
    <Scroll look="live-list" label={t('Messages')}>
      {list.length === 0 && <Empty>{t('No messages yet.')}</Empty>}
      <ul class="plain" onPointerEnter={() => onHeld(true)} onPointerLeave={() => onHeld(false)}>
        {list.map((message) =>
          !isMessage(message) ? (
            <Gap key={message.id} missed={message.missed} />
          ) : (
            <MessageRow
              key={message.id}
              message={message}
              open={chosen?.id === message.id}
              onToggle={() => setChosen(chosen?.id === message.id ? null : message)}
            />
          ),
        )}
      </ul>
      <OnlyNewest shown={list.length} most={KEPT} />
    </Scroll>
  );
}

function FilterChips({
  filters,
  onFilters,
}: {
  readonly filters: readonly string[];
  readonly onFilters: (filters: readonly string[]) => void;
}) {
  return (
    <ul class="plain line">
      {filters.map((one) => (
        <li key={one} class="chip">
          <code>{one}</code>
          <IconButton
            icon="close"
            label={t('Unsubscribe from {n}', { n: one })}
            onClick={() => onFilters(filters.filter((other) => other !== one))}
          />
        </li>
      ))}
    </ul>
  );
}

function Live() {
  const [filter, setFilter] = useState('#');
  const [filters, setFilters] = useState<readonly string[]>([]);
  const [retained, setRetained] = useState(false);
  const [paused, setPaused] = useState(false);
  const [problem, setProblem] = useState<string | null>(null);
  const [isHeld, setHeld] = useState(false);
  const { list, skipped, link, clear } = useMessages(filters, retained, paused, isHeld);
  const add = (): void => {
    const wanted = filter.trim();
    const why = filters.includes(wanted) ? null : refusal(wanted, filters);
    setProblem(why);
    if (why === null && !filters.includes(wanted)) setFilters([...filters, wanted]);
  };
  return (
    <Panel
      title={t('Live')}
      tools={
        filters.length > 0 && (
          <>
            {isHeld && !paused && link === 'open' ? (
              <Badge state="warn" text={t('Paused under the pointer')} />
            ) : (
              <StreamBadge link={link} isPaused={paused} />
            )}
            <IconButton
              icon={paused ? 'play' : 'pause'}
              label={paused ? t('Resume') : t('Pause')}
              onClick={() => setPaused(!paused)}
            />
            <Button onClick={() => save(list, 'jsonl')}>JSON</Button>
            <Button onClick={() => save(list, 'csv')}>CSV</Button>
            <IconButton icon="trash" label={t('Clear the list')} onClick={clear} />
          </>
        )
      }
    >
      <ActionForm class="line subscribe" onSend={add}>
        <TextField label={t('Topic filter')} value={filter} onValue={setFilter} problem={problem} mono />
        <Check label={t('with retained messages')} value={retained} onValue={setRetained} />
        <Button type="submit" kind="primary">
          {t('Subscribe')}
        </Button>
      </ActionForm>
      {filters.length > 0 && <FilterChips filters={filters} onFilters={setFilters} />}
      {skipped > 0 && <p class="warn-text">{t('{n} messages arrived too fast to be shown.', { n: count(skipped) })}</p>}
      {filters.length === 0 ? (
        <Empty>{t('Subscribe to a topic filter to see messages live.')}</Empty>
      ) : (
        <MessageList list={list} onHeld={setHeld} />
      )}
    </Panel>
  );
}

export function MessagesPage() {
  if (!can('operator')) {
    return <Empty>{t('Reading and publishing messages requires the operator role.')}</Empty>;
  }
  return (
    <div class="pair wide-right">
      <Publish />
      <Live />
    </div>
  );
}
