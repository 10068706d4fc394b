// `tidegate ctl sparkplug`: edge nodes, devices, metrics and host applications. Called by ctl.ts. The rows are those of
// /api/v4/sparkplug.
import type { Command } from 'commander';
import { GatewayError } from '../../base/errors.ts';
import { type Column, column, type TableRow } from './table.ts';
import { type Adder, pages, rowOf, rowsOf, say, show, type Work } from './work.ts';

const SEARCH = ['--search <text>', 'part of the name'] as const;

interface Search {
  readonly search?: string;
}

function time(title: string, key: string): Column {
  return { title, value: (row) => (row[key] === null ? null : new Date(Number(row[key])).toJSON()) };
}

function note({ stale, omitted, quality }: TableRow): string {
  return [stale && 'stale', omitted && 'omitted', quality !== null && `quality ${quality}`].filter(Boolean).join(', ');
}

const NODES: readonly Column[] = [
  column('GROUP', 'group'),
  column('NODE', 'node'),
  column('DEVICE', 'device'),
  column('STATE', 'state'),
  time('SINCE', 'since'),
  column('METRICS', 'metrics', true),
  column('BDSEQ', 'bd_seq', true),
  column('SEQ', 'seq', true),
  column('PROBLEM', 'problem'),
];
const METRICS: readonly Column[] = [
  column('NAME', 'name'),
  { title: 'VALUE', value: ({ value }) => (typeof value === 'string' ? value : JSON.stringify(value)) },
  column('UNIT', 'unit'),
  column('TYPE', 'type'),
  column('ALIAS', 'alias', true),
  time('TIME', 'timestamp'),
  { title: 'NOTE', value: note },
];
const HOSTS = [column('HOST', 'host'), column('ONLINE', 'online'), time('TIME', 'timestamp'), column('OWN', 'own')];

function pathOf([group, node]: readonly string[]): string {
  return `/sparkplug/nodes/${encodeURIComponent(group)}/${encodeURIComponent(node)}`;
}

async function nodes(work: Work, { search }: Search): Promise<void> {
  show(work, await pages(work, '/sparkplug/nodes', { search }, Number.POSITIVE_INFINITY), NODES);
}

async function metrics(work: Work, { search }: Search, ids: readonly string[]): Promise<void> {
  show(
    work,
    await pages(work, `${pathOf(ids)}/metrics`, { search, device: ids[2] }, Number.POSITIVE_INFINITY),
    METRICS,
  );
}

async function hosts(work: Work): Promise<void> {
  const status = rowOf((await work.client.call('GET', '/sparkplug')).data);
  if (status.enabled !== true) throw new GatewayError('CLI-FAILED', 'sparkplug.enable is not set');
  show(work, rowsOf(status.hosts), HOSTS);
}

async function rebirth(work: Work, _: object, ids: readonly string[]): Promise<void> {
  await work.client.call('POST', `${pathOf(ids)}/rebirth`);
  say(work, { requested: true }, 'rebirth requested\n');
}

/** Adds `sparkplug` and its subcommands. */
export function addSparkplugCommands(ctl: Command, add: Adder): void {
  const parent = ctl.command('sparkplug').description('Sparkplug B edge nodes, devices and host applications');
  add<Search>(parent, 'nodes', 'edge nodes and devices with their state', nodes).option(...SEARCH);
  add<Search>(parent, 'metrics <group> <node> [device]', 'latest values by name', metrics).option(...SEARCH);
  add(parent, 'hosts', 'host applications by their STATE', hosts);
  add(parent, 'rebirth <group> <node>', 'ask an edge node to publish its births again', rebirth);
}
