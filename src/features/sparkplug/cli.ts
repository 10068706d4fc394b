// `tidegate ctl sparkplug`: edge nodes, devices, metrics and host applications. The rows are those of
// /api/v4/sparkplug.
import type { Command } from 'commander';
import { GatewayError } from '../../core/base/errors.ts';
import { type Column, column, timeColumn } from '../../tools/cli/ctl/table.ts';
import {
  type Adder,
  type ListOptions,
  SEARCH_OPTION,
  say,
  show,
  showPages,
  type Work,
} from '../../tools/cli/ctl/work.ts';
import type { LatestMetricJson } from './routes.ts';
import type { HostRow, NodeRow } from './sparkplug.ts';

function note({ stale, omitted, quality }: LatestMetricJson): string {
  return [stale && 'stale', omitted && 'omitted', quality !== null && `quality ${quality}`].filter(Boolean).join(', ');
}

const NODES: readonly Column<NodeRow>[] = [
  column('GROUP', 'group'),
  column('NODE', 'node'),
  column('DEVICE', 'device'),
  column('STATE', 'state'),
  timeColumn('SINCE', 'since'),
  column('METRICS', 'metrics', true),
  column('BDSEQ', 'bd_seq', true),
  column('SEQ', 'seq', true),
  column('PROBLEM', 'problem'),
];
const METRICS: readonly Column<LatestMetricJson>[] = [
  column('NAME', 'name'),
  { title: 'VALUE', value: ({ value }) => (typeof value === 'string' ? value : JSON.stringify(value)) },
  column('UNIT', 'unit'),
  column('TYPE', 'type'),
  column('ALIAS', 'alias', true),
  timeColumn('TIME', 'timestamp'),
  { title: 'NOTE', value: note },
];
const HOSTS: readonly Column<HostRow>[] = [
  column('HOST', 'host'),
  column('ONLINE', 'online'),
  timeColumn('TIME', 'timestamp'),
  column('OWN', 'own'),
];

function nodes(work: Work, { search }: ListOptions): Promise<void> {
  return showPages(work, (page) => work.call('GET /sparkplug/nodes', { search, ...page }), NODES);
}

function metrics(work: Work, { search }: ListOptions, [group, node, device]: readonly string[]): Promise<void> {
  const load = (page: object) =>
    work.call('GET /sparkplug/nodes/{group}/{node}/metrics', { group, node, device, search, ...page });
  return showPages(work, load, METRICS);
}

async function hosts(work: Work): Promise<void> {
  const { data } = await work.call('GET /sparkplug');
  if (!data.enabled) throw new GatewayError('CLI-FAILED', 'sparkplug.enable is not set');
  show(work, data.hosts, HOSTS);
}

async function rebirth(work: Work, _: object, [group, node]: readonly string[]): Promise<void> {
  await work.call('POST /sparkplug/nodes/{group}/{node}/rebirth', { group, node });
  say(work, { requested: true }, 'rebirth requested\n');
}

/** Adds `sparkplug` and its subcommands. */
export function addSparkplugCommands(ctl: Command, add: Adder): void {
  const parent = ctl.command('sparkplug').description('Sparkplug B edge nodes, devices and host applications');
  add(parent, 'nodes', 'edge nodes and devices with their state', nodes).option(...SEARCH_OPTION);
  add(parent, 'metrics <group> <node> [device]', 'latest values by name', metrics).option(...SEARCH_OPTION);
  add(parent, 'hosts', 'host applications by their STATE', hosts);
  add(parent, 'rebirth <group> <node>', 'ask an edge node to publish its births again', rebirth);
}
