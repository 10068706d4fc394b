// Two faults of libsql that the driver hides: it binds NULL when memory is short, and repeats a get() that has failed.
import { spawnSync } from 'node:child_process';
import { expect, onTestFinished, test } from 'vitest';
import { openDatabase } from '../../src/core/store/sqlite/driver.ts';
import { canShim, Shim } from './shim.ts';

const DRIVER = new URL('../../src/core/store/sqlite/driver.ts', import.meta.url).href;
const BYTES = 1_100_000;
/** Starts the plan itself, so that the allocations of its own start do not count. */
const INSERTS = `import { writeFileSync } from 'node:fs';
  const db = (await import('${DRIVER}')).openDatabase(':memory:', 'libsql');
  db.exec('CREATE TABLE body (id INTEGER, data BLOB)');
  const [insert, data] = [db.prepare('INSERT INTO body VALUES (?, ?)', false), Buffer.alloc(${BYTES}, 1)];
  writeFileSync(process.env.FAULT_PLAN, Uint32Array.of(16), { flag: 'r+' });
  try { insert.run([1, data]); } catch (error) { console.log(error.message); insert.run([1, data]); }
  console.log(String(db.prepare('SELECT length(data) FROM body', true).all([])));`;

test.skipIf(!canShim())('a large value is stored whole or not at all, whichever allocation fails (needs gcc)', () => {
  const shim = new Shim();
  onTestFinished(() => shim.remove());
  shim.build();
  const outputs = [1, 2, 3, 4].map((every) => {
    shim.begin({ calls: [], every, once: true, error: 'ENOMEM' });
    const args = ['--import', 'tsx', '--input-type=module', '-e', INSERTS];
    return spawnSync(process.execPath, args, { env: { ...process.env, ...shim.env }, encoding: 'utf8' }).stdout;
  });
  // An allocation in Rust that fails ends the process.
  expect(new Set(outputs)).toEqual(new Set(['', `out of memory\n${BYTES}\n`]));
});

test('a statement that has failed answers the next question', () => {
  const db = openDatabase(':memory:', 'libsql');
  onTestFinished(() => db.close());
  const statement = db.prepare('SELECT json(?)', true);
  expect(() => statement.get(['{'])).toThrow('malformed JSON');
  expect(statement.get(['1'])).toEqual(['1']);
});
