// Wires run-time users, groups and roles into the gateway. Accepts commands over MQTT ($CONTROL/dynamic-security/v1)
// and REST, and enforces revocations immediately. The logic is in auth/accounts/. Source: the interface of
// mosquitto's dynamic security plugin.

import type { AccountsControl, AccountsOutcome, ClusterControl, JsonObject } from '../admin/admin.ts';
import type { Accounts, AccountsChange, Changer, CommandsOutcome } from '../auth/accounts/accounts.ts';
import { MOST_COMMANDS, MOST_REQUEST_BYTES } from '../auth/accounts/accounts.ts';
import { members } from '../auth/accounts/commands.ts';
import { shownAccount, shownGroup, shownRole } from '../auth/accounts/shown.ts';
import { CONTROL_RESPONSE, CONTROL_TOPIC } from '../auth/authorizer.ts';
import type { AccessControl } from '../auth/chain.ts';
import { errorText } from '../base/errors.ts';
import { parseJson } from '../base/json.ts';
import { type Log, limitLog } from '../base/log.ts';
import type { Engine, LocalClient } from '../broker/broker.ts';
import { DEFAULTS, objectOf } from '../formats/accounts.ts';
import { BookError } from '../formats/accounts-file.ts';
import type { Publication } from '../mqtt/message.ts';
import { QUOTA_EXCEEDED, UNSPECIFIED_ERROR } from '../mqtt/reason.ts';
import { type Common, type Part, type Prepared, started } from './lifecycle.ts';

type Noted = (change: AccountsChange) => void;

export class AccountsPart implements Part {
  readonly name = 'accounts';
  readonly reads = ['auth', 'listeners'] as const;
  private readonly make: () => AccountsService;
  private made: AccountsService | null = null;

  constructor({ log, clock, cluster }: Common, access: () => AccessControl, broker: () => Engine) {
    this.make = () => new AccountsService(access(), broker(), log, () => clock.mono(), cluster);
  }

  get service(): AccountsService {
    return started(this.made);
  }

  prepare(): Prepared {
    this.made ??= this.make();
    return { commit: () => this.service.renew() };
  }

  stop(): void {
    this.made?.stop();
    this.made = null;
  }
}

export class AccountsService {
  private readonly access: AccessControl;
  private readonly broker: Engine;
  private readonly warn: Log;
  private readonly cluster: ClusterControl | undefined;
  private client: LocalClient | null = null;
  private readonly noted = new Set<Noted>();

  constructor(access: AccessControl, broker: Engine, log: Log, monoMs: () => number, cluster?: ClusterControl) {
    this.cluster = cluster;
    this.access = access;
    this.broker = broker;
    this.warn = limitLog(log, monoMs, 1000);
  }

  /** Applies the current configuration; called at start and after each reload. */
  renew(): void {
    this.followDirectory();
    const { accounts } = this.access;
    if (accounts === null) return;
    accounts.onChange = (change) => this.changed(change);
    if (this.client !== null || this.broker.answer === undefined) return;
    const client = this.broker.attach({
      clientId: '$dynamic-security',
      username: null,
      kind: 'api',
      bridge: null,
      trusted: false,
    });
    const receiver = { control: true, receive: (publication: Publication) => this.receive(publication) };
    client.subscribe({ topicFilter: CONTROL_TOPIC, qos: 2, receiver, retainHandling: 2 });
    this.client = client;
  }

  stop(): void {
    this.client?.close();
    this.client = null;
  }

  /** For the REST API; null if accounts are not configured. */
  control(): AccountsControl | null {
    const { accounts } = this.access;
    if (accounts === null) return null;
    const { book } = accounts;
    return {
      path: accounts.path,
      user: (name) => {
        const account = accounts.get(name);
        if (account === undefined) return undefined;
        return { ...(shownAccount(name, account) as JsonObject), has_password: account.hash !== null };
      },
      users: () => book.accounts.keys(),
      group: (name) => {
        const group = book.groups.get(name);
        return group === undefined ? undefined : (shownGroup(name, group, members(book, name)) as JsonObject);
      },
      groups: () => book.groups.keys(),
      role: (name) => {
        const role = book.roles.get(name);
        return role === undefined ? undefined : (shownRole(name, role) as JsonObject);
      },
      roles: () => book.roles.keys(),
      defaults: () => ({
        ...Object.fromEntries(DEFAULTS.map((kind) => [kind, book.defaults[kind]])),
        anonymous_group: book.anonymousGroup,
      }),
      run: async (commands, by, whole) => told(await accounts.run(commands, { ...by, via: 'http' }, whole)),
      text: () => accounts.text(),
      replace: async (text, by) => {
        try {
          return told(await accounts.replace(text, { ...by, via: 'http' }));
        } catch (error) {
          if (error instanceof BookError) return { ok: false, why: 'invalid', message: error.message };
          throw error;
        }
      },
    };
  }

  /** Calls `note` for each change made over MQTT, until the returned function is called. */
  follow(note: Noted): () => void {
    this.noted.add(note);
    return () => this.noted.delete(note);
  }

  // ---- inside

  /** Enforces revocations in the LDAP directory like account changes. */
  private followDirectory(): void {
    const { directory } = this.access;
    const { broker } = this;
    directory?.follow({
      identities: () => [...broker.clients()].flatMap(({ clientId }) => broker.identity(clientId) ?? []),
      changed: () => {
        const enforced = this.enforce((_, username, via) => via === 'ldap' && directory.bars(username));
        enforced.catch((error: unknown) => this.internal(error));
      },
    });
  }

  private async changed(change: AccountsChange): Promise<void> {
    const enforced = this.enforce((listener, username) => this.access.ends(listener, username, change.ended));
    for (const note of this.noted) note(change);
    await enforced;
  }

  /** Applies revocations to connections, subscriptions and cached permissions. */
  private async enforce(revoked: Parameters<Engine['dropRevoked']>[0]): Promise<void> {
    const { access, broker } = this;
    access.accountsChanged();
    broker.accessChanged();
    broker.dropRevoked(revoked);
    await broker.endSubscriptions((identity, filter) => access.deniesSubscription(identity, filter));
  }

  private receive(publication: Publication): void {
    const { accounts } = this.access;
    const { origin } = publication;
    if (origin.kind !== 'client' || accounts === null) return;
    const bytes = publication.payloadEnd - publication.payloadStart;
    const by: Changer = { user: origin.username ?? '', remote: origin.arrival?.remoteAddress ?? '', via: 'mqtt' };
    // Ignore wills, and client ids that now belong to another user.
    if (this.broker.client(origin.clientId)?.username !== origin.username) return;
    if (bytes > MOST_REQUEST_BYTES) {
      this.reply(origin.clientId, failed(`Payload larger than ${MOST_REQUEST_BYTES} bytes`));
      return;
    }
    const commands = commandsOf(Buffer.from(publication.payload()).toString());
    if (!Array.isArray(commands)) {
      this.reply(origin.clientId, commands);
      return;
    }
    this.run(accounts, commands, by, origin.clientId, publication);
  }

  /** The publisher's acknowledgement waits until the change is on the disk. */
  private run(
    accounts: Accounts,
    commands: readonly unknown[],
    by: Changer,
    clientId: string,
    publication: Publication,
  ): void {
    const hold = publication.qos > 0 ? publication.hold() : null;
    hold?.add();
    void this.runEverywhere(accounts, commands, by).then(
      (outcome) => {
        if (!outcome.ok) this.warn('warn', 'AUTH-NOT-KEPT', { error: outcome.message });
        this.reply(clientId, outcome.ok ? { responses: outcome.responses } : failed(outcome.message));
        hold?.done(outcome.ok ? 0 : QUOTA_EXCEEDED);
      },
      (error: unknown) => {
        this.internal(error);
        this.reply(clientId, failed('Internal error'));
        hold?.done(UNSPECIFIED_ERROR);
      },
    );
  }

  /** With a standby, a change counts as kept once the database has it. */
  private async runEverywhere(accounts: Accounts, commands: readonly unknown[], by: Changer): Promise<CommandsOutcome> {
    const outcome = await accounts.run(commands, by);
    if (!outcome.ok || this.cluster === undefined || (await this.cluster.settle())) return outcome;
    return { ok: false, why: 'unwritable', message: 'the database has not confirmed the change' };
  }

  private internal(error: unknown): void {
    this.warn('error', 'GW-INTERNAL', { error: errorText(error) });
  }

  private reply(clientId: string, value: object): void {
    this.broker.answer?.(clientId, CONTROL_RESPONSE, Buffer.from(JSON.stringify(value)));
  }
}

function failed(error: string): object {
  return { responses: [{ command: 'Unknown command', error }] };
}

/** Returns a request's commands, or an error response. */
function commandsOf(text: string): unknown[] | object {
  const root = parseJson(text, false);
  if (root === undefined) return failed('Payload not valid JSON');
  const commands = objectOf(root)?.commands;
  if (!Array.isArray(commands)) return failed('Invalid/missing commands');
  return commands.length > MOST_COMMANDS ? failed(`More than ${MOST_COMMANDS} commands`) : commands;
}

function told(outcome: CommandsOutcome): AccountsOutcome {
  if (!outcome.ok) return outcome;
  return { ok: true, responses: outcome.responses as readonly JsonObject[] };
}
