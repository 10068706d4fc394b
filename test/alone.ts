// The test files that need a process of their own. In `make test` the others share processes, which halves its time.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** Signs that a test changes or measures its process, itself or through a helper. */
const SIGNS = [
  /vi\.(mock|doMock|stub|useFake)/,
  /process\.(chdir|umask|on|listener|memoryUsage|cpuUsage|getActiveResourcesInfo|env\.\w+ =)/,
  /node:(v8|inspector)|\/proc\/self|WeakRef|nanomsg/,
  /\/(live-bytes|rig|watched|watchdog)\.ts/,
];

export function filesToRunAlone(root: string): string[] {
  return readdirSync(path.join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.test.ts'))
    .map((name) => `test/${name}`)
    .filter((file) => {
      const text = readFileSync(path.join(root, file), 'utf8');
      return SIGNS.some((sign) => sign.test(text));
    });
}
