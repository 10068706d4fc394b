// `tidegate doctor`, gateway: asks the gateways that run on this machine what is degraded, and whether they run the
// files as they are now. Changes nothing: the reload is a dry run.

import { errorText } from '../../../core/base/errors.ts';
import { markOf } from '../../../core/base/system/run-folder.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import { ApiError } from '../../admin/client.ts';
import { CtlClient, refusalOf } from '../ctl/client.ts';
import type { LocalGateway } from '../ctl/local.ts';
import { type Finding, Findings } from './finding.ts';

/** The process ids of the gateways that are known to run another main file than this one. */
export async function runningOtherFiles(gateways: readonly LocalGateway[], file: string): Promise<number[]> {
  // checkRunning() reports a gateway that does not answer.
  const differs = await Promise.all(gateways.map((gateway) => runsOtherFile(gateway, file).catch(() => false)));
  return gateways.filter((_, i) => differs[i]).map(({ pid }) => pid);
}

async function runsOtherFile({ mark, path, open, trusted }: LocalGateway, file: string): Promise<boolean> {
  if (mark !== undefined) return mark !== markOf(file);
  if (!open || !trusted) return false;
  const client = CtlClient.local(path);
  const [{ config_file: running }] = (await client.call('GET /nodes')).data;
  return markOf(running ?? undefined) !== markOf(file);
}

export async function checkRunning(gateways: readonly LocalGateway[]): Promise<Finding[]> {
  const found = new Findings('gateway');
  for (const { pid, path, open, trusted } of gateways) {
    if (!open || !trusted) {
      found.skip(`process ${pid} belongs to another user: run doctor as that user to ask it`);
      continue;
    }
    try {
      await ask(CtlClient.local(path), `process ${pid}`, found);
    } catch (error) {
      found.warn(`process ${pid}: ${errorText(error)}`, 'see its log; if it hangs, restart it');
    }
  }
  return found.list;
}

async function ask(client: CtlClient, who: string, found: Findings): Promise<void> {
  const [node] = (await client.call('GET /nodes')).data;
  found.ok(`${who} runs version ${node.version}${node.ready === true ? '' : ', and is starting or stopping'}`);
  for (const { part, problem } of node.degraded)
    found.warn(`${part}: ${problem}`, 'remove the cause; the gateway then recovers by itself');
  for (const { queue, count, command } of node.dead_letters ?? [])
    found.warn(`${queue} has ${withNoun(count, 'dead letter')}`, `remove the cause, then \`${command}\``);
  if (typeof node.confirm_in_ms === 'number')
    found.warn(`${who} has changes that are not confirmed`, '`tidegate ctl confirm`, or they are taken back');
  if (!node.ready) return;
  const reply = await client.call('POST /reload', { dry_run: true }).catch(refusalOf);
  if (reply instanceof ApiError)
    return found.warn(`${who} would refuse a reload: ${reply.message}`, 'correct that before a restart');
  const { changed = [], need_restart: pending = [] } = reply.data ?? {};
  if (changed.length > 0) found.warn(`${who} differs from its files: ${changed.join(' ')}`, '`tidegate ctl reload`');
  if (pending.length > 0) found.warn(`${who} needs a restart for: ${pending.join(' ')}`, 'restart it');
}
