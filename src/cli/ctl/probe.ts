// `tidegate ctl bridge connect`: tests the connection of a bridge or bridge document. Called by bridge.ts. Exit code 1
// if a step fails. Changes nothing.

import type { BridgeStatusJson } from '../../admin/api/bridges.ts';
import type { ProbeStepJson } from '../../admin/api/probe.ts';
import { GatewayError } from '../../base/errors.ts';
import type { Context } from '../command.ts';
import { column } from './table.ts';
import { documentOf, fetchRows, rowOf, rowsOf, show, type Work } from './work.ts';

export interface ConnectOptions {
  readonly type?: string;
  readonly file?: string;
  readonly publish?: string;
}

/** The type of an existing bridge; "mqtt" unless it is an NNG bridge. */
async function typeOf(work: Work, name: string): Promise<string> {
  const nng = (await fetchRows<BridgeStatusJson>(work, '/nng/bridges')).find((row) => row.name === name);
  return nng === undefined ? 'mqtt' : String(nng.type);
}

function wordsOf({ text, certificate }: ProbeStepJson): string {
  if (certificate === undefined) return text;
  const until = new Date(certificate.valid_to).toISOString().slice(0, 10);
  return `${text}: ${certificate.subject}, for ${certificate.names.join(' ')}, until ${until}`;
}

export async function connectBridge(
  work: Work,
  options: ConnectOptions,
  name: string,
  context: Context,
): Promise<void> {
  const { file, publish } = options;
  if (name === '' && file === undefined) throw new GatewayError('CLI-USAGE', 'connect requires a name or --file');
  const whole = file === undefined ? null : rowOf(await documentOf(file, work.io));
  const { type: told, name: called, ...document } = whole ?? {};
  const known = options.type ?? told ?? (document.server === undefined ? undefined : 'mqtt');
  const type = known ?? (await typeOf(work, name));
  const about = name === '' ? called : name;
  const body = { type, document: whole === null ? null : document, publish_to: publish ?? null };
  const { data } = await work.client.call(
    'POST',
    '/test_connection',
    about === undefined ? body : { ...body, name: about },
  );
  const steps = rowsOf<ProbeStepJson>(data);
  show<ProbeStepJson>(work, steps, [
    column('STEP', 'step'),
    column('OUTCOME', 'outcome'),
    column('ABOUT', 'about'),
    { title: 'RESULT', value: wordsOf },
  ]);
  if (steps.some(({ outcome }) => outcome === 'failed')) context.exit(1);
}
