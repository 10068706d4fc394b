// The conditions of the schema are also asked about the printed tree, whose blocks have another form.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { namedFiles } from '../../../src/gateway/config/named-files.ts';
import { ConfigError } from '../../../src/gateway/config/problem.ts';

const ROOT = path.join(import.meta.dirname, '../../..');

function textsIn(folder: string, name: RegExp): string[] {
  const files = readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' });
  return files.filter((file) => name.test(file)).map((file) => readFileSync(path.join(ROOT, folder, file), 'utf8'));
}

test('the files of every shipped configuration, and of every one in the manual, are found', () => {
  const blocks = textsIn('docs', /\.md$/).flatMap((page) => page.match(/(?<=```hocon\n)[^`]*/g) ?? []);
  const keys = [...textsIn('etc', /\.conf$/), ...blocks].flatMap((text) => {
    try {
      return namedFiles(loadConfig({ text: { text, dialect: 'hocon' }, env: {} }).tree).map(({ key }) => key);
    } catch (error) {
      // Some are fragments, or need variables.
      if (error instanceof ConfigError) return [];
      throw error;
    }
  });
  expect(keys).toEqual(expect.arrayContaining(['upstreams.office.tls.ca', 'auth.password_file', 'persistence.path']));
});
