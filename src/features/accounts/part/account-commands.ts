// Takes commands for run-time users, groups and roles over MQTT ($CONTROL/dynamic-security/v1) and REST. Loaded only
// if accounts are configured. Source: the interface of mosquitto's dynamic security plugin.

import { CONTROL_RESPONSE } from '../../../core/auth/authorizer.ts';
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { parseJson } from '../../../core/base/text/json.ts';
import type { Engine } from '../../../core/broker/broker.ts';
import { DEFAULTS, objectOf } from '../../../core/credentials/accounts.ts';
import { BookError } from '../../../core/credentials/accounts-file.ts';
import type { Publication } from '../../../core/mqtt/message.ts';
import { QUOTA_EXCEEDED, UNSPECIFIED_ERROR } from '../../../core/mqtt/reason.ts';
import type { AccountsControl, AccountsOutcome, ClusterControl, JsonObject } from '../../../tools/admin/admin.ts';
import type { Accounts, AccountsForecast, Changer, CommandsOutcome } from '../accounts.ts';
import { MOST_COMMANDS, MOST_REQUEST_BYTES } from '../accounts.ts';
import { members } from '../commands.ts';
import { shownAccount, shownGroup, shownRole } from '../shown.ts';

export class AccountCommands {
  private readonly broker: Engine;
  private readonly warn: Log;
  private readonly cluster: ClusterControl | undefined;

  constructor(broker: Engine, warn: Log, cluster?: ClusterControl) {
    this.broker = broker;
    this.warn = warn;
    this.cluster = cluster;
  }

  /** For the REST API. @param review makes the report of a dry run */
  control(accounts: Accounts, review: (forecast: AccountsForecast) => Promise<JsonObject>): AccountsControl {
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
      run: async (commands, by, whole, caution) => {
        const outcome = await accounts.run(commands, { ...by, via: 'http' }, { ...caution, whole });
        if (!outcome.ok) return outcome;
        const report = caution?.dryRun
          ? { ...(outcome.forecast && (await review(outcome.forecast))), dryRun: true }
          : undefined;
        return { ...told(outcome), report };
      },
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

  /** A request on the control topic. */
  receive(accounts: Accounts | null, publication: Publication): void {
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
        this.warn('error', 'GW-INTERNAL', { error: errorText(error) });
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
