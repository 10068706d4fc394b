// The settings of a broker in PostgreSQL, from the `persistence` block. Pure but for the host name.
import { hostname } from 'node:os';
import type { Config } from '../../../gateway/config/config.ts';
import type { PostgresOptions } from '../connection.ts';
import type { LeaseSettings } from '../lease.ts';

export type ClusterSettings = LeaseSettings & Omit<PostgresOptions, 'clock'>;

export function clusterSettings({ persistence }: Config): ClusterSettings {
  const { url, passwordFile, broker, node, leaseMs } = persistence;
  // A dead host must leave time to renew the lease through the next one.
  return { url, passwordFile, broker, node: node || hostname(), leaseMs, connectMs: Math.max(1000, leaseMs / 5) };
}
