// Warns of a SQLite store that still has contents although the gateway now uses PostgreSQL. Nothing is moved without
// the operator: the file may have been imported already, and a second import would repeat its messages.
import { errorText } from '../../../core/base/errors.ts';
import type { Log } from '../../../core/base/log/log.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { shellWord } from '../../../core/base/text/shell.ts';
import { inspectStore } from '../../../core/store/sqlite/inspect.ts';
import { CURSORS } from '../../../core/store/sqlite/queue-tables.ts';
import type { PersistenceConfig } from '../../../gateway/config/config.ts';

const COUNTS = `WITH cursor (id, slot, name, top, count, bytes, sent, queued_at) AS (${CURSORS})
  SELECT (SELECT total(count) FROM cursor), (SELECT count(*) FROM retained), (SELECT count(*) FROM session)`;
/** Other URLs are shown whole, with their user and parameters, so that the command runs as it is. */
const MAY_HOLD_PASSWORD = /\/\/.*:.*@|password|\?.*%/is;

/** Never throws, and leaves the contents of the file as they are. */
export function warnOfUnusedStore(file: string, persistence: PersistenceConfig, log: Log): void {
  try {
    const [queued, retained, sessions] = countsOf(file);
    if (queued + retained + sessions === 0) return;
    log('warn', 'STO-UNUSED', { file, queued, retained, sessions, command: moveCommand(file, persistence) });
  } catch (error) {
    log('warn', 'STO-UNUSED', { file, error: errorText(error), command: moveCommand(file, persistence) });
  }
}

function countsOf(file: string): number[] {
  const store = inspectStore(file);
  try {
    return (store.db.prepare(COUNTS, true).get([]) ?? []).map(Number);
  } finally {
    store.close();
  }
}

/** It has --force because this gateway will have stored something in PostgreSQL by the time that it is run. */
function moveCommand(file: string, { url, broker, passwordFile }: PersistenceConfig): string {
  const lines = `${file}.jsonl`;
  const password = passwordFile === null ? [] : ['--password-file', passwordFile];
  const commands = [
    ['tidegate', 'store', 'export', file, '-o', lines],
    [
      'tidegate',
      'store',
      'import',
      MAY_HOLD_PASSWORD.test(url) ? maskUrl(url) : url,
      lines,
      '--force',
      '--broker',
      broker,
      ...password,
    ],
    ['mv', file, `${file}.old`],
  ];
  return commands.map((words) => words.map(shellWord).join(' ')).join(' && ');
}
