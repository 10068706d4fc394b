// `tidegate init KIND [-o FILE]`: writes a commented starter configuration. Overwrites an existing file only with
// --force. The templates pass `tidegate check`. Starts nothing. Exit codes: 0 written, 1 failed.

import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { errorCode, GatewayError } from '../../../core/base/errors.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { isToml } from '../../../gateway/config/problem.ts';
import { commentedToml } from '../../../gateway/config/text/commented-toml.ts';
import type { Context, Io } from '../command.ts';
import { type ServiceUser, serviceUser, writePrivateFile } from '../service.ts';
import { usage } from '../usage.ts';
import { DRAFTS, type DraftKind, KINDS, type StarterConfig } from './drafts.ts';
import { inheritStore, predecessorOf } from './predecessor.ts';

export interface InitOptions {
  readonly kind: string;
  readonly output?: string;
  /** Default: by the output's ending, or else HOCON. */
  readonly to?: 'toml' | 'hocon';
  readonly force?: boolean;
  /** The remote broker, for the kinds that have one. */
  readonly server?: string;
  /** The user who must be able to read a new file in the service's folders. */
  readonly service?: ServiceUser | null;
}

/** Returns the exit code. Throws CLI-USAGE and CLI-FAILED. */
export function init(options: InitOptions, io: Pick<Io, 'stdout' | 'stderr'>, cwd: string): number {
  const kind = KINDS.find((one) => one === options.kind);
  if (kind === undefined) throw usage(`${options.kind}: one of ${KINDS.join(', ')} expected`);
  if (options.server !== undefined && DRAFTS[kind].server === undefined)
    throw usage('--server is for central and the other kinds with a remote broker');
  const { output, to = isToml(output ?? '') ? 'toml' : 'hocon' } = options;
  if (output !== undefined && isToml(output) !== (to === 'toml'))
    throw usage(`--to ${to} does not fit ${output}: only a file named *.toml is read as TOML`);
  const plain = draft(kind, options.server);
  const previous = output === undefined ? null : predecessorOf(output, cwd);
  const { hocon, notes } =
    previous === null ? { hocon: plain.text, notes: [] } : inheritStore(plain.text, previous, cwd);
  const inHocon = { text: hocon, next: plain.next };
  const { text, next } = to === 'toml' ? inToml(inHocon) : inHocon;
  if (output === undefined) {
    io.stdout.write(text);
    return 0;
  }
  try {
    writePrivateFile(resolve(cwd, output), text, options.service ?? null, options.force === true);
  } catch (error) {
    const what =
      errorCode(error) === 'EEXIST' ? 'the file already exists; --force replaces it' : systemErrorText(error);
    throw new GatewayError('CLI-FAILED', `${output}: ${what}`, error);
  }
  for (const note of notes) io.stderr.write(`note: ${note}\n`);
  const steps = next.map((line, i) => `  ${i + 1}. ${line.replaceAll('FILE', output)}\n`);
  io.stdout.write(`${output}: written. Next:\n${steps.join('')}`);
  return 0;
}

type DraftText = Pick<StarterConfig, 'text' | 'next'>;

const SERVER = 'tls+mqtt-tcp://broker.example.org:8883';

function draft(kind: DraftKind, server: string | undefined): DraftText {
  const { text, next, server: example = SERVER } = DRAFTS[kind];
  if (server === undefined) return { text, next };
  if (!/^[a-z0-9+-]{2,20}:\/\/[^\s"\\]{1,300}$/.test(server))
    throw usage(`--server expects a URL such as ${SERVER}, not "${server}"`);
  return { text: text.replace(example, () => server), next: next.map((step) => step.replace('server, ', '')) };
}

/** The schema lies beside the bundles, wherever those are installed. As a URL, its path may have spaces. */
function schemaUrl(): URL {
  return new URL(`${import.meta.url.endsWith('.ts') ? '../../../../dist' : '.'}/tidegate.schema.json`, import.meta.url);
}

/** TOML has no references, so the variables of a draft give way to those that set its keys directly. */
function inToml({ text, next }: DraftText): DraftText {
  const toml = commentedToml(text)
    .replace('reference.conf', 'reference.toml')
    .replace(/: CENTRAL_USER and CENTRAL_PASSWORD| Remove the # once it is set\./, '');
  const variables = toml.match(/TIDEGATE__\w+/g)?.join(' and ');
  return {
    text: `#:schema ${schemaUrl()}\n${toml}`,
    next: next.map((step) => step.replace(/(?:, sas)?; .* in the environment$/, `; ${variables} in the environment`)),
  };
}

export function registerInit(program: Command, context: Context): void {
  const kinds = KINDS.map((kind) => `  ${kind.padEnd(17)} ${DRAFTS[kind].about}`).join('\n');
  program
    .command('init')
    .description(`write a commented configuration to start from\n\nKinds:\n${kinds}`)
    .argument('<kind>', KINDS.join(', '))
    .option('-o, --output <file>', 'output file (default: standard output); .toml selects TOML')
    .addOption(new Option('--to <dialect>', 'output format').choices(['toml', 'hocon']))
    .option('--force', 'overwrite an existing file, and go on with its store')
    .addOption(
      new Option('--server <url>', 'the remote broker, for the kinds that have one').default(undefined, SERVER),
    )
    .action(async (kind: string, options: Omit<InitOptions, 'kind'>) => {
      const service = options.output === undefined ? null : await serviceUser();
      context.exit(init({ kind, ...options, service }, context.io, process.cwd()));
    });
}
