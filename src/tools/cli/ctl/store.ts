// `tidegate ctl store`: the state of the store, and a backup of it while the gateway runs.
import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { replaceFile } from '../../../core/base/system/replace-file.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { facts, sizeText } from './table.ts';
import { type Adder, say, type Work } from './work.ts';

/** The file appears only once it is complete and on disk. */
async function backup(work: Work, file: string, force: boolean): Promise<void> {
  // SQLite would apply that log to the copy.
  if (existsSync(`${file}-wal`)) throw new GatewayError('CLI-FAILED', `${file}-wal exists: ${file} is a store in use`);
  if (existsSync(file) && !force) throw new GatewayError('CLI-FAILED', `${file} exists; --force replaces it`);
  const response = await work.client.stream('POST /store/backup');
  let broken = false;
  response.once('error', () => {
    broken = true;
  });
  try {
    await replaceFile(file, response, { shared: true });
  } catch (error) {
    const cut = broken && (error as NodeJS.ErrnoException).syscall === undefined;
    response.destroy();
    const text = cut
      ? "the backup ended early; STO-BACKUP in the gateway's log says why"
      : `${file}: ${systemErrorText(error)}`;
    throw new GatewayError('CLI-FAILED', text, error);
  }
  const bytes = Number(response.headers['content-length']);
  say(work, { file, bytes }, `${sizeText(bytes)} written to ${file}\n`);
}

/** Adds `store` and its subcommand. */
export function addStoreCommands(ctl: Command, add: Adder): void {
  const store = add(ctl, 'store', 'the store: size and state', async (work) => {
    const { data } = await work.call('GET /store');
    say(work, data, facts(Object.entries(data)));
  });
  add<{ force?: boolean }>(store, 'backup <file>', 'write a consistent copy of the store', (work, { force }, [file]) =>
    backup(work, file, force === true),
  ).option('--force', 'replace the file if it exists');
}
