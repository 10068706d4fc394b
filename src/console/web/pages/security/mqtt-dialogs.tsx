// Dialogs for adding or editing an MQTT user, group or role. Errors from the gateway are shown below the fields.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { AclJson, MqttGroupJson, MqttRoleJson, MqttUserJson } from '../../../../admin/api/accounts.ts';
import { ApiError, type InputOf } from '../../../../admin/client.ts';
import { ACL_TYPES, namesOf, usesOf } from '../../lib/accounts.ts';
import { call } from '../../lib/api.ts';
import { bindForm } from '../../lib/form.ts';
import { t } from '../../lib/words.ts';
import { type Closing, SaveFooter, SecretField, useSave } from '../../ui/form.tsx';
import { Button, Check, Dialog, Failed, IconButton, SelectField, TextField } from '../../ui/parts.tsx';

interface FrameProps extends Closing {
  readonly title: string;
  /** Undefined for a new entry, whose name is typed in. */
  readonly name: string | undefined;
  readonly wide?: boolean;
  readonly send: (name: string) => Promise<unknown>;
  readonly children: ComponentChildren;
}

/** The shared layout: name, fields, error, buttons. */
function Frame({ title, name: initial, wide, send, onClose, onSaved, children }: FrameProps) {
  const [name, setName] = useState(initial ?? '');
  const [error, setError] = useState<unknown>(null);
  const { busy, save } = useSave({ onSaved, onClose }, setError);
  const submit = (event: Event): void => {
    event.preventDefault();
    save(send(name.trim()), t('{n} saved.', { n: name }));
  };
  return (
    <Dialog title={title} onClose={onClose} wide={wide}>
      <form onSubmit={submit} noValidate autocomplete="off">
        <div class="dialog-body">
          <TextField label={t('Name')} value={name} onValue={setName} disabled={initial !== undefined} mono />
          {children}
          <Failed error={error} />
        </div>
        <SaveFooter disabled={busy || name.trim() === ''} onClose={onClose} />
      </form>
    </Dialog>
  );
}

function NamesField({
  label,
  value,
  onValue,
}: {
  readonly label: string;
  readonly value: string;
  readonly onValue: (value: string) => void;
}) {
  return <TextField label={label} value={value} onValue={onValue} hint={t('names, one per line')} rows={2} mono wide />;
}

/** @param user null for a new one */
export function MqttUserDialog({ user, ...closing }: Closing & { readonly user: MqttUserJson | null }) {
  const [password, setPassword] = useState('');
  const [clientId, setClientId] = useState(user?.clientid ?? '');
  const [roles, setRoles] = useState(namesOf(user?.roles).join('\n'));
  const [groups, setGroups] = useState(namesOf(user?.groups).join('\n'));
  const [enabled, setEnabled] = useState(user?.disabled !== true);
  const send = (name: string): Promise<unknown> =>
    put('users', name, user === null, {
      ...(password === '' ? {} : { password }),
      ...(clientId === (user?.clientid ?? '') ? {} : { clientid: clientId.trim() }),
      roles: usesOf(roles, 'rolename', user?.roles),
      groups: usesOf(groups, 'groupname', user?.groups),
      disabled: !enabled,
    });
  return (
    <Frame
      title={user === null ? t('Add an MQTT user') : t('MQTT user {n}', { n: user.username })}
      name={user?.username}
      send={send}
      {...closing}
    >
      <SecretField
        label={t('Password')}
        value={password}
        onValue={setPassword}
        hint={user === null ? t('empty = cannot log in with a password') : t('empty = unchanged')}
      />
      <TextField
        label={t('Client id')}
        value={clientId}
        onValue={setClientId}
        hint={t('the only one it may use; empty = any')}
        mono
      />
      <NamesField label={t('Roles')} value={roles} onValue={setRoles} />
      <NamesField label={t('Groups')} value={groups} onValue={setGroups} />
      <Check label={t('may log in')} value={enabled} onValue={setEnabled} />
    </Frame>
  );
}

export function MqttGroupDialog({ group, ...closing }: Closing & { readonly group: MqttGroupJson | null }) {
  const [roles, setRoles] = useState(namesOf(group?.roles).join('\n'));
  const [members, setMembers] = useState(namesOf(group?.clients).join('\n'));
  const send = (name: string): Promise<unknown> =>
    put('groups', name, group === null, {
      roles: usesOf(roles, 'rolename', group?.roles),
      clients: usesOf(members, 'username', group?.clients),
    });
  return (
    <Frame
      title={group === null ? t('Add a group') : t('Group {n}', { n: group.groupname })}
      name={group?.groupname}
      send={send}
      {...closing}
    >
      <NamesField label={t('Roles')} value={roles} onValue={setRoles} />
      <NamesField label={t('Members')} value={members} onValue={setMembers} />
    </Frame>
  );
}

/** The label of an ACL type. */
export function aclWords(acltype: string): string {
  switch (acltype) {
    case 'publishClientSend':
      return t('publish');
    case 'publishClientReceive':
      return t('receive');
    case 'subscribePattern':
      return t('subscribe to what the filter covers');
    case 'subscribeLiteral':
      return t('subscribe to exactly this filter');
    case 'unsubscribePattern':
      return t('unsubscribe from what the filter covers');
    case 'unsubscribeLiteral':
      return t('unsubscribe from exactly this filter');
    default:
      return acltype;
  }
}

interface AclText extends Omit<AclJson, 'priority'> {
  readonly priority: string;
}

function AclFields({
  acl,
  index,
  onAcl,
  onRemove,
}: {
  readonly acl: AclText;
  readonly index: number;
  readonly onAcl: (acl: AclText) => void;
  readonly onRemove: () => void;
}) {
  const { field, set } = bindForm(acl, onAcl);
  return (
    <fieldset class="rule">
      <legend>{t('Right {n}', { n: index + 1 })}</legend>
      <div class="rule-tools">
        <IconButton icon="trash" label={t('Remove right {n}', { n: index + 1 })} onClick={onRemove} />
      </div>
      <div class="fields">
        <SelectField
          label={t('Action')}
          {...field('acltype')}
          options={ACL_TYPES.map((one) => [one, aclWords(one)] as const)}
        />
        <TextField label={t('Topic filter')} {...field('topic')} hint={t('%c = client id, %u = user name')} mono />
        <SelectField
          label={t('Verdict')}
          value={acl.allow ? 'allow' : 'deny'}
          onValue={(verdict) => set({ allow: verdict === 'allow' })}
          options={[
            ['allow', t('allowed')],
            ['deny', t('denied')],
          ]}
        />
        <TextField label={t('Priority')} {...field('priority')} hint={t('the highest is evaluated first')} mono />
      </div>
    </fieldset>
  );
}

const EMPTY_ACL: AclText = { acltype: 'publishClientSend', topic: '', allow: true, priority: '' };

export function MqttRoleDialog({ role, ...closing }: Closing & { readonly role: MqttRoleJson | null }) {
  const [acls, setAcls] = useState<readonly AclText[]>(
    (role?.acls ?? [EMPTY_ACL]).map((acl) => ({ ...acl, priority: String(acl.priority ?? '') })),
  );
  const send = (name: string): Promise<unknown> =>
    put('roles', name, role === null, {
      acls: acls.map(({ priority, topic, ...acl }) => ({
        ...acl,
        topic: topic.trim(),
        ...(/^-?\d+$/.test(priority.trim()) ? { priority: Number(priority) } : {}),
      })),
    });
  return (
    <Frame
      title={role === null ? t('Add a role') : t('Role {n}', { n: role.rolename })}
      name={role?.rolename}
      send={send}
      wide
      {...closing}
    >
      {acls.map((acl, i) => (
        <AclFields
          key={i}
          acl={acl}
          index={i}
          onAcl={(next) => setAcls(acls.map((old, other) => (other === i ? next : old)))}
          onRemove={() => setAcls(acls.filter((_, other) => other !== i))}
        />
      ))}
      <Button icon="plus" onClick={() => setAcls([...acls, EMPTY_ACL])}>
        {t('Add a right')}
      </Button>
    </Frame>
  );
}

/** PUT also overwrites, so a new entry is looked up first: the list on the page may be filtered or cut short. */
async function put<Kind extends 'users' | 'groups' | 'roles'>(
  kind: Kind,
  name: string,
  isNew: boolean,
  body: InputOf<`PUT /mqtt/${Kind}/{name}`>['body'],
): Promise<void> {
  const path = `/mqtt/${kind as 'users'}/{name}` as const;
  const found = isNew ? await call(`GET ${path}`, { name }).catch(unlessMissing) : null;
  if (found !== null) throw new Error(t('This name is taken.'));
  await call(`PUT ${path}`, { name, body: body as object });
}

function unlessMissing(error: unknown): null {
  if (error instanceof ApiError && error.id === 'account') return null;
  throw error;
}
