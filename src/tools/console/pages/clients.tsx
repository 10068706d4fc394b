// Clients page: search, sorting, paging, details and disconnect. Details show subscriptions, in-flight and queued
// messages, and the last error.

import { useState } from 'preact/hooks';
import type { ClientJson, ClientSortKey, SubscriptionJson } from '../../admin/api/clients.ts';
import { call, can } from '../lib/api.ts';
import { useSettled } from '../lib/delayed.ts';
import { bytes, count, date, duration, exact } from '../lib/format.ts';
import { useData, useReply } from '../lib/live.ts';
import { go, place } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { answerText, t } from '../lib/words.ts';
import { CopyButton, Identifier } from '../ui/identifier.tsx';
import { Pager } from '../ui/pager.tsx';
import {
  Badge,
  Button,
  Check,
  Choice,
  Confirm,
  Dialog,
  Empty,
  Facts,
  Failed,
  IconButton,
  Panel,
  SearchBox,
} from '../ui/parts.tsx';
import { Table, type TableColumn } from '../ui/table.tsx';
import { tell } from '../ui/toast.tsx';

const PAGE = 50;
const EVERY_MS = 5000;

const VERSIONS: Readonly<Record<number, string>> = { 3: '3.1', 4: '3.1.1', 5: '5.0' };

type Sort = ClientSortKey | `-${ClientSortKey}`;
type SortableColumn = TableColumn<ClientJson> & { readonly key: ClientSortKey };

function idCell(client: ClientJson) {
  return (
    <>
      <span class={`dot ${client.conn_state}`} title={t(client.conn_state)} />
      <button type="button" class="link" onClick={() => go('clients', client.client_id)}>
        <Identifier text={client.client_id} />
      </button>
      {client.conn_state === 'disconnected' && <span class="hidden"> ({t('disconnected')})</span>}
      {client.last_error !== null && (
        <span class="bad-text" title={client.last_error}>
          {' '}
          !
        </span>
      )}
    </>
  );
}

function clientColumns(): readonly SortableColumn[] {
  return [
    { key: 'client_id', title: t('Client id'), look: 'first', cell: idCell },
    { key: 'username', title: t('User'), cell: (c) => c.username ?? '–' },
    { key: 'remote', title: t('Address'), cell: (c) => c.remote },
    { key: 'listener', title: t('Listener'), cell: (c) => c.listener },
    { key: 'proto_ver', title: 'MQTT', cell: (c) => VERSIONS[c.proto_ver] ?? String(c.proto_ver) },
    { key: 'subscriptions', title: t('Subscriptions'), look: 'number', cell: (c) => count(c.subscriptions) },
    { key: 'inflight', title: t('In flight'), look: 'number', cell: (c) => count(c.inflight) },
    { key: 'queued', title: t('Queued'), look: 'number', cell: (c) => count(c.queued) },
    { key: 'recv_msg', title: t('Received'), look: 'number', cell: (c) => count(c.recv_msg) },
    { key: 'send_msg', title: t('Sent'), look: 'number', cell: (c) => count(c.send_msg) },
    { key: 'dropped', title: t('Dropped'), look: 'number', cell: (c) => count(c.dropped) },
  ];
}

/** The column with a heading that sorts by it. */
function sortable(column: SortableColumn, sort: Sort, onSort: (sort: Sort) => void): TableColumn<ClientJson> {
  const [up, down] = [column.key, `-${column.key}`] as const;
  // Numeric columns sort descending first.
  const [first, second] = column.look === 'number' ? [down, up] : [up, down];
  const title = (
    <button type="button" onClick={() => onSort(sort === first ? second : first)}>
      {column.title}
      <span aria-hidden="true">{sort === up ? '↑' : sort === down ? '↓' : ''}</span>
    </button>
  );
  return {
    ...column,
    title,
    label: String(column.title),
    sorted: sort === up ? 'ascending' : sort === down ? 'descending' : undefined,
  };
}

function optionsText(s: SubscriptionJson): string {
  const options = [
    s.no_local && 'no local',
    s.retain_as_published && 'retain as published',
    s.retain_handling > 0 && `retain handling ${s.retain_handling}`,
    s.subscription_identifier > 0 && `id ${s.subscription_identifier}`,
  ];
  return options.filter(Boolean).join(', ') || '–';
}

function Subscriptions({ clientId }: { readonly clientId: string }) {
  const [page, setPage] = useState(1);
  const list = useReply('GET /subscriptions', { clientid: clientId, page, limit: PAGE }, EVERY_MS);
  if (list.value === null) return <Failed error={list.error} />;
  const columns: TableColumn<SubscriptionJson>[] = [
    { title: t('Topic filter'), cell: ({ topic }) => <code>{topic}</code> },
    { title: 'QoS', cell: ({ qos }) => qos },
    { title: t('Options'), look: 'muted', cell: optionsText },
  ];
  return (
    <>
      {(list.value.meta.hasnext || page > 1) && <Pager meta={list.value.meta} onPage={setPage} />}
      <Table rows={list.value.data} columns={columns} empty={t('No subscriptions.')} />
    </>
  );
}

function expiry(seconds: number): string {
  if (seconds === 0) return t('until disconnect');
  return seconds >= 0xffffffff ? t('never') : duration(seconds * 1000);
}

function ClientDialog({
  clientId,
  onClose,
  onKick,
}: {
  clientId: string;
  onClose: () => void;
  onKick: (client: ClientJson) => void;
}) {
  const loaded = useData('GET /clients/{id}', { id: clientId }, 2000);
  const client = loaded.value?.[0];
  return (
    <Dialog title={clientId === '' ? t('Client') : clientId} onClose={onClose} wide>
      <div class="dialog-body">
        <Failed error={loaded.error} />
        {loaded.value !== null && client === undefined && <Empty>{t('This client no longer exists.')}</Empty>}
        {client !== undefined && (
          <>
            {client.last_error !== null && <p class="failed">{answerText(client.last_error)}</p>}
            <p class="whole-id">
              <code>{clientId}</code> <CopyButton text={clientId} />
            </p>
            <Facts
              rows={[
                [t('State'), <Badge key="s" state={client.conn_state} />],
                [
                  client.conn_state === 'connected' ? t('Connected since') : t('Disconnected since'),
                  client.since === 0 ? t('unknown') : date(client.since),
                ],
                [t('User'), client.username ?? '–'],
                [t('Address'), client.remote || '–'],
                [t('Listener'), client.listener],
                ['MQTT', VERSIONS[client.proto_ver] ?? String(client.proto_ver)],
                ['Keep alive', client.keepalive === 0 ? t('off') : `${client.keepalive} s`],
                ['Clean start', client.clean_start ? t('yes') : t('no')],
                [t('Session expiry'), expiry(client.session_expiry_interval)],
                [t('In flight'), count(client.inflight)],
                [t('Queued'), `${count(client.queued)} (${bytes(client.queued_bytes)})`],
                [t('Unsent'), bytes(client.unsent_bytes)],
                [t('Received'), count(client.recv_msg)],
                [t('Sent'), count(client.send_msg)],
                [t('Dropped'), count(client.dropped)],
                [
                  t('Will'),
                  client.will_topic === undefined ? '–' : `${client.will_topic} (QoS ${client.will_qos ?? 0})`,
                ],
              ]}
            />
            <h3>{t('Subscriptions')}</h3>
            <Subscriptions clientId={clientId} />
          </>
        )}
      </div>
      <footer class="dialog-foot">
        <Button onClick={onClose}>{t('Close')}</Button>
        {can('operator') && client !== undefined && (
          <Button kind="danger" onClick={() => onKick(client)}>
            {kickWord(client)}
          </Button>
        )}
      </footer>
    </Dialog>
  );
}

/** An absent client has no connection to end, only its session. */
function kickWord({ conn_state: state }: ClientJson): string {
  return state === 'connected' ? t('Disconnect') : t('End the session');
}

export function tellEnded(clientId: string, dropped: number): void {
  tell(t('The session of {name} has ended. Messages dropped: {n}', { name: clientId, n: exact(dropped) }));
}

function Kick({ client: listed, onClose, onDone }: { client: ClientJson; onClose: () => void; onDone: () => void }) {
  const n = listed.client_id;
  const client = useData('GET /clients/{id}', { id: n }, 2000).value?.[0] ?? listed;
  // If the client leaves while the dialog is open, the button must not turn into one that ends its session.
  const isAbsent = listed.conn_state === 'disconnected';
  const [session, setSession] = useState(isAbsent);
  const kick = async (): Promise<void> => {
    const { data } = await call('DELETE /clients/{id}', { id: n, session: session ? '1' : undefined });
    if (data.session_ended && session) tellEnded(n, data.dropped);
    else tell(data.disconnected ? t('{n} is disconnected.', { n }) : t('{name} was not connected.', { name: n }));
    onDone();
  };
  return (
    <Confirm
      title={isAbsent ? t('End the session of {n}?', { n }) : t('Disconnect {n}?', { n })}
      action={kickWord(listed)}
      onClose={onClose}
      onYes={kick}
    >
      {!isAbsent && <p>{t('The client may reconnect immediately.')}</p>}
      {!isAbsent && (
        <Check
          label={t('Also end its session: subscriptions and queued messages are lost')}
          value={session}
          onValue={setSession}
        />
      )}
      {(session || client.session_expiry_interval === 0) && (
        <p class="warn-text">
          {t('The session ends with its subscriptions. Messages that would be dropped: {n}', {
            n: exact(client.queued + client.inflight),
          })}
        </p>
      )}
    </Confirm>
  );
}

type State = '' | 'connected' | 'disconnected';

export function ClientsPage() {
  const [search, setSearch] = useState('');
  const [state, setState] = useState<State>('');
  const [sort, setSort] = useState<Sort>('client_id');
  const [page, setPage] = useState(1);
  const [kicking, setKicking] = useState<ClientJson | null>(null);
  const open = useStore(place).rest;
  const settled = useSettled(search);
  const asked = { search: settled, conn_state: state || undefined, sort, page, limit: PAGE };
  const list = useReply('GET /clients', asked, EVERY_MS);
  const narrow =
    <T,>(set: (value: T) => void) =>
    (value: T) => {
      setPage(1);
      set(value);
    };
  const actions: TableColumn<ClientJson> = {
    title: <span class="hidden">{t('Actions')}</span>,
    look: 'actions',
    cell: (client) => {
      const n = client.client_id;
      const label = client.conn_state === 'connected' ? t('Disconnect {n}', { n }) : t('End the session of {n}', { n });
      return can('operator') && <IconButton icon="close" label={label} onClick={() => setKicking(client)} />;
    },
  };
  return (
    <>
      <div class="bar">
        <SearchBox label={t('Client id, user or address')} value={search} onValue={narrow(setSearch)} />
        <Choice
          label={t('State')}
          value={state}
          onValue={narrow<State>(setState)}
          options={[
            ['', t('all')],
            ['connected', t('connected')],
            ['disconnected', t('disconnected')],
          ]}
        />
        <span class="spring" />
        {list.value !== null && <Pager meta={list.value.meta} onPage={setPage} />}
      </div>
      <Failed error={list.error} />
      <Panel flush>
        <Table
          label={t('Clients')}
          look="list"
          rows={list.value?.data}
          columns={[...clientColumns().map((column) => sortable(column, sort, setSort)), actions]}
          keyOf={(client) => client.client_id}
          empty={settled === '' ? t('No clients.') : t('No matching clients.')}
        />
      </Panel>
      {open !== '' && kicking === null && (
        <ClientDialog clientId={open} onClose={() => go('clients')} onKick={setKicking} />
      )}
      {kicking !== null && <Kick client={kicking} onClose={() => setKicking(null)} onDone={list.reload} />}
    </>
  );
}
