// MQTT users page: users, groups, roles and default access. Admins only. Requires auth.dynamic_security, and offers
// to switch that on.
import { useEffect, useState } from 'preact/hooks';
import { ApiError } from '../../../tools/admin/client.ts';
import { call } from '../../../tools/console/lib/api.ts';
import { change } from '../../../tools/console/lib/change.ts';
import type { FeatureConsole } from '../../../tools/console/lib/feature-console.ts';
import { useData, useLoaded } from '../../../tools/console/lib/live.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { SwitchOn, tellChange } from '../../../tools/console/ui/changes.tsx';
import { type Closing, ConfirmRemove } from '../../../tools/console/ui/form.tsx';
import { Pager } from '../../../tools/console/ui/pager.tsx';
import {
  Badge,
  Button,
  Choice,
  Failed,
  IconButton,
  Panel,
  SearchBox,
  Switch,
} from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import type { AssignmentJson, MqttGroupJson, MqttRoleJson, MqttUserJson } from '../routes.ts';
import { namesOf } from './assignments.ts';
import { aclWords, MqttGroupDialog, MqttRoleDialog, MqttUserDialog, put } from './dialogs.tsx';

type Kind = 'users' | 'groups' | 'roles';
/** Which members it has depends on its kind. */
type Row = Partial<MqttUserJson & MqttGroupJson & MqttRoleJson>;

const PAGE = 100;

function nameOf(row: Row): string {
  return row.username ?? row.groupname ?? row.rolename ?? '';
}

function Names({ list }: { readonly list: readonly AssignmentJson[] | undefined }) {
  const names = namesOf(list);
  return names.length === 0 ? <span class="muted">–</span> : <span>{names.join(', ')}</span>;
}

function rightsCell({ acls = [] }: Row) {
  return (
    <ul class="plain">
      {acls.map((acl, i) => (
        <li key={i}>
          <Badge state={acl.allow ? 'allowed' : 'denied'} /> {aclWords()[acl.acltype]} <code>{acl.topic}</code>
          {Boolean(acl.priority) && <span class="muted">{` · ${t('Priority')} ${acl.priority}`}</span>}
        </li>
      ))}
    </ul>
  );
}

function LoginSwitch({ user, onChanged }: { readonly user: Row; readonly onChanged: () => void }) {
  const name = nameOf(user);
  const flip = (on: boolean): void => {
    const done = on ? t('{n} may log in.', { n: name }) : t('{n} may not log in.', { n: name });
    void tellChange(put('users', name, user, { disabled: !on }), done).then(onChanged);
  };
  return <Switch label={t('{n} may log in', { n: name })} value={user.disabled !== true} onValue={flip} />;
}

function columnsOf(kind: Kind, onChanged: () => void): TableColumn<Row>[] {
  const name = (title: string): TableColumn<Row> => ({
    title,
    look: 'name-cell',
    cell: (row) => <code>{nameOf(row)}</code>,
  });
  const roles: TableColumn<Row> = { title: t('Roles'), cell: (row) => <Names list={row.roles} /> };
  if (kind === 'roles') return [name(t('Role')), { title: t('Permissions'), cell: rightsCell }];
  if (kind === 'groups')
    return [name(t('Group')), roles, { title: t('Members'), cell: (row) => <Names list={row.clients} /> }];
  return [
    name(t('User')),
    roles,
    { title: t('Groups'), cell: (row) => <Names list={row.groups} /> },
    { title: t('Client id'), look: 'muted', cell: (row) => row.clientid ?? t('any') },
    { title: t('may log in'), cell: (row) => <LoginSwitch user={row} onChanged={onChanged} /> },
  ];
}

/** Default access, used when no role matches. */
function DefaultAccess() {
  const loaded = useData('GET /mqtt/default_access', {});
  const flags = Object.entries(loaded.value ?? {}).filter(([, value]) => typeof value === 'boolean');
  const words: Readonly<Record<string, string>> = {
    publishClientSend: t('publish'),
    publishClientReceive: t('receive'),
    subscribe: t('subscribe'),
    unsubscribe: t('unsubscribe'),
  };
  const flip = (name: string, on: boolean): void => {
    void tellChange(change('PUT /mqtt/default_access', { body: { [name]: on } }), t('Saved.')).then(loaded.reload);
  };
  return (
    <Panel title={t('When no role matches')}>
      <Failed error={loaded.error} />
      <ul class="plain line">
        {flags.map(([name, value]) => (
          <li key={name} class="line">
            <Switch label={words[name] ?? name} value={value === true} onValue={(on) => flip(name, on)} />
            <span>{words[name] ?? name}</span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}

function EditDialog({ kind, row, ...closing }: Closing & { readonly kind: Kind; readonly row: Row | null }) {
  if (kind === 'users') return <MqttUserDialog user={row as MqttUserJson | null} {...closing} />;
  if (kind === 'groups') return <MqttGroupDialog group={row as MqttGroupJson | null} {...closing} />;
  return <MqttRoleDialog role={row as MqttRoleJson | null} {...closing} />;
}

function NotConfigured({ onDone }: { readonly onDone: () => void }) {
  return (
    <Panel title={t('MQTT users are switched off')}>
      <p>{t('With auth.dynamic_security, users, groups and roles are managed here.')}</p>
      <p>{t('The users of a password file can still log in, but may do only what an ACL grants them.')}</p>
      <p>{t('Clients without a login are then refused, unless auth.allow_anonymous is set.')}</p>
      <SwitchOn
        label={t('Switch on MQTT users')}
        values={() => ({ 'auth.dynamic_security.enable': true })}
        onDone={onDone}
      />
    </Panel>
  );
}

function MqttUsersPage() {
  const [kind, setKind] = useState<Kind>('users');
  const [search, setSearch] = useState('');
  const [page, setPage] = useState(1);
  useEffect(() => setPage(1), [kind, search]);
  const list = useLoaded(
    () =>
      call(`GET /mqtt/${kind}`, { search, page, limit: PAGE }).then(({ data: rows, meta }) => ({ kind, rows, meta })),
    `${kind}/${page}/${search}`,
    10_000,
  );
  const [editing, setEditing] = useState<{ row: Row | null } | null>(null);
  const [removing, setRemoving] = useState<string | null>(null);
  if (list.error instanceof ApiError && list.error.id === 'accounts') return <NotConfigured onDone={list.reload} />;
  // Do not render stale rows of the previously selected kind.
  const rows: readonly Row[] = list.value?.kind === kind ? list.value.rows : [];
  const closing = { onClose: () => setEditing(null), onSaved: list.reload };
  const added = { users: t('Add an MQTT user'), groups: t('Add a group'), roles: t('Add a role') }[kind];
  const tools = (row: Row) => (
    <>
      <IconButton icon="edit" label={t('Change {n}', { n: nameOf(row) })} onClick={() => setEditing({ row })} />
      <IconButton icon="trash" label={t('Remove {n}', { n: nameOf(row) })} onClick={() => setRemoving(nameOf(row))} />
    </>
  );
  const columns = [...columnsOf(kind, list.reload), { title: t('Change'), look: 'cell-tools', cell: tools }];
  return (
    <>
      <div class="bar">
        <Choice
          label={t('Show')}
          value={kind}
          onValue={setKind}
          options={[
            ['users', t('Users')],
            ['groups', t('Groups')],
            ['roles', t('Roles')],
          ]}
        />
        <SearchBox label={t('Part of a name')} value={search} onValue={setSearch} />
        <span class="spring" />
        {list.value !== null && (list.value.meta.hasnext || page > 1) && (
          <Pager meta={list.value.meta} onPage={setPage} />
        )}
        <Button kind="primary" icon="plus" onClick={() => setEditing({ row: null })}>
          {added}
        </Button>
      </div>
      <Failed error={list.error} />
      <Panel flush>
        <Table label={t('MQTT users')} rows={rows} columns={columns} keyOf={nameOf} empty={t('None found.')} />
      </Panel>
      <DefaultAccess />
      {editing !== null && <EditDialog kind={kind} row={editing.row} {...closing} />}
      {removing !== null && (
        <ConfirmRemove
          title={t('Remove {n}?', { n: removing })}
          name={removing}
          remove={() => change(`DELETE /mqtt/${kind}/{name}`, { name: removing })}
          onClose={() => setRemoving(null)}
          onRemoved={list.reload}
        >
          {kind === 'users'
            ? t('Its connections end immediately.')
            : t('Its members lose these rights immediately; they stay connected.')}
        </ConfirmRemove>
      )}
    </>
  );
}

export const CONSOLE: FeatureConsole = {
  name: 'users',
  after: 'proxy',
  title: () => t('MQTT users'),
  page: MqttUsersPage,
  forAdmins: true,
};
