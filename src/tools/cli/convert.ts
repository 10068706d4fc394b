// `tidegate convert FILE [--to toml|hocon] [-o FILE] [--accept-weaker]`: converts a config. Translates between the
// dialects and imports mosquitto.conf and nanomq.conf. The result goes to standard output or the file; lines not
// carried over go to standard error. It is parsed again first, to verify that the effective configuration is unchanged.
// Exit codes: 0 written, 3 refused because security would be weaker (nothing is written), 78 invalid.
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { RuleChecker } from '../../features/rules/engine.ts';
import { problemsOf } from '../../features/rules/part/part.ts';
import {
  type ConvertedTree,
  effective,
  parseText,
  readForConvert,
  type SourceForm,
} from '../../gateway/config/converting.ts';
import { formatProblem, isToml } from '../../gateway/config/problem.ts';
import { writeHocon, writeToml } from '../../gateway/config/text/write.ts';
import type { CheckPlace } from './check.ts';
import type { Context, Io } from './command.ts';
import { type ServiceUser, serviceUser, writePrivateFile } from './service.ts';

export type Dialect = 'toml' | 'hocon';

export interface ConvertOptions {
  /** The user who must be able to read new files in the service's folders. */
  readonly service?: ServiceUser | null;
  readonly file: string;
  /** Default: by the output's extension; otherwise TOML for HOCON input and HOCON for anything else. */
  readonly to?: Dialect;
  /** Where to write instead of standard output. */
  readonly output?: string;
  /** Omit settings that cannot be converted, even if that weakens security. */
  readonly acceptWeaker?: boolean;
  /** Use NanoMQ's defaults for keys that a NanoMQ file omits. */
  readonly nanomqDefaults?: boolean;
}

/** Nothing was written, because security would be weaker. */
const REFUSED = 3;

const CALLED: Readonly<Record<SourceForm, string>> = {
  hocon: 'a HOCON file',
  toml: 'a TOML file',
  mosquitto: 'a mosquitto.conf',
  keyvalue: 'a nanomq.conf in its old key=value form',
};

/** Returns the exit code. Throws ConfigError for an invalid file, CFG-READ for an unreadable one. */
export function convert(options: ConvertOptions, io: Pick<Io, 'stdout' | 'stderr'>, place: CheckPlace): number {
  const read = readForConvert({
    ...place,
    file: options.file,
    output: options.output ?? null,
    nanomqDefaults: options.nanomqDefaults === true,
    ruleProblems: (rules) => problemsOf(new RuleChecker(), rules),
  });
  for (const problem of read.dropped) io.stderr.write(`${formatProblem(problem)}\n`);
  for (const problem of [...read.refused, ...read.impossible])
    io.stderr.write(`${formatProblem(problem)} (security would be weaker)\n`);
  const asked = options.acceptWeaker === true && read.impossible.length === 0;
  if (read.impossible.length > 0 || (read.refused.length > 0 && !asked)) {
    const way = read.impossible.length > 0 ? '' : '; --accept-weaker leaves these lines out';
    io.stderr.write(`${options.file}: refused, nothing was written${way}\n`);
    return REFUSED;
  }
  const to = dialectOf(options, read.form);
  const text = `${headOf(read)}${to === 'toml' ? writeToml(read.tree) : writeHocon(read.tree)}`;
  prove(text, to, read);
  give(text, read.files, options, io, place);
  if (options.output !== undefined && isToml(options.output) !== (to === 'toml'))
    io.stderr.write(
      `${options.output}: rename it to *.${to === 'toml' ? to : 'conf'}, since its ending decides how it is read\n`,
    );
  return 0;
}

function dialectOf({ to, output }: ConvertOptions, form: SourceForm): Dialect {
  if (to !== undefined) return to;
  if (output !== undefined && isToml(output)) return 'toml';
  if (output !== undefined && /\.(?:conf|hocon|json)$/i.test(output)) return 'hocon';
  return form === 'hocon' ? 'toml' : 'hocon';
}

/** Header comment listing the differences from the original, including deliberate ones. */
function headOf({ form, dropped, refused, choices }: ConvertedTree): string {
  if (form === 'hocon' || form === 'toml') return '';
  const told = [...dropped, ...refused].map(formatProblem);
  const lines = [`Converted from ${CALLED[form]} by tidegate convert.`];
  if (told.length > 0) lines.push('', 'Differences from the original:', ...told.map((line) => `- ${line}`));
  if (choices.length > 0) lines.push('', 'Deliberate differences:', ...choices.map((line) => `- ${line}`));
  return `${lines.map((line) => `# ${line}`.trimEnd()).join('\n')}\n\n`;
}

function give(
  text: string,
  files: ReadonlyMap<string, string>,
  options: ConvertOptions,
  io: Pick<Io, 'stdout'>,
  place: CheckPlace,
): void {
  if (options.output === undefined) {
    io.stdout.write(text);
    return;
  }
  try {
    for (const [path, content] of [...files, [resolve(place.cwd, options.output), text]])
      writePrivateFile(path, content, options.service ?? null, true);
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${options.output}: ${systemErrorText(error)}`, error);
  }
}

function prove(text: string, to: Dialect, read: ConvertedTree): void {
  if (effective(parseText(text, to)) === effective(read.tree)) return;
  throw new GatewayError('CLI-FAILED', `${to} cannot express this configuration`);
}

export function registerConvert(program: Command, context: Context): void {
  program
    .command('convert')
    .description('convert between HOCON and TOML, import mosquitto.conf and nanomq.conf')
    .argument('<file>', 'the file to read')
    .addOption(new Option('--to <dialect>', 'output format').choices(['toml', 'hocon']))
    .option('-o, --output <file>', 'output file (default: standard output); .toml or .conf selects the format')
    .option('--accept-weaker', 'omit settings that cannot be converted, even if that weakens security')
    .option('--nanomq-defaults', "use NanoMQ's defaults for keys that a nanomq.conf omits: listen on every address")
    .addHelpText('after', '\nExit codes: 0 written, 3 refused because security would be weaker, 78 not valid.')
    .action(async (file: string, options: Omit<ConvertOptions, 'file'>) => {
      const service = options.output === undefined ? null : await serviceUser();
      context.exit(convert({ file, ...options, service }, context.io, { env: process.env, cwd: process.cwd() }));
    });
}
