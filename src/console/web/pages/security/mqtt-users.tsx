// MQTT users page: users, groups, roles and default access. Admins only. Requires auth.dynamic_security, and offers
// to switch that on.
import { useState } from 'preact/hooks';
import type { AssignmentJson, MqttGroupJson, MqttRoleJson, MqttUserJson } from '../../../../admin/api/accounts.ts';
import { ApiError } from '../../../../admin/client.ts';
import { namesOf } from '../../lib/accounts.ts';
import { call } from '../../lib/api.ts';
import { useData, useLoaded } from '../../lib/live.ts';
import { t } from '../../lib/words.ts';
import { SwitchOn } from '../../ui/changes.tsx';
import { type Closing, ConfirmRemove, type Removing } from '../../ui/form.tsx';
import { Badge, Button, Choice, Empty, Failed, IconButton, Panel, SearchBox, Switch } from '../../ui/parts.tsx';
import { ScrollTable } from '../../ui/table.tsx';
import { attempt } from '../../ui/toast.tsx';
import { aclWords, MqttGroupDialog, MqttRoleDialog, MqttUserDialog } from './mqtt-dialogs.tsx';

type Kind = 'users' | 'groups' | 'roles';
type Row = MqttUserJson | MqttGroupJson | MqttRoleJson;

const DRAWN = 200;

function nameOf(row: Row): string {
  if ('username' in row) return row.username;
  return 'groupname' in row ? row.groupname : row.rolename;
}

function Names({ list }: { readonly list: readonly AssignmentJson[] | undefined }) {
  const names = namesOf(list);
  return names.length === 0 ? <span class="muted">–</span> : <span>{names.join(', ')}</span>;
}

function UserCells({ user, onChanged }: { readonly user: MqttUserJson; readonly onChanged: () => void }) {
  const flip = (on: boolean): void => {
    const done = on ? t('{n} may log in.', { n: user.username }) : t('{n} may not log in.', { n: user.username });
    void attempt(() => call('PUT /mqtt/users/{name}', { name: user.username, body: { disabled: !on } }), done).then(
      onChanged,
    );
  };
  return (
    <>
      <td>
        <Names list={user.roles} />
      </td>
      <td>
        <Names list={user.groups} />
      </td>
      <td class="muted">{user.clientid ?? t('any')}</td>
      <td>
        <Switch label={t('{n} may log in', { n: user.username })} value={user.disabled !== true} onValue={flip} />
      </td>
    </>
  );
}

function GroupCells({ group }: { readonly group: MqttGroupJson }) {
  return (
    <>
      <td>
        <Names list={group.roles} />
      </td>
      <td>
        <Names list={group.clients} />
      </td>
    </>
  );
}

function RoleCells({ role }: { readonly role: MqttRoleJson }) {
  return (
    <td>
      <ul class="plain">
        {(role.acls ?? []).map((acl, i) => (
          <li key={i}>
            <Badge state={acl.allow ? 'allowed' : 'denied'} /> {aclWords(acl.acltype)} <code>{acl.topic}</code>
          </li>
        ))}
      </ul>
    </td>
  );
}

function headsOf(kind: Kind): readonly string[] {
  if (kind === 'users') return [t('User'), t('Roles'), t('Groups'), t('Client id'), t('may log in')];
  return kind === 'groups' ? [t('Group'), t('Roles'), t('Members')] : [t('Role'), t('Permissions')];
}

function AccountTable({
  kind,
  rows,
  onEdit,
  onRemove,
  onChanged,
}: {
  readonly kind: Kind;
  readonly rows: readonly Row[];
  readonly onEdit: (row: Row) => void;
  readonly onRemove: (row: Row) => void;
  readonly onChanged: () => void;
}) {
  return (
    <ScrollTable label={t('MQTT users')} heads={[...headsOf(kind), { title: t('Change'), look: 'cell-tools' }]}>
      {rows.slice(0, DRAWN).map((row) => (
        <tr key={nameOf(row)}>
          <td class="name-cell">
            <code>{nameOf(row)}</code>
          </td>
          {kind === 'users' && <UserCells user={row as MqttUserJson} onChanged={onChanged} />}
          {kind === 'groups' && <GroupCells group={row as MqttGroupJson} />}
          {kind === 'roles' && <RoleCells role={row as MqttRoleJson} />}
          <td class="cell-tools">
            <IconButton icon="edit" label={t('Change {n}', { n: nameOf(row) })} onClick={() => onEdit(row)} />
            <IconButton icon="trash" label={t('Remove {n}', { n: nameOf(row) })} onClick={() => onRemove(row)} />
          </td>
        </tr>
      ))}
    </ScrollTable>
  );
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
    void attempt(() => call('PUT /mqtt/default_access', { body: { [name]: on } }), t('Saved.')).then(loaded.reload);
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

function RemoveDialog({ kind, row, onClose, onRemoved }: Removing & { readonly kind: Kind; readonly row: Row }) {
  return (
    <ConfirmRemove
      title={t('Remove {n}?', { n: nameOf(row) })}
      remove={() => call(`DELETE /mqtt/${kind}/{name}`, { name: nameOf(row) })}
      onClose={onClose}
      onRemoved={onRemoved}
    >
      {kind === 'users'
        ? t('Its connections end immediately.')
        : t('Its members lose these rights immediately; they stay connected.')}
    </ConfirmRemove>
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
      <p>{t('With auth.dynamic_security, users, groups and roles are managed here. Password files stay valid.')}</p>
      <p>{t('Clients without a login are then refused, unless auth.allow_anonymous is set.')}</p>
      <SwitchOn label={t('Switch on MQTT users')} values={{ 'auth.dynamic_security.enable': true }} onDone={onDone} />
    </Panel>
  );
}

export function MqttUsersPage() {
  const [kind, setKind] = useState<Kind>('users');
  const [search, setSearch] = useState('');
  const list = useLoaded(
    () => call(`GET /mqtt/${kind}`, { search, limit: DRAWN }).then(({ data: rows }) => ({ kind, rows })),
    `${kind}/${search}`,
    10_000,
  );
  const [editing, setEditing] = useState<{ row: Row | null } | null>(null);
  const [removing, setRemoving] = useState<Row | null>(null);
  if (list.error instanceof ApiError && list.error.id === 'accounts') return <NotConfigured onDone={list.reload} />;
  // Do not render stale rows of the previously selected kind.
  const rows = list.value?.kind === kind ? list.value.rows : [];
  const closing = { onClose: () => setEditing(null), onSaved: list.reload };
  const added = { users: t('Add an MQTT user'), groups: t('Add a group'), roles: t('Add a role') }[kind];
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
        <Button kind="primary" icon="plus" onClick={() => setEditing({ row: null })}>
          {added}
        </Button>
      </div>
      <Failed error={list.error} />
      <Panel flush>
        {rows.length === 0 ? (
          <Empty>{t('None found.')}</Empty>
        ) : (
          <AccountTable
            kind={kind}
            rows={rows}
            onEdit={(row) => setEditing({ row })}
            onRemove={setRemoving}
            onChanged={list.reload}
          />
        )}
      </Panel>
      <DefaultAccess />
      {editing !== null && <EditDialog kind={kind} row={editing.row} {...closing} />}
      {removing !== null && (
        <RemoveDialog kind={kind} row={removing} onClose={() => setRemoving(null)} onRemoved={list.reload} />
      )}
    </>
  );
}
