// `make docs`: writes the files generated from tables in the code (configuration schema, errors, log messages, metrics,
// commands, REST routes).
// `--check` writes nothing and exits 1 if a file is out of date; `make check` calls that.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ERRORS } from '../src/core/base/errors.ts';
import { FOREIGN } from '../src/gateway/config/schema/foreign.ts';
import { allLogIds } from '../src/gateway/log-ids.ts';
import { cliMarkdown } from './docs/cli-reference.ts';
import { metricsMarkdown } from './docs/metrics.ts';
import { fromMosquitto, fromNanomq } from './docs/moving.ts';
import { referenceHocon, referenceMarkdown, referenceToml } from './docs/reference.ts';
import { restMarkdown } from './docs/rest-reference.ts';
import { sysMarkdown } from './docs/sys.ts';

const ROOT = join(dirname(fileURLToPath(import.meta.url)), '..');

function referenceErrors(): string {
  const errors = Object.entries(ERRORS).map(([code, row]) => `| \`${code}\` | ${row.exit} | ${row.text} |`);
  const messages = Object.entries(allLogIds().texts)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([id, text]) => `| \`${id}\` | ${text} |`);
  return [
    '# Errors and log messages',
    'Generated from the tables in the code by `make docs`.',
    '## Errors',
    'Exit codes: 1 failure while running, 64 invalid command line, 78 invalid configuration.',
    ['| code | exit | |', '|---|---|---|', ...errors].join('\n'),
    '## Log messages',
    'The field `msgid` of a log line; ids are never reused.',
    ['| id | |', '|---|---|', ...messages].join('\n'),
  ]
    .join('\n\n')
    .concat('\n');
}

const FILES = new Map<string, () => string | Promise<string>>([
  ['etc/tidegate.reference.conf', referenceHocon],
  ['etc/tidegate.reference.toml', referenceToml],
  ['docs/reference/config.md', () => referenceMarkdown(FOREIGN)],
  ['docs/reference/errors.md', referenceErrors],
  ['docs/reference/cli.md', cliMarkdown],
  ['docs/reference/rest.md', restMarkdown],
  ['docs/reference/metrics.md', metricsMarkdown],
  ['docs/reference/sys.md', sysMarkdown],
  ['docs/reference/from-mosquitto.md', fromMosquitto],
  ['docs/reference/from-nanomq.md', fromNanomq],
]);

function present(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}

const check = process.argv.includes('--check');
let stale = 0;
for (const [file, make] of FILES) {
  const path = join(ROOT, file);
  const text = await make();
  if (present(path) === text) continue;
  stale++;
  if (check) console.error(`${file} is not up to date: run make docs`);
  else writeFileSync(path, text);
}
process.exitCode = check && stale > 0 ? 1 : 0;
