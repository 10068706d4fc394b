// The options of `nanomq start`, so that a command line or unit file needs only the program's name changed. They are
// turned into --config and --set before the command runs. Added by start.ts to start, check and doctor. Source:
// NanoMQ's command line guide.
import path from 'node:path';
import { type Command, Option } from 'commander';
import { LISTENER_URLS, listenerOf } from '../../gateway/config/nanomq/environment.ts';
import { collect, usage } from './usage.ts';

/** Options that set one key; a switch sets it to true. */
const KEYS: readonly (readonly [flags: string, key: string])[] = [
  ['--http', 'http_server.enable'],
  ['-p, --port <port>', 'http_server.port'],
  ['-S, --msq_len <count>', 'mqtt.max_mqueue_len'],
  ['--cacert <file>', 'listeners.ssl.cacertfile'],
  ['-E, --cert <file>', 'listeners.ssl.certfile'],
  ['--key <file>', 'listeners.ssl.keyfile'],
  ['--keypass <password>', 'listeners.ssl.key_password'],
  ['--verify', 'listeners.ssl.verify_peer'],
  ['--fail', 'listeners.ssl.fail_if_no_peer_cert'],
  ['--log_level <level>', 'log.level'],
];

/** Thread pools and timers that this gateway does not have. */
const NEEDLESS = [
  '-t, --tq_thread <count>',
  '-T, --max_tq_thread <count>',
  '-n, --parallel <count>',
  '-s, --property_size <count>',
  '-D, --qos_duration <seconds>',
];

interface Given {
  readonly config?: string;
  readonly conf?: string;
  readonly old_conf?: string;
  readonly log_file?: string;
  readonly url?: readonly string[];
  readonly set: readonly string[];
}

export function nanomqOptions(command: Command): Command {
  command.option('--conf <file>', "NanoMQ's name for --config");
  command.option(
    '--url <url>',
    'a listener as NanoMQ writes it, e.g. nmq-tcp://127.0.0.1:1883; may be repeated',
    collect,
  );
  for (const flags of [...KEYS.map(([one]) => one), ...NEEDLESS, '--old_conf <file>', '--log_file <file>'])
    command.addOption(new Option(flags).hideHelp());
  return command.hook('preAction', () => {
    const given = command.opts<Given>();
    const files = new Set([given.config, given.conf, given.old_conf].filter((file) => file !== undefined));
    if (files.size > 1) throw usage('--config, --conf and --old_conf name different files');
    command.setOptionValue('config', [...files][0]);
    const keys = KEYS.flatMap(([flags, key]) => {
      const value: unknown = command.getOptionValue(new Option(flags).attributeName());
      return value === undefined ? [] : [`${key}=${value}`];
    });
    command.setOptionValue('set', [...listeners(given.url ?? []), ...keys, ...logFile(given.log_file), ...given.set]);
  });
}

/** The first URL of a kind replaces the file's listener of that kind; more TCP and WebSocket URLs add listeners. */
function listeners(urls: readonly string[]): string[] {
  const kinds = new Set<string>();
  return urls.flatMap((url, index) => {
    const listener = listenerOf(url);
    if (listener === null) throw usage(`--url takes ${LISTENER_URLS}`);
    const { kind, bind } = listener;
    const block = kinds.has(kind) ? `listeners.${kind}.url${index + 1}` : `listeners.${kind}`;
    kinds.add(kind);
    return [`${block}.bind=${bind}`, `${block}.enable=true`];
  });
}

function logFile(file: string | undefined): string[] {
  return file === undefined ? [] : ['log.to=file', `log.dir=${path.dirname(file)}`, `log.file=${path.basename(file)}`];
}
