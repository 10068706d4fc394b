// Dialogs for adding or editing an MQTT user, group or role. Errors from the gateway are shown below the fields.

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { ApiProblem } from '../../../tools/admin/admin.ts';
import type { InputOf } from '../../../tools/admin/client.ts';
import { problemsAt, problemsBeside } from '../../../tools/console/lib/block.ts';
import { type ChangeReport, change } from '../../../tools/console/lib/change.ts';
import { type Binding, bindForm, useForm } from '../../../tools/console/lib/form.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { type Closing, FormDialog, SecretField } from '../../../tools/console/ui/form.tsx';
import { Alert, Button, Check, IconButton, SelectField, TextField } from '../../../tools/console/ui/parts.tsx';
import type { AclJson, MqttGroupJson, MqttRoleJson, MqttUserJson } from '../routes.ts';
import { namesOf, usesOf } from './assignments.ts';

interface FrameProps extends Closing {
  readonly title: string;
  /** Undefined for a new entry, whose name is typed in. */
  readonly name: string | undefined;
  readonly wide?: boolean;
  readonly onProblems?: (problems: readonly ApiProblem[]) => void;
  readonly send: (name: string) => Promise<ChangeReport>;
  readonly children: ComponentChildren;
}

/** A dialog whose first field is the name. */
function Frame({ name: initial, send, children, ...dialog }: FrameProps) {
  const [name, setName] = useState(initial ?? '');
  const save = (): Promise<ChangeReport> => send(initial ?? name.trim());
  return (
    <FormDialog {...dialog} save={save} done={t('{n} saved.', { n: name })} incomplete={name.trim() === ''}>
      <TextField label={t('Name')} value={name} onValue={setName} disabled={initial !== undefined} mono />
      {children}
    </FormDialog>
  );
}

function NamesField(props: Binding<string> & { readonly label: string }) {
  return <TextField {...props} hint={t('names, one per line')} rows={2} mono wide />;
}

/** @param user null for a new one */
export function MqttUserDialog({ user, ...closing }: Closing & { readonly user: MqttUserJson | null }) {
  const { values, field } = useForm({
    password: '',
    clientId: user?.clientid ?? '',
    roles: namesOf(user?.roles).join('\n'),
    groups: namesOf(user?.groups).join('\n'),
    enabled: user?.disabled !== true,
  });
  const { password, clientId, roles, groups, enabled } = values;
  const send = (name: string): Promise<ChangeReport> =>
    put('users', name, user, {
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
        {...field('password')}
        hint={user === null ? t('empty = cannot log in with a password') : t('empty = unchanged')}
      />
      <TextField label={t('Client id')} {...field('clientId')} hint={t('the only one it may use; empty = any')} mono />
      <NamesField label={t('Roles')} {...field('roles')} />
      <NamesField label={t('Groups')} {...field('groups')} />
      <Check label={t('may log in')} {...field('enabled')} />
    </Frame>
  );
}

export function MqttGroupDialog({ group, ...closing }: Closing & { readonly group: MqttGroupJson | null }) {
  const { values, field } = useForm({
    roles: namesOf(group?.roles).join('\n'),
    members: namesOf(group?.clients).join('\n'),
  });
  const send = (name: string): Promise<ChangeReport> =>
    put('groups', name, group, {
      roles: usesOf(values.roles, 'rolename', group?.roles),
      clients: usesOf(values.members, 'username', group?.clients),
    });
  return (
    <Frame
      title={group === null ? t('Add a group') : t('Group {n}', { n: group.groupname })}
      name={group?.groupname}
      send={send}
      {...closing}
    >
      <NamesField label={t('Roles')} {...field('roles')} />
      <NamesField label={t('Members')} {...field('members')} />
    </Frame>
  );
}

/** The labels of the ACL types. */
export function aclWords(): Record<AclJson['acltype'], string> {
  return {
    publishClientSend: t('publish'),
    publishClientReceive: t('receive'),
    subscribePattern: t('subscribe to what the filter covers'),
    subscribeLiteral: t('subscribe to exactly this filter'),
    unsubscribePattern: t('unsubscribe from what the filter covers'),
    unsubscribeLiteral: t('unsubscribe from exactly this filter'),
  };
}

interface AclText extends Omit<AclJson, 'priority'> {
  readonly priority: string;
}

function AclFields({
  acl,
  index,
  problems,
  onAcl,
  onRemove,
}: {
  readonly acl: AclText;
  readonly index: number;
  readonly problems: readonly ApiProblem[];
  readonly onAcl: (acl: AclText) => void;
  readonly onRemove: () => void;
}) {
  const { field, set } = bindForm(
    acl,
    onAcl,
    new Map(problems.map(({ pointer, message }) => [pointer.slice(1), message])),
  );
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
          options={Object.entries(aclWords()) as [AclJson['acltype'], string][]}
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
  const [problems, setProblems] = useState<readonly ApiProblem[]>([]);
  const send = (name: string): Promise<ChangeReport> =>
    put('roles', name, role, {
      acls: acls.map(({ priority, topic, ...acl }) => ({
        ...acl,
        topic: topic.trim(),
        // The gateway refuses null, as which JSON has NaN.
        ...(priority.trim() === '' ? {} : { priority: Number(priority) }),
      })),
    });
  return (
    <Frame
      title={role === null ? t('Add a role') : t('Role {n}', { n: role.rolename })}
      name={role?.rolename}
      send={send}
      onProblems={setProblems}
      wide
      {...closing}
    >
      {acls.map((acl, i) => (
        <AclFields
          key={i}
          acl={acl}
          index={i}
          problems={problemsAt(problems, `acls.${i}`)}
          onAcl={(next) => setAcls(acls.map((old, other) => (other === i ? next : old)))}
          onRemove={() => setAcls(acls.filter((_, other) => other !== i))}
        />
      ))}
      <Button icon="plus" onClick={() => setAcls([...acls, EMPTY_ACL])}>
        {t('Add a right')}
      </Button>
      <Alert>{problemsBeside(problems, ['acls']).at(0)?.message}</Alert>
    </Frame>
  );
}

/** @param seen the entry as the page has it; null for a new one */
export function put<Kind extends 'users' | 'groups' | 'roles'>(
  kind: Kind,
  name: string,
  seen: { readonly etag?: string } | null,
  body: InputOf<`PUT /mqtt/${Kind}/{name}`>['body'],
): Promise<ChangeReport> {
  return change(`PUT /mqtt/${kind as 'users'}/{name}`, { name, if_match: seen?.etag ?? 'new', body: body as object });
}
