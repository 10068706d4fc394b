// Puts each test file into one suite, for vitest.config.ts. A file that long.ts does not name is quick, or medium if it
// needs another program. CI runs both suites, so it runs every new file.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { GATES, HEAVY, LONG, RELEASE } from './long.ts';

export type TestSuite = 'quick' | 'medium' | 'gates' | 'long' | 'release';

export interface SortedTestFile {
  readonly name: string;
  readonly suite: TestSuite;
  /** It needs a process of its own. Sharing processes halves the others' time. */
  readonly isAlone: boolean;
}

/** A test that needs a program is skipped without it. The exceptions ask only about the system. */
const NEEDS_PROGRAM = /\.skipIf\((?!!hasIpv6|!existsSync|process\.)|harness\/certificates\.ts|Sync\(\s*'openssl'/;
/** Signs that a test changes or measures its process, itself or through a helper. */
const NEEDS_PROCESS = [
  /vi\.(mock|doMock|stub|useFake)/,
  /process\.(chdir|umask|seteuid|on|listener|memoryUsage|cpuUsage|getActiveResourcesInfo|env\.\w+ =)/,
  /node:(v8|inspector)|\/proc\/self|WeakRef|nanomsg/,
  // A shared process would evaluate an imported test file only once.
  /import\('.*\.test\.ts'\)/,
  /\/(live-bytes|rig|watched|watchdog)\.ts/,
];
/** The first list that names a file decides. */
const LISTS = { release: RELEASE, gates: GATES, long: LONG, medium: HEAVY };

/** Throws if a list names a file that does not exist. */
export function testFiles(root: string, lists: Partial<typeof LISTS> = LISTS): SortedTestFile[] {
  const names = readdirSync(path.join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name}`);
  const listed = new Map<string, TestSuite>();
  for (const [suite, patterns] of Object.entries(lists))
    for (const pattern of patterns.flatMap(expandBraces)) {
      const form = new RegExp(`^${pattern.replaceAll('.', '\\.').replaceAll('*', '[^/]*')}$`);
      const found = names.filter((name) => form.test(name));
      if (found.length === 0) throw new Error(`test/long.ts names ${pattern}, but there is no such file`);
      for (const name of found) if (!listed.has(name)) listed.set(name, suite as TestSuite);
    }
  return names.map((name) => {
    const text = readFileSync(path.join(root, name), 'utf8');
    const suite = listed.get(name) ?? (NEEDS_PROGRAM.test(text) ? 'medium' : 'quick');
    return { name, suite, isAlone: NEEDS_PROCESS.some((sign) => sign.test(text)) };
  });
}

function expandBraces(pattern: string): string[] {
  const [braces, choices = ''] = /\{(.*?)\}/.exec(pattern) ?? [];
  return braces === undefined
    ? [pattern]
    : choices.split(',').flatMap((one) => expandBraces(pattern.replace(braces, one)));
}
