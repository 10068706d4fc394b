// `tidegate ctl bridge`: adds, changes, shows, toggles and removes bridges at run time. The gateway validates bridge
// documents and reports each error with its location.
import type { Command } from 'commander';
import { type ConnectOptions, connectBridge } from '../../../features/connection-test/cli.ts';
import type { NngDirection } from '../../admin/admin.ts';
import type { InputOf } from '../../admin/client.ts';
import type { Context } from '../command.ts';
import { refusalOf } from './client.ts';
import { facts } from './table.ts';
import {
  type Adder,
  cautionOptions,
  changeQuery,
  documentOf,
  KEEP_OPTION,
  type KeepOptions,
  say,
  sayChanged,
  type Work,
} from './work.ts';

interface BridgeOptions extends KeepOptions {
  readonly type?: NngDirection | typeof REMOTE;
}

/** The `--type` of an MQTT bridge; all other types are NNG. */
const REMOTE = 'mqtt';

/** Makes a call for the NNG bridge of this name, falling back to the MQTT bridge. */
async function onBridge<Reply>(
  name: string,
  options: BridgeOptions,
  call: (kind: 'nng' | 'mqtt', input: InputOf<'DELETE /nng/bridges/{name}'>) => Promise<Reply>,
): Promise<Reply> {
  const input = { name, ...changeQuery(options) };
  try {
    if (options.type !== REMOTE) return await call('nng', { ...input, type: options.type });
  } catch (error) {
    if (refusalOf(error).status !== 404 || options.type !== undefined) throw error;
  }
  return call('mqtt', input);
}

async function turn(work: Work, name: string, verb: 'enable' | 'disable', options: BridgeOptions): Promise<void> {
  const reply = await onBridge(name, options, (kind, input) =>
    work.call(`POST /${kind}/bridges/{name}/${verb}`, input),
  );
  sayChanged(work, { name, enable: verb === 'enable' }, `${verb}d`, reply);
  if (verb === 'disable' && !work.json)
    say(work, null, 'A disabled bridge queues no new messages, so it will not send what is published meanwhile.\n');
}

/** Creates a bridge from a document; its `type`, or --type, selects the kind. */
async function addBridge(work: Work, options: BridgeOptions, file: string): Promise<void> {
  const document = { ...(await documentOf(file, work.io)) };
  const { type = options.type, ...block } = document;
  const remote = type === REMOTE || (type === undefined && document.server !== undefined);
  const body = remote ? block : { type, ...block };
  sayChanged(
    work,
    {},
    'created',
    await work.call(`POST /${remote ? 'mqtt' : 'nng'}/bridges`, { ...changeQuery(options), body }),
  );
}

/** Adds the subcommands of `bridge`. */
export function addBridgeCommands(ctl: Command, add: Adder, context: Context): void {
  const bridge = ctl.command('bridge').description('change bridges at run time');
  const which = (command: Command): Command =>
    command.option('--type <type>', 'pub, sub, push, pull, pair or mqtt, if the name is ambiguous');
  const change = (command: Command): Command => cautionOptions(which(command)).option(...KEEP_OPTION);
  change(
    add<BridgeOptions>(
      bridge,
      'add <file>',
      'create a bridge from a JSON document; - reads standard input',
      (work, options, [file]) => addBridge(work, options, file),
    ),
  );
  change(
    add<BridgeOptions>(
      bridge,
      'change <name> <file>',
      'replace the configuration of a bridge; same format as `bridge show`',
      async (work, options, [name, file]) => {
        const body = await documentOf(file, work.io);
        const reply = await onBridge(name, options, (kind, input) =>
          work.call(`PUT /${kind}/bridges/{name}`, { ...input, body }),
        );
        sayChanged(work, { name, changed: true }, 'changed', reply);
      },
    ),
  );
  which(
    add<BridgeOptions>(bridge, 'show <name>', 'one bridge in full, as JSON', async (work, options, [name]) => {
      const { data } = await onBridge(name, options, (kind, { type }) =>
        work.call(`GET /${kind}/bridges/{name}`, { name, type }),
      );
      say(work, data, `${JSON.stringify(data, null, 2)}\n`);
    }),
  );
  add(
    bridge,
    'test <file>',
    'what a rule would do with a message or a frame; nothing is sent',
    async (work, _, [file]) => {
      const body = await documentOf<InputOf<'POST /nng/test'>['body']>(file, work.io);
      const { data } = await work.call('POST /nng/test', { body });
      say(work, data, facts(Object.entries(data)));
    },
  );
  add<ConnectOptions>(
    bridge,
    'connect [name]',
    'test the connection: name, TLS, handshake; exit 1 when it fails',
    (work, options, [name]) => connectBridge(work, options, name, context),
  )
    .option('--file <file>', 'test this JSON document instead of the bridge; - reads standard input')
    .option('--type <type>', 'pub, sub, push, pull, pair, req, rep or mqtt')
    .option('--publish <topic>', 'also publish an empty message to this topic at the remote broker');
  change(
    add<BridgeOptions>(bridge, 'remove <name>', 'stop and remove a bridge', async (work, options, [name]) => {
      const reply = await onBridge(name, options, (kind, input) => work.call(`DELETE /${kind}/bridges/{name}`, input));
      sayChanged(work, { name, removed: true }, 'removed', reply);
    }),
  );
  change(
    add<BridgeOptions>(bridge, 'enable <name>', 'start a bridge', (work, o, [name]) => turn(work, name, 'enable', o)),
  );
  change(
    add<BridgeOptions>(bridge, 'disable <name>', 'stop a bridge; it queues no new messages', (work, o, [name]) =>
      turn(work, name, 'disable', o),
    ),
  );
}
