// Runs every look at one site.
import { execFile } from 'node:child_process';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { fakeIo } from '../../harness/io.ts';
import { type CommandLook, commandLooks, type RouteLook, routeLooks } from './looks.ts';

export interface ObservedSite {
  /** The command of the build under test. */
  readonly main: string;
  readonly folder: string;
  readonly env: NodeJS.ProcessEnv;
  /** Of its REST API; null while it is stopped. */
  readonly url: string | null;
  /** The options with which a desk reaches the remote broker; null if the site cannot answer. */
  readonly desk: readonly string[] | null;
}

const USAGE = 64;

/** Returns the looks that were refused for their arguments, and so have shown nothing. */
export async function observe(site: ObservedSite): Promise<string[]> {
  const refused: (string | null)[] = [];
  for (const look of await commandLooks()) refused.push(await runCommand(site, look));
  if (site.url !== null) for (const look of routeLooks()) refused.push(await call(site.url, look));
  return refused.filter((one) => one !== null);
}

async function runCommand(site: ObservedSite, { name, args }: CommandLook): Promise<string | null> {
  const { main, folder, env, url, desk } = site;
  const [first, ...words] = name.split(' ');
  if ((first === 'ctl' && url === null) || (first === 'sites' && desk === null)) return null;
  const filled = args.flatMap((arg) =>
    arg === '{desk}' ? (desk ?? []) : arg.replace('{conf}', '{dir}/kill.conf').replace('{dir}', folder),
  );
  let result: { code: unknown; text: string };
  // ctl only calls routes, and a process for each of its commands would take a minute.
  if (first === 'ctl') {
    const io = fakeIo();
    const login = ['--url', url ?? '', '--user', 'admin', '--password', 'pw-admin'];
    result = { code: await runCli([first, ...login, ...words, ...filled], io), text: io.stderr.text() };
  } else
    result = await new Promise((resolve) => {
      const options = { cwd: folder, env: { ...process.env, ...env } };
      execFile(process.execPath, [main, first, ...words, ...filled], options, (error, _, text) =>
        resolve({ code: error?.code ?? 0, text }),
      );
    });
  return result.code === USAGE ? `${name}: ${result.text.trim()}` : null;
}

async function call(url: string, { name, method, path, body }: RouteLook): Promise<string | null> {
  const headers = { authorization: `Basic ${btoa('admin:pw-admin')}`, 'content-type': 'application/json' };
  const response = await fetch(url + path, { method, headers, body: JSON.stringify(body) });
  if (response.headers.get('content-type')?.includes('event-stream'))
    return response.body?.cancel().then(() => null) ?? null;
  const text = await response.text();
  return response.status === 400 || response.status === 401 ? `${name}: ${text}` : null;
}
