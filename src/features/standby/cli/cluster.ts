// `tidegate ctl cluster`: who owns the broker, and the hand-over. Uses the REST API.
import { setTimeout as pause } from 'node:timers/promises';
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { facts } from '../../../tools/cli/ctl/table.ts';
import { type Adder, say } from '../../../tools/cli/ctl/work.ts';
import type { ClusterJson } from '../routes.ts';

const POLL_MS = 200;
const POLLS = 150;

function statusText(status: ClusterJson): string {
  const { broker, owner, epoch, lease_left_ms: leftMs, nodes, problem } = status;
  return facts([
    ['broker', broker],
    ['this node', `${status.node} (${status.role})`],
    ['owner', owner === null ? '-' : `${owner}, epoch ${epoch}, lease ends in ${(leftMs / 1000).toFixed(1)}s`],
    ...nodes.map(({ name, version, digest, can_take_over: can }) => {
      const verdict = typeof can === 'boolean' ? `, ${can ? 'can' : 'cannot'} take over` : '';
      return ['node', `${name}: ${version}, configuration ${digest}${verdict}`] as const;
    }),
    ...(problem === null ? [] : [['problem', problem] as const]),
  ]);
}

export function addClusterCommands(ctl: Command, add: Adder): void {
  const cluster = add(ctl, 'cluster', 'the owner and standbys of a broker in PostgreSQL', async (work) => {
    const { data } = await work.call('GET /cluster');
    say(work, data, statusText(data));
  });
  const text = 'let a standby take over, and wait until it has the lease';
  add<{ to?: string }>(cluster, 'hand-over', text, async (work, { to }) => {
    const { successor } = (await work.call('POST /cluster/handover', { to })).data;
    for (let n = 0; n < POLLS; n++) {
      await pause(POLL_MS);
      // The API closes for a moment when this gateway changes its role.
      const now = await work.call('GET /cluster').catch(() => null);
      if (now !== null && now.data.owner === successor) return say(work, now.data, `${successor} owns the broker\n`);
    }
    throw new GatewayError('CLI-FAILED', `${successor} has not taken over; see its log`);
  }).option('--to <node>', 'the standby; default: this gateway if it is one, else any');
}
