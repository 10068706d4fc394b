// `tidegate ctl bridge connect`: tests the connection of a bridge or bridge document. Exit code 1 if a step fails.
// It says beforehand if the test may have to log in beside a connected bridge.

import { GatewayError } from '../../core/base/errors.ts';
import type { JsonObject } from '../../tools/admin/admin.ts';
import type { InputOf } from '../../tools/admin/client.ts';
import type { Context } from '../../tools/cli/command.ts';
import { column } from '../../tools/cli/ctl/table.ts';
import { documentOf, show, type Work } from '../../tools/cli/ctl/work.ts';
import type { ProbeStepJson } from './routes.ts';

type Probed = InputOf<'POST /test_connection'>['body'];

export interface ConnectOptions {
  readonly type?: Probed['type'];
  readonly file?: string;
  readonly publish?: string;
}

/** The type of an existing bridge; "mqtt" unless it is an NNG bridge. */
async function typeOf(work: Work, name: string): Promise<Probed['type']> {
  return (await work.call('GET /nng/bridges')).data.find((row) => row.name === name)?.type ?? 'mqtt';
}

function wordsOf({ text, certificate }: ProbeStepJson): string {
  if (certificate === undefined) return text;
  const until = new Date(certificate.valid_to).toISOString().slice(0, 10);
  return `${text}: ${certificate.subject}, for ${certificate.names.join(' ')}, until ${until}`;
}

/** @param logsIn whether it tests more than the bridge's own settings. If not, only a new certificate needs a login. */
async function warnOfDisconnect({ call, io }: Work, name: string, logsIn: boolean): Promise<void> {
  const { data } = await call('GET /mqtt/bridges');
  const connected = data.filter(({ endpoints }) => endpoints.some(({ state }) => state === 'connected'));
  const risk = 'this test may log in a second time, and the remote may then disconnect the running bridge';
  if (logsIn && connected.length > 0) io.stderr.write(`note: ${risk}\n`);
  else if (connected.some((row) => row.name === name && Object(row).ssl?.certfile))
    io.stderr.write(`note: after a renewal of its certificate, ${risk}\n`);
}

export async function connectBridge(
  work: Work,
  options: ConnectOptions,
  name: string,
  context: Context,
): Promise<void> {
  const { file, publish } = options;
  if (name === '' && file === undefined) throw new GatewayError('CLI-USAGE', 'connect requires a name or --file');
  const whole = file === undefined ? null : await documentOf<Partial<Probed> & JsonObject>(file, work.io);
  const { type: told, name: called, ...document } = whole ?? {};
  const known = options.type ?? told ?? (document.server === undefined ? undefined : 'mqtt');
  const type = known ?? (await typeOf(work, name));
  const body = { type, name: name || called, document: whole && document, publish_to: publish };
  if (type === 'mqtt') await warnOfDisconnect(work, name, (file ?? publish) !== undefined);
  const { data: steps } = await work.call('POST /test_connection', { body });
  show<ProbeStepJson>(work, steps, [
    column('STEP', 'step'),
    column('OUTCOME', 'outcome'),
    column('ABOUT', 'about'),
    { title: 'RESULT', value: wordsOf },
  ]);
  if (steps.some(({ outcome }) => outcome === 'failed')) context.exit(1);
}
