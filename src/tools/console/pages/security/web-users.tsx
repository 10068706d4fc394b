// Security page: listing, adding, editing and removing console and API users. Admins only.
import { useState } from 'preact/hooks';
import type { ApiProblem, Role } from '../../../admin/admin.ts';
import type { WebUserJson } from '../../../admin/api/users.ts';
import type { ReplyOf } from '../../../admin/client.ts';
import { me } from '../../lib/api.ts';
import { problemsBeside } from '../../lib/block.ts';
import { type ChangeReport, change } from '../../lib/change.ts';
import { useForm } from '../../lib/form.ts';
import { kept } from '../../lib/keep.ts';
import { useReply } from '../../lib/live.ts';
import { t } from '../../lib/words.ts';
import { type Closing, ConfirmRemove, FormDialog, SecretField } from '../../ui/form.tsx';
import { Alert, Badge, Button, Failed, IconButton, Panel, SelectField, TextField } from '../../ui/parts.tsx';
import { Table, type TableColumn } from '../../ui/table.tsx';
import { Unsettled } from '../../ui/unsettled.tsx';

const TONES: Readonly<Record<Role, string>> = { viewer: 'off', operator: 'info', admin: 'good' };

function roles(): readonly (readonly [Role, string])[] {
  return [
    ['viewer', t('viewer: read only')],
    ['operator', t('operator: also manages clients, messages and switches')],
    ['admin', t('admin: everything')],
  ];
}

/** @param user null for a new one */
function UserDialog({ user, ...closing }: Closing & { readonly user: WebUserJson | null }) {
  const [problems, setProblems] = useState<readonly ApiProblem[]>([]);
  const { values, field } = useForm(
    { name: user?.username ?? '', role: user?.role ?? 'viewer', password: '' },
    new Map(problems.map(({ pointer, message }) => [pointer.slice(1), message])),
  );
  const name = values.name.trim();
  const save = (): Promise<ChangeReport> => {
    const body = { role: values.role, password: values.password || undefined };
    return change('PUT /users/{name}', { name, if_match: user?.etag ?? 'new', keep: kept(), body });
  };
  const done = user === null ? t('User {n} added.', { n: name }) : t('User {n} changed.', { n: name });
  const title = user === null ? t('Add a user') : t('User {n}', { n: name });
  return (
    <FormDialog {...{ title, save, done }} {...closing} onProblems={setProblems} incomplete={name === ''} keepable>
      <TextField label={t('Name')} {...field('name')} disabled={user !== null} mono />
      <SelectField label={t('Role')} {...field('role')} options={roles()} />
      <SecretField
        label={t('Password')}
        {...field('password')}
        hint={user === null ? t('at least 8 characters; stored as a hash') : t('empty = unchanged')}
      />
      <Alert>{problemsBeside(problems, Object.keys(values)).at(0)?.message}</Alert>
    </FormDialog>
  );
}

/** Explains how access works when there are no users or they do not apply. */
function Note({ users }: { readonly users: ReplyOf<'GET /users'> }) {
  if (users.auth_type === 'jwt')
    return (
      <p class="note">
        {t('Only tokens are accepted; their role claim sets the permissions. Users with passwords cannot log in.')}
      </p>
    );
  if (users.auth_type === 'no_auth')
    return (
      <p class="note">{t('No login: anyone on this machine is admin; the console is not reachable from elsewhere.')}</p>
    );
  if (users.data.length > 0) return null;
  return (
    <p class="note">
      {t('No login: root and the account of the gateway are admins, and other accounts of this machine are viewers.')}
    </p>
  );
}

function nameCell({ username }: WebUserJson) {
  return (
    <>
      {username} {username === me.get()?.username && <span class="muted">({t('you')})</span>}{' '}
      <Unsettled path={['http_server', 'users', username]} />
    </>
  );
}

function passwordCell({ hashed }: WebUserJson) {
  return hashed ? <span class="muted">{t('hashed')}</span> : <span class="warn-text">{t('plain text')}</span>;
}

export function WebUsers() {
  const list = useReply('GET /users', {}, 10_000);
  const [editing, setEditing] = useState<{ user: WebUserJson | null } | null>(null);
  const [removing, setRemoving] = useState<WebUserJson | null>(null);
  const users = list.value;
  const tools = (user: WebUserJson) => (
    <>
      <IconButton icon="edit" label={t('Change user {n}', { n: user.username })} onClick={() => setEditing({ user })} />
      <IconButton icon="trash" label={t('Remove user {n}', { n: user.username })} onClick={() => setRemoving(user)} />
    </>
  );
  const columns: TableColumn<WebUserJson>[] = [
    { title: t('User'), cell: nameCell },
    { title: t('Role'), cell: ({ role }) => <Badge state={TONES[role]} text={t(role)} /> },
    { title: t('Password'), cell: passwordCell },
    { title: t('Change'), look: 'cell-tools', cell: (user) => !user.fixed && tools(user) },
  ];
  return (
    <Panel
      title={t('Console users')}
      tools={
        <Button icon="plus" onClick={() => setEditing({ user: null })}>
          {t('Add a user')}
        </Button>
      }
    >
      <Failed error={list.error} />
      {users !== null && <Note users={users} />}
      <Table
        label={t('Console users')}
        rows={users?.data}
        columns={columns}
        keyOf={({ username }) => username}
        empty={t('No users.')}
      />
      {editing !== null && <UserDialog user={editing.user} onClose={() => setEditing(null)} onSaved={list.reload} />}
      {removing !== null && (
        <ConfirmRemove
          title={t('Remove user {n}?', { n: removing.username })}
          name={removing.username}
          remove={() => change('DELETE /users/{name}', { name: removing.username, keep: kept() })}
          onClose={() => setRemoving(null)}
          onRemoved={list.reload}
        >
          {t('Sessions of this user end immediately.')}
        </ConfirmRemove>
      )}
    </Panel>
  );
}
