// What the gateways of a broker must agree on, as digests that they can publish, and what is wrong among them. Pure.

import { createHash } from 'node:crypto';
import path from 'node:path';
import { RECEIVER_SECTIONS } from '../../../core/base/receivers.ts';
import type { Loaded, Tree } from '../../../gateway/config/config.ts';
import type { BrokerStatus, NodeStatus } from '../lease.ts';

const SECTIONS = [
  'mqtt',
  'auth',
  'bridges',
  'rules',
  'topics',
  'validation',
  'quotas',
  'sparkplug',
  'preset',
  'plugins',
  'site',
  ...RECEIVER_SECTIONS,
];
const PERSISTENCE = ['sync', 'ack_delay', 'interval', 'max_size', 'lease'];
/** The keys of a listener that belong to its machine. */
const OWN = ['bind', 'certfile', 'keyfile', 'ocsp_file'];

export function digestOf(value: unknown): string {
  return createHash('sha256').update(JSON.stringify(value)).digest('hex').slice(0, 12);
}

/** By key. Secrets do not count, nor does the folder that the configuration is in. */
export function sectionsOf({ masked, files }: Loaded): Record<string, string> {
  const [listeners, persistence] = [masked.listeners, masked.persistence] as (Tree | null)[];
  const folder = `${path.dirname(files[0] ?? '/')}/`;
  const text = (value: unknown, skipped: readonly string[] = []): string =>
    JSON.stringify(value ?? null, (key, inner) => (skipped.includes(key) ? undefined : inner)).replaceAll(folder, '');
  const texts = [
    ...SECTIONS.map((key) => [key, text(masked[key])]),
    ...PERSISTENCE.map((key) => [`persistence.${key}`, text(persistence?.[key])]),
    ...Object.entries(listeners ?? {}).map(([kind, value]) => [`listeners.${kind}`, text(value, OWN)]),
  ];
  return Object.fromEntries(texts.map(([key, value]) => [key, digestOf(value)]));
}

/** The keys in which the nodes differ. */
function differencesOf(nodes: readonly NodeStatus[]): string[] {
  const all = nodes.map(({ report }) => report.sections);
  const keys = new Set(all.flatMap((sections) => Object.keys(sections)));
  return [...keys].filter((key) => all.some((sections) => sections[key] !== all[0][key]));
}

/** What an operator should know; empty if all is well. */
export function problemsOf({ owner, nodes }: BrokerStatus): string[] {
  const problems = nodes.flatMap(({ name, report }) => {
    if (name === owner) return [];
    const warnings = report.warnings.map((warning) => `on ${name}, ${warning}`);
    return report.problem === null ? warnings : [`${name} cannot take over: ${report.problem}`];
  });
  if (new Set(nodes.map(({ digest }) => digest)).size > 1)
    problems.push(
      `the gateways have different configurations: ${differencesOf(nodes).join(', ') || 'their versions differ'}`,
    );
  return nodes.length < 2 ? [...problems, 'no other gateway is standing by'] : problems;
}
