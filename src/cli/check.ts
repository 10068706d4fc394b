// `tidegate check [-c FILE] [--set key=value] [--print]`: validates a configuration. Can also print the effective one.
// Opens no port and starts nothing. Exit codes: 0 valid (even with warnings), 78 invalid.
import { accessSync, constants } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { isPemText } from '../base/pem.ts';
import type { Loaded } from '../config/config.ts';
import { loadConfig } from '../config/load.ts';
import { fileError, formatProblem, type Problem } from '../config/problem.ts';
import { ROOT } from '../config/schema/schema.ts';
import { withUnits } from '../config/schema/units.ts';
import { installationWarnings } from '../gateway/installation.ts';
import { checkPolicies } from '../gateway/policies.ts';
import { checkRules } from '../gateway/rules.ts';
import type { Context, Io } from './command.ts';
import { configOptions, type StartOptions } from './start.ts';

export interface CheckOptions extends StartOptions {
  /** Show the effective configuration as JSON, secrets masked. */
  readonly print?: boolean;
}

export interface CheckPlace {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
}

/** Returns the exit code. Throws ConfigError and GatewayError CFG-READ like loadConfig; cli.ts prints those. */
export async function check(
  options: CheckOptions,
  io: Pick<Io, 'stdout' | 'stderr'>,
  place: CheckPlace,
): Promise<number> {
  const { config: file, set, nanomqDefaults } = options;
  const loaded = loadConfig({ file, set, nanomqDefaults, ...place });
  await checkRules(loaded.config);
  await checkPolicies(loaded.config);
  const warnings = [
    ...loaded.warnings,
    ...unreadable(loaded, place.cwd),
    ...(await installationWarnings(loaded.config)),
  ];
  for (const warning of warnings) io.stderr.write(`${formatProblem(warning)} (warning)\n`);
  if (options.print) io.stdout.write(`${JSON.stringify(withUnits(ROOT, loaded.masked, true), null, 2)}\n`);
  else io.stdout.write(`${loaded.file ?? 'built-in defaults'}: ok${count(warnings.length)}\n`);
  return 0;
}

function count(warnings: number): string {
  return warnings === 0 ? '' : `, ${warnings} ${warnings === 1 ? 'warning' : 'warnings'}`;
}

/** Finds unreadable certificate, password and ACL files. Only a warning: the gateway may run elsewhere. */
function unreadable({ config, file }: Loaded, cwd: string): Problem[] {
  const problems: Problem[] = [];
  const look = (path: string | null, key: string, at: Problem['at']) => {
    if (path === null) return;
    try {
      accessSync(resolve(cwd, path), constants.R_OK);
    } catch (error) {
      problems.push({ at, key, message: `${path} cannot be read: ${fileError(error)}` });
    }
  };
  for (const { name, tls, source, passwordFile, aclFile } of config.listeners) {
    const key = `listeners.${name}`;
    look(tls?.keyfile ?? null, `${key}.keyfile`, source);
    look(tls?.certfile ?? null, `${key}.certfile`, source);
    look(tls?.cacertfile ?? null, `${key}.cacertfile`, source);
    look(passwordFile, `${key}.password_file`, source);
    look(aclFile, `${key}.acl_file`, source);
  }
  const auth = { file: file ?? 'configuration', line: 0, column: 0 };
  look(config.auth.passwordFile, 'auth.password_file', auth);
  look(config.auth.aclFile, 'auth.acl_file', auth);
  for (const [name, { publicKey }] of config.site?.operators ?? [])
    if (!isPemText(publicKey)) look(publicKey, `site.operators.${name}.public_key`, auth);
  return problems;
}

export function registerCheck(program: Command, context: Context): void {
  configOptions(program.command('check'))
    .description('validate a configuration; nothing is started')
    .option('--print', 'show the effective configuration as JSON, secrets masked')
    .action(async (options: CheckOptions) => {
      context.exit(await check(options, context.io, { env: process.env, cwd: process.cwd() }));
    });
}
