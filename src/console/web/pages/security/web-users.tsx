// Security page: listing, adding, editing and removing console and API users. Admins only.
import { useState } from 'preact/hooks';
import type { Role } from '../../../../admin/admin.ts';
import type { WebUserJson } from '../../../../admin/api/users.ts';
import { ApiError, type InputOf, type ReplyOf } from '../../../../admin/client.ts';
import { call, me, textOf } from '../../lib/api.ts';
import { kept } from '../../lib/keep.ts';
import { useReply } from '../../lib/live.ts';
import { t } from '../../lib/words.ts';
import { type Closing, ConfirmRemove, SaveFooter, SecretField, useSave } from '../../ui/form.tsx';
import { KeepCheck } from '../../ui/keep-check.tsx';
import {
  Alert,
  Badge,
  Button,
  Dialog,
  Empty,
  Failed,
  IconButton,
  Panel,
  SelectField,
  TextField,
} from '../../ui/parts.tsx';
import { ScrollTable } from '../../ui/table.tsx';

const TONES: Readonly<Record<Role, string>> = { viewer: 'off', operator: 'info', admin: 'good' };

function roles(): readonly (readonly [Role, string])[] {
  return [
    ['viewer', t('viewer: read only')],
    ['operator', t('operator: also manages clients, messages and switches')],
    ['admin', t('admin: everything')],
  ];
}

/** PUT also overwrites, so the name of a new user is looked up first. */
async function putUser(name: string, isNew: boolean, body: InputOf<'PUT /users/{name}'>['body']): Promise<void> {
  if (isNew && (await call('GET /users')).data.some(({ username }) => username === name))
    throw new Error(t('This name is taken.'));
  await call('PUT /users/{name}', { name, keep: kept(), body });
}

/** @param user null for a new one */
function UserDialog({ user, onClose, onSaved }: Closing & { readonly user: WebUserJson | null }) {
  const [name, setName] = useState(user?.username ?? '');
  const [role, setRole] = useState<Role>(user?.role ?? 'viewer');
  const [password, setPassword] = useState('');
  const [problem, setProblem] = useState<{ field: string; text: string } | null>(null);
  const at = (field: string): string | undefined => (problem?.field === field ? problem.text : undefined);
  const { save } = useSave({ onSaved, onClose }, (error: unknown) => {
    const field = error instanceof ApiError ? error.pointer.slice(1) : '';
    setProblem({ field: ['role', 'password'].includes(field) ? field : '', text: textOf(error) });
  });
  const submit = (event: Event): void => {
    event.preventDefault();
    const body = { role, ...(password === '' ? {} : { password }) };
    const notice = user === null ? t('User {n} added.', { n: name }) : t('User {n} changed.', { n: name });
    save(putUser(name.trim(), user === null, body), notice);
  };
  return (
    <Dialog title={user === null ? t('Add a user') : t('User {n}', { n: user.username })} onClose={onClose}>
      <form onSubmit={submit} noValidate autocomplete="off">
        <div class="dialog-body">
          <TextField label={t('Name')} value={name} onValue={setName} disabled={user !== null} mono />
          <SelectField label={t('Role')} value={role} onValue={setRole} options={roles()} problem={at('role')} />
          <SecretField
            label={t('Password')}
            value={password}
            onValue={setPassword}
            problem={at('password')}
            hint={user === null ? t('at least 8 characters; stored as a hash') : t('empty = unchanged')}
          />
          <Alert>{at('')}</Alert>
        </div>
        <SaveFooter disabled={name.trim() === ''} onClose={onClose}>
          <KeepCheck />
        </SaveFooter>
      </form>
    </Dialog>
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
  if (users.auth_type === 'no_auth' || users.data.length === 0) {
    return (
      <p class="note">{t('No login: anyone on this machine is admin; the console is not reachable from elsewhere.')}</p>
    );
  }
  return null;
}

interface RowProps {
  readonly user: WebUserJson;
  readonly onEdit: () => void;
  readonly onRemove: () => void;
}

function UserRow({ user, onEdit, onRemove }: RowProps) {
  return (
    <tr>
      <td>
        {user.username} {user.username === me.get()?.username && <span class="muted">({t('you')})</span>}
      </td>
      <td>
        <Badge state={TONES[user.role]} text={t(user.role)} />
      </td>
      <td class={user.hashed ? 'muted' : 'warn-text'}>{user.hashed ? t('hashed') : t('plain text')}</td>
      <td class="cell-tools">
        {!user.fixed && (
          <>
            <IconButton icon="edit" label={t('Change user {n}', { n: user.username })} onClick={onEdit} />
            <IconButton icon="trash" label={t('Remove user {n}', { n: user.username })} onClick={onRemove} />
          </>
        )}
      </td>
    </tr>
  );
}

export function WebUsers() {
  const list = useReply('GET /users', {}, 10_000);
  const [editing, setEditing] = useState<{ user: WebUserJson | null } | null>(null);
  const [removing, setRemoving] = useState<WebUserJson | null>(null);
  const users = list.value;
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
      {users !== null && users.data.length === 0 && <Empty>{t('No users.')}</Empty>}
      {users !== null && users.data.length > 0 && (
        <ScrollTable
          label={t('Console users')}
          heads={[t('User'), t('Role'), t('Password'), { title: t('Change'), look: 'cell-tools' }]}
        >
          {users.data.map((user) => (
            <UserRow
              key={user.username}
              user={user}
              onEdit={() => setEditing({ user })}
              onRemove={() => setRemoving(user)}
            />
          ))}
        </ScrollTable>
      )}
      {editing !== null && <UserDialog user={editing.user} onClose={() => setEditing(null)} onSaved={list.reload} />}
      {removing !== null && (
        <ConfirmRemove
          title={t('Remove user {n}?', { n: removing.username })}
          remove={() => call('DELETE /users/{name}', { name: removing.username, keep: kept() })}
          onClose={() => setRemoving(null)}
          onRemoved={list.reload}
        >
          {t('Sessions of this user end immediately.')}
        </ConfirmRemove>
      )}
    </Panel>
  );
}
