// Security page: authentication and authorization per listener, permission check, audit log.

import { useState } from 'preact/hooks';
import type { AuditEntry } from '../../../admin/access/audit.ts';
import type { ExplainedJson } from '../../../admin/api/inspect.ts';
import type { ListenerJson } from '../../../admin/api/security.ts';
import type { InputOf } from '../../../admin/client.ts';
import { call } from '../../lib/api.ts';
import { useAction, useForm } from '../../lib/form.ts';
import { date } from '../../lib/format.ts';
import { type Fetched, useData } from '../../lib/live.ts';
import type { ConfigTree } from '../../lib/types.ts';
import { answerText, t } from '../../lib/words.ts';
import { ActionForm, Badge, Button, Empty, Failed, Panel, SearchBox, SelectField, TextField } from '../../ui/parts.tsx';
import { Table, type TableColumn } from '../../ui/table.tsx';
import { WebUsers } from './web-users.tsx';

/** The identity assumed for a client that is not connected. */
function JudgedAs({ verdict }: { readonly verdict: ExplainedJson }) {
  const { username, address, listener } = verdict.as;
  return (
    <p class="note">
      {t('This client is not connected. Checked as: {user}, {listener}, {address}.', {
        user: username === null ? t('no user name') : t('user {n}', { n: username }),
        listener: listener === '' ? t('any listener') : t('listener {n}', { n: listener }),
        address: address === '' ? t('any address') : t('address {n}', { n: address }),
      })}
    </p>
  );
}

const EMPTY_QUESTION: Required<InputOf<'GET /access/explain'>> = {
  clientid: '',
  username: '',
  topic: '',
  action: 'publish',
  address: '',
  listener: '',
};

function Explain() {
  const { values, field } = useForm(EMPTY_QUESTION);
  const ask = async () => (await call('GET /access/explain', values)).data;
  const { value: verdict, error, run } = useAction(ask, values);
  return (
    <Panel title={t('Check a permission')}>
      <ActionForm onSend={run}>
        <div class="fields">
          <TextField label={t('Client id')} {...field('clientid')} mono required />
          <SelectField
            label={t('Action')}
            {...field('action')}
            options={[
              ['publish', t('publish')],
              ['subscribe', t('subscribe')],
              ['deliver', t('receive')],
            ]}
          />
          <TextField label={t('Topic')} {...field('topic')} mono required />
          <TextField label={t('User')} {...field('username')} hint={t('empty = that of the connected client')} mono />
          <TextField label={t('Listener')} {...field('listener')} mono />
          <TextField label={t('Address')} {...field('address')} mono />
        </div>
        <div class="line">
          <Button kind="primary" type="submit">
            {t('Explain')}
          </Button>
          <span aria-live="polite" class="verdict">
            {verdict !== null && (
              <>
                <Badge state={verdict.allowed ? 'allowed' : 'denied'} /> {answerText(verdict.rule)}
              </>
            )}
          </span>
        </div>
        {verdict !== null && !verdict.connected && <JudgedAs verdict={verdict} />}
        <Failed error={error} />
      </ActionForm>
    </Panel>
  );
}

function rightsOf(row: ListenerJson): string {
  const parts = [row.acl_file ?? '', row.rules ? 'auth.acl.rules' : ''].filter((part) => part !== '');
  if (row.sources.includes('dynamic_security')) parts.push('auth.dynamic_security');
  if (parts.length > 0) return parts.join(', ');
  // A token, a directory, a service or a hook may bring rights of its own.
  return row.sources.some((source) => source !== 'certificate') ? t('no ACL') : t('no ACL: all actions are allowed');
}

function usersCell({ users_count: count, sources }: ListenerJson) {
  return (
    <>
      {count ?? t('no users of its own')}
      {sources.length > 0 && <span class="muted"> + {sources.join(', ')}</span>}
    </>
  );
}

function Listeners({ rows }: { readonly rows: readonly ListenerJson[] }) {
  const columns: TableColumn<ListenerJson>[] = [
    { title: t('Listener'), cell: ({ listener }) => listener || t('all listeners without their own settings') },
    {
      title: t('Anonymous'),
      cell: ({ anonymous }) => (
        <Badge state={anonymous ? 'warn' : 'good'} text={anonymous ? t('allowed') : t('refused')} />
      ),
    },
    { title: t('Users'), cell: usersCell },
    { title: t('Permissions'), look: 'muted', cell: rightsOf },
  ];
  return (
    <Panel title={t('Listeners and authentication')}>
      <Table label={t('Listeners and authentication')} rows={rows} columns={columns} />
    </Panel>
  );
}

const DRAWN = 200;

function Users({ rows }: { readonly rows: readonly ListenerJson[] }) {
  const [search, setSearch] = useState('');
  const names = [...new Set(rows.flatMap((row) => row.users ?? []))].sort((a, b) => a.localeCompare(b));
  const found = names.filter((name) => name.toLowerCase().includes(search.toLowerCase()));
  return (
    <Panel title={t('MQTT users')} tools={<SearchBox label={t('Part of a name')} value={search} onValue={setSearch} />}>
      {names.length === 0 ? (
        <Empty>{t('No users. Create a password file with `tidegate passwd`.')}</Empty>
      ) : (
        <ul class="plain line">
          {found.slice(0, DRAWN).map((name) => (
            <li key={name} class="chip">
              {name}
            </li>
          ))}
          {found.length > DRAWN && <li class="muted">+{found.length - DRAWN}</li>}
        </ul>
      )}
    </Panel>
  );
}

type AuthConfig = NonNullable<ConfigTree['auth']>;
type AclRule = NonNullable<AuthConfig['acl']>['rules'][number];

function whoOf({ permit: _, action: __, topics: ___, ...who }: AclRule): string {
  const parts = Object.entries(who).filter(
    ([, value]) => value !== null && !(Array.isArray(value) && value.length === 0),
  );
  return parts.length === 0 ? t('everyone') : parts.map(([key, value]) => `${key} ${JSON.stringify(value)}`).join(', ');
}

function Rules({ auth }: { readonly auth: AuthConfig }) {
  const rules = auth.acl?.rules ?? [];
  if (rules.length === 0 || auth.acl?.enable === false) return null;
  const columns: TableColumn<AclRule>[] = [
    { title: '#', look: 'muted', cell: (_, index) => index },
    { title: t('Verdict'), cell: ({ permit }) => <Badge state={permit === 'allow' ? 'allowed' : 'denied'} /> },
    { title: t('Action'), cell: ({ action }) => action },
    { title: t('Topics'), cell: ({ topics }) => <code>{topics?.join(' ')}</code> },
    { title: t('Applies to'), cell: whoOf },
  ];
  return (
    <Panel title={t('Rules in the configuration')}>
      <Table label={t('Rules in the configuration')} rows={rules} columns={columns}>
        <tr>
          <td class="muted">–</td>
          <td>
            <Badge state={auth.no_match === 'deny' ? 'denied' : 'allowed'} />
          </td>
          <td colSpan={3} class="muted">
            {t('if no rule matches')}
          </td>
        </tr>
      </Table>
    </Panel>
  );
}

const DRY_RUN = /\?dry_run=true$/;

function outcomeCell({ status, path }: AuditEntry) {
  if (status >= 400) return <Badge state="bad" text={`${t('refused')} (${status})`} />;
  return DRY_RUN.test(path) ? <Badge state="off" text={t('only checked')} /> : <Badge state="good" text={t('done')} />;
}

function Audit() {
  const list = useData('GET /audit', {}, 5000);
  const title = t('Changes made in the console and through the API');
  const columns: TableColumn<AuditEntry>[] = [
    { title: t('Time'), cell: ({ time }) => date(time) },
    { title: t('User'), cell: ({ user }) => user },
    { title: t('Address'), look: 'muted', cell: ({ remote }) => remote },
    { title: t('Call'), cell: ({ method, path }) => <code>{`${method} ${path.replace(DRY_RUN, '')}`}</code> },
    { title: t('Keys sent'), look: 'mono', cell: ({ keys = '–' }) => keys },
    { title: t('Outcome'), cell: outcomeCell },
  ];
  return (
    <Panel title={title}>
      <Failed error={list.error} />
      <Table
        label={title}
        tall
        rows={list.value}
        columns={columns}
        empty={t('None yet. Without a store, this list begins anew at each start.')}
      />
    </Panel>
  );
}

export function SecurityPage() {
  const access = useData('GET /access', {}, 10_000);
  const config: Fetched<ConfigTree> = useData('GET /config', {});
  const rows = access.value ?? [];
  return (
    <>
      <Failed error={access.error} />
      <Explain />
      <WebUsers />
      <Listeners rows={rows} />
      <Users rows={rows} />
      {config.value?.auth !== undefined && <Rules auth={config.value.auth} />}
      <Audit />
    </>
  );
}
