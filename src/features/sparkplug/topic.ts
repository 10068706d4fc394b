// The topics of Sparkplug B: spBv1.0/group/type/node[/device]. Pure. Source: Sparkplug 3.0.0 section 4.1.
import type { NodeAddress } from './sparkplug.ts';

export const NAMESPACE = 'spBv1.0';
/** Limited because ids are stored, logged and used as labels. */
export const LONGEST_TOPIC = 512;
export const TYPES = ['NBIRTH', 'NDATA', 'NDEATH', 'NCMD', 'DBIRTH', 'DDATA', 'DDEATH', 'DCMD'] as const;

export interface SparkplugTopic extends NodeAddress {
  readonly type: (typeof TYPES)[number];
}

/** Returns null unless it is an edge node or device topic. */
export function parseTopic(topic: string): SparkplugTopic | null {
  if (topic.length > LONGEST_TOPIC || !topic.startsWith(NAMESPACE)) return null;
  const levels = topic.split('/');
  const type = TYPES.find((one) => one === levels[2]);
  if (levels[0] !== NAMESPACE || type === undefined || levels.includes('')) return null;
  if (levels.length !== (type[0] === 'N' ? 4 : 5)) return null;
  return { type, group: levels[1], node: levels[3], device: levels[4] ?? '' };
}

export function isBirth({ type }: SparkplugTopic): boolean {
  return type === 'NBIRTH' || type === 'DBIRTH';
}
