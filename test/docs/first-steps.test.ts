// Runs the sessions of the README and the pages that it points to, with dist/main.js. tours.test.ts has the others.
import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { describe, test } from 'vitest';
import { canIsolate, expectTour, FIRST_PAGES, ROOT } from './isolated-tour.ts';

const read = (name: string): string => readFileSync(path.join(ROOT, name), 'utf8');

describe.skipIf(!canIsolate || spawnSync('nngcat', ['--version']).status !== 0)(
  '(needs nngcat and unshare -rn)',
  () => {
    test.each(FIRST_PAGES)('%s produces the output it shows', (name) => expectTour(read(`docs/${name}`)));

    test('README.md produces the output it shows, with the gateway of `make start`', () => {
      const file = `\`\`\`hocon\n# file tidegate.conf\n${read('etc/tidegate.conf')}\`\`\`\n`;
      const start = '```console\n(gateway)$ tidegate start -c tidegate.conf\n...\n...GW-READY...\n```\n';
      // Another gateway may have the usual socket files. A name of the same length keeps the columns of tables.
      const own = `/tmp/${randomBytes(4).toString('hex')}-`;
      expectTour((file + start + read('README.md')).replaceAll('/tmp/tidegate-', own));
    });
  },
);
