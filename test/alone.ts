// The test files that need a process of their own, with the usual settings of Node.js. The other quick ones share
// processes, which halves their time.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** Signs that a test changes or measures its process, itself or through a helper. */
const SIGNS = [
  /vi\.(mock|doMock|stub|useFake)/,
  /process\.(chdir|umask|seteuid|on|listener|memoryUsage|cpuUsage|getActiveResourcesInfo|env\.\w+ =)/,
  /node:(v8|inspector)|\/proc\/self|WeakRef|nanomsg/,
  /\/(live-bytes|rig|watched|watchdog)\.ts/,
];

export function filesByProcess(root: string): { alone: string[]; sharing: string[] } {
  const [alone, sharing]: string[][] = [[], []];
  for (const name of readdirSync(path.join(root, 'test'), { recursive: true, encoding: 'utf8' })) {
    if (!name.endsWith('.test.ts')) continue;
    const text = readFileSync(path.join(root, 'test', name), 'utf8');
    (SIGNS.some((sign) => sign.test(text)) ? alone : sharing).push(`test/${name}`);
  }
  return { alone, sharing };
}
