// Queues page: depth, age and forecast of each queue; its first messages and dead letters, and what to do with them.
import { useState } from 'preact/hooks';
import type { QueuedMessageJson, QueueJson } from '../../admin/api/queues.ts';
import type { ReplyOf } from '../../admin/client.ts';
import { nearestLimit } from '../../admin/queue-limit.ts';
import { call, can, textOf, urlOf } from '../lib/api.ts';
import { useAction } from '../lib/form.ts';
import { bytes, count, date, duration, exact, short } from '../lib/format.ts';
import { useData, useLoaded, useReply } from '../lib/live.ts';
import { go, hrefOf, place } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { answerText, t } from '../lib/words.ts';
import {
  Badge,
  Button,
  Check,
  Choice,
  Confirm,
  Empty,
  Facts,
  Failed,
  Panel,
  SearchBox,
  SelectField,
} from '../ui/parts.tsx';
import { Table, type TableColumn } from '../ui/table.tsx';
import { tell } from '../ui/toast.tsx';
import { tellEnded } from './clients.tsx';
import { KeyLink } from './drops.tsx';

const REFRESH_MS = 2000;
const LISTED = 200;

type Contents = 'messages' | 'dead-letters';

function State({ queue }: { readonly queue: QueueJson }) {
  const { state, paused } = queue;
  const looks = {
    online: ['good', t('receiver online')],
    offline: paused ? ['warn', t('queue paused')] : ['down', t('receiver offline')],
    full: ['bad', t('queue full')],
    unclaimed: ['warn', t('no receiver')],
  };
  return (
    <>
      <Badge state={looks[state][0]} text={looks[state][1]} />{' '}
      {state !== 'full' && nearestLimit(queue).isFull && <Badge state="bad" text={t('backlog full')} />}
    </>
  );
}

function forecast(queue: QueueJson): string {
  const { moving_to: to, empty_in_ms: emptyInMs } = queue;
  const { fullInMs } = nearestLimit(queue);
  if (to !== null) return t('moving to {name}', { name: to });
  if (emptyInMs) return t('empty in {time}', { time: duration(emptyInMs) });
  return fullInMs ? t('full in {time}', { time: duration(fullInMs) }) : '–';
}

function room({ room_bytes: own, messages, backlog }: QueueJson): string {
  const size = own === null ? '–' : bytes(own);
  if (backlog === undefined) return size;
  const inBacklog = t('{size} in the backlog', { size: bytes(backlog.room_bytes) });
  return backlog.messages === messages ? inBacklog : `${inBacklog}, ${t('{size} for other messages', { size })}`;
}

function survival({ durable, messages, memory_only: unstored = 0 }: QueueJson): string {
  if (unstored === 0) return durable ? t('yes') : t('no');
  const values = { n: exact(unstored), total: exact(messages) };
  return unstored === messages
    ? t('no: {n} only in memory', values)
    : t('in part: {n} of {total} only in memory', values);
}

function oldest({ messages, oldest_age_ms: ageMs }: QueueJson): string {
  return messages === 0 ? '–' : duration(ageMs);
}

function tellMoved({ data: { moved, left, running } }: ReplyOf<'POST /queues/{name}/move'>): void {
  const values = { moved: exact(moved), n: exact(left) };
  if (running) tell(t('{moved} moved; {n} follow in the background.', values));
  else tell(t('{moved} moved, {n} left.', values), left > 0);
}

function tellPurged({ data }: ReplyOf<'DELETE /queues/{name}'>): void {
  tell(t('{n} dropped.', { n: exact(data.purged) }));
}

interface ActionProps {
  readonly queue: QueueJson;
  readonly onChanged: () => void;
}

function MoveDialog({ queue, onChanged, onClose }: ActionProps & { readonly onClose: () => void }) {
  const kind = /^(?:mqtt|nng:\w+):/.exec(queue.name)?.[0] ?? '';
  const { value } = useData('GET /queues', { search: kind });
  const targets = (value ?? [])
    .filter(({ name, state }) => name.startsWith(kind) && name !== queue.name && state !== 'unclaimed')
    .map(({ name }) => [name, name] as const);
  const [chosen, setChosen] = useState<string | null>(null);
  const to = chosen ?? targets[0]?.[0];
  const move = async (): Promise<void> => {
    if (to === undefined) return;
    tellMoved(await call('POST /queues/{name}/move', { name: queue.name, body: { to } }));
    onChanged();
    go('queues');
  };
  return (
    <Confirm title={t('Hand over')} action={t('Hand over')} onYes={move} onClose={onClose}>
      <p>{t('The waiting messages of {name} go to the end of the queue of another bridge.', { name: queue.name })}</p>
      {to !== undefined && <SelectField label={t('Receiver')} value={to} onValue={setChosen} options={targets} />}
      {to === undefined && value !== null && <Empty>{t('No other bridge of this type is running.')}</Empty>}
    </Confirm>
  );
}

function timeCell({ queued_at: time, state }: QueuedMessageJson) {
  return (
    <>
      <time>{date(time)}</time> {state !== 'queued' && <span class="mini">{t('In flight')}</span>}
    </>
  );
}

function messageColumns(dead: boolean): TableColumn<QueuedMessageJson>[] {
  const reason: TableColumn<QueuedMessageJson> = {
    title: t('Reason'),
    cell: (row) => answerText(row.reason ?? ''),
  };
  return [
    { title: t('Time'), cell: timeCell },
    { title: t('Topic'), look: 'mono', cell: (row) => row.topic || '–' },
    { title: 'QoS', look: 'number', cell: (row) => row.qos },
    { title: t('Size'), look: 'number', cell: (row) => bytes(row.bytes) },
    ...(dead ? [reason] : []),
    { title: t('Payload'), look: 'mono', cell: (row) => short(row.payload ?? `base64 ${row.payload_base64}`) },
  ];
}

interface ContentsProps extends ActionProps {
  readonly contents: Contents;
}

function PurgeDialog({ queue, contents, onChanged, onClose }: ContentsProps & { readonly onClose: () => void }) {
  const { name, messages, kept_by_purge: inFlight = 0 } = queue;
  const [total, kept] = contents === 'dead-letters' ? [queue.dead_letters, 0] : [messages, inFlight];
  const [clientId] = /(?<=^client:).*/s.exec(name) ?? [];
  const [endsSession, setEndsSession] = useState(false);
  const purge = async (): Promise<void> => {
    if (endsSession && clientId !== undefined)
      tellEnded(clientId, (await call('DELETE /clients/{id}', { id: clientId, session: '1' })).data.dropped);
    else tellPurged(await call(`DELETE /queues/{name}/${contents}`, { name }));
    onChanged();
    if (endsSession || queue.state === 'unclaimed') go('queues');
  };
  return (
    <Confirm
      title={t('Purge')}
      action={endsSession ? t('End the session') : t('Purge')}
      onYes={purge}
      onClose={onClose}
    >
      <p>{t('{n} messages of {name} are dropped for good.', { n: exact(endsSession ? total : total - kept), name })}</p>
      {kept > 0 && !endsSession && (
        <p>
          {t('{n} messages stay: they were sent, and the receiver has yet to acknowledge them.', { n: exact(kept) })}
        </p>
      )}
      {(kept > 0 || endsSession) && clientId !== undefined && (
        <Check
          label={t('End the session instead: its subscriptions and all its messages are lost')}
          value={endsSession}
          onValue={setEndsSession}
        />
      )}
    </Confirm>
  );
}

/** For the dead letters of a table. */
export function rowRetryAdvice(): string {
  return t('A retry helps only a row that the database has refused. Export or purge what a rule could not read.');
}

function Messages({ queue, contents, onChanged }: ContentsProps) {
  const { name } = queue;
  const dead = contents === 'dead-letters';
  const total = dead ? queue.dead_letters : queue.messages;
  // A full queue has other messages while their number stays the same.
  const { value, error } = useLoaded(
    () => call(`GET /queues/{name}/${contents}`, { name }),
    `${total} ${queue.dropped} ${queue.delivered}`,
  );
  const empty = dead ? t('There are no dead letters.') : t('No message is waiting.');
  const [purging, setPurging] = useState(false);
  const retry = useAction(() =>
    call('POST /queues/{name}/dead-letters/retry', { name })
      .then(tellMoved, (problem: unknown) => tell(textOf(problem), true))
      .then(onChanged),
  );
  const tools = total > 0 && (
    <>
      {dead && <Button onClick={retry.run}>{t('Retry all')}</Button>}
      <a class="button" href={urlOf(`GET /queues/{name}/${contents}/export`, { name })} download>
        {t('Export')}
      </a>
      <Button icon="trash" onClick={() => setPurging(true)}>
        {t('Purge')}
      </Button>
    </>
  );
  return (
    <Panel title={t('First messages')} tools={tools} flush>
      <Failed error={error} />
      {dead && total > 0 && name.startsWith('table:') && <Empty>{rowRetryAdvice()}</Empty>}
      <Table label={t('First messages')} tall rows={value?.data} columns={messageColumns(dead)} empty={empty} />
      {purging && <PurgeDialog {...{ queue, contents, onChanged }} onClose={() => setPurging(false)} />}
    </Panel>
  );
}

function QueueDetail({ name }: { readonly name: string }) {
  const { value: queue, error, reload } = useData('GET /queues/{name}', { name }, REFRESH_MS);
  const [contents, setContents] = useState<Contents>('messages');
  const [dialog, setDialog] = useState<'move' | 'delete' | null>(null);
  if (queue === null) return <Failed error={error} />;
  const close = (): void => setDialog(null);
  const remove = async (): Promise<void> => {
    tellPurged(await call('DELETE /queues/{name}', { name }));
    go('queues');
  };
  const unclaimed = queue.state === 'unclaimed';
  const { key } = nearestLimit(queue);
  const tools = (
    <>
      {can('admin') && /^(mqtt|nng):/.test(name) && queue.messages > 0 && (
        <Button onClick={() => setDialog('move')}>{t('Hand over')}</Button>
      )}
      {can('operator') && unclaimed && (
        <Button icon="trash" onClick={() => setDialog('delete')}>
          {t('Delete queue')}
        </Button>
      )}
    </>
  );
  const tabs = [
    ['messages', `${t('Waiting messages')} (${count(queue.messages)})`],
    ['dead-letters', `${t('Dead letters')} (${count(queue.dead_letters)})`],
  ] as const;
  return (
    <>
      <Panel title={name} tools={tools}>
        <Failed error={error} />
        {unclaimed && (
          <p>{t('Its receiver is not configured. The messages are kept until you hand them over or delete them.')}</p>
        )}
        <Facts
          rows={[
            [t('State'), <State key="state" queue={queue} />],
            ...(queue.problem === null ? [] : [[t('Reason'), answerText(queue.problem)] as const]),
            ...(key === null ? [] : [[t('For more room'), <KeyLink key="key" name={key} />] as const]),
            [t('Size'), bytes(queue.bytes)],
            [t('Room left'), room(queue)],
            [t('Oldest message'), oldest(queue)],
            [t('Forecast'), forecast(queue)],
            [t('Delivered'), count(queue.delivered)],
            [t('Dropped'), count(queue.dropped - queue.retried)],
            [t('Survives a restart'), survival(queue)],
          ]}
        />
      </Panel>
      {can('operator') && (
        <>
          <div>
            <Choice label={t('Messages')} value={contents} onValue={setContents} options={tabs} />
          </div>
          <Messages key={contents} queue={queue} contents={contents} onChanged={reload} />
        </>
      )}
      {dialog === 'move' && <MoveDialog queue={queue} onChanged={reload} onClose={close} />}
      {dialog === 'delete' && (
        <Confirm title={t('Delete queue')} action={t('Delete queue')} onYes={remove} onClose={close}>
          <p>
            {t('{n} messages of {name} are dropped for good.', { n: exact(queue.messages + queue.dead_letters), name })}
          </p>
        </Confirm>
      )}
    </>
  );
}

function QueueList() {
  const [search, setSearch] = useState('');
  const { value, error } = useReply('GET /queues', { search, limit: LISTED }, REFRESH_MS);
  const empty = search === '' ? t('No message is waiting.') : t('No queue matches.');
  const columns: TableColumn<QueueJson>[] = [
    { title: t('Name'), cell: ({ name }) => <a href={hrefOf('queues', name)}>{name}</a> },
    { title: t('State'), cell: (queue) => <State queue={queue} /> },
    { title: t('Messages'), look: 'number', cell: (queue) => count(queue.messages) },
    { title: t('Size'), look: 'number', cell: (queue) => bytes(queue.bytes) },
    { title: t('Oldest message'), look: 'number', cell: oldest },
    { title: t('Dead letters'), look: 'number', cell: (queue) => count(queue.dead_letters) },
    {
      title: t('Forecast'),
      cell: (queue) => {
        const { key } = nearestLimit(queue);
        return key === null || queue.empty_in_ms ? forecast(queue) : <KeyLink name={key} />;
      },
    },
  ];
  return (
    <>
      <p class="subtitle">{t('Messages that wait for a bridge, a table, the webhook or a session.')}</p>
      <Panel title={t('Receivers')} tools={<SearchBox label={t('Name')} value={search} onValue={setSearch} />} flush>
        <Failed error={error} />
        <Table label={t('Queues')} tall rows={value?.data} columns={columns} keyOf={({ name }) => name} empty={empty} />
        {value?.meta.hasnext === true && (
          <Empty>{t('{n} more queues: search by name.', { n: count(value.meta.count - LISTED) })}</Empty>
        )}
      </Panel>
    </>
  );
}

export function QueuesPage() {
  const { rest } = useStore(place);
  if (rest === '') return <QueueList />;
  return (
    <>
      <p class="subtitle">
        <a href={hrefOf('queues')}>{t('All queues')}</a>
      </p>
      <QueueDetail key={rest} name={rest} />
    </>
  );
}
