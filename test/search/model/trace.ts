// The externally visible events of a script run, which are the model's only input. Written by play.ts and client.ts.
// Packets are those of the package mqtt-packet, so that the gateway's codec does not check itself.
import type { Packet } from 'mqtt-packet';
import type { Access, Listener } from './script.ts';
import type { Violation } from './violations.ts';

/** `link` names a connection: "b2" is the second one of client b. */
export type Fact =
  | { is: 'opened'; link: string; listener: Listener }
  | { is: 'sent' | 'received'; link: string; packet: Packet }
  | { is: 'violated'; link: string; how: Violation }
  /** dropped: by the client; closed: by the broker. */
  | { is: 'dropped' | 'closed'; link: string }
  | { is: 'reloaded'; access: Access }
  | { is: 'disk'; state: DiskState }
  /** An internal error, or bytes that are not MQTT. */
  | { is: 'broken'; text: string }
  /** quiet: the broker has had time for all it owes. doomed: it will be killed before it is quiet again. */
  | { is: 'quiet' | 'doomed' | 'killed' | 'stopping' | 'stopped' | 'started' };

export type DiskState = 'ok' | 'full' | 'failing';
export type Entry = Fact & { atMs: number };

/** "<client id> <payload>" for each PUBLISH of QoS 2 that the broker has written, whether it was read or not. */
export type Written = ReadonlySet<string>;

const NOISE = new Set(['is', 'atMs', 'link', 'cmd', 'length', 'protocolId', 'password']);

function brief(key: string, value: unknown): unknown {
  if (NOISE.has(key) || value === null || value === false || JSON.stringify(value) === '{}') return undefined;
  const { type, data } = (value ?? {}) as { type?: string; data: number[] };
  const plain = type === 'Buffer' ? Buffer.from(data).toString() : value;
  return typeof plain === 'string' ? plain.replace(/\.{4,}/, '...') : plain;
}

/** One human-readable line. */
export function describe(entry: Entry): string {
  const what = 'packet' in entry ? `${entry.is} ${entry.packet.cmd.toUpperCase()}` : entry.is;
  const details = JSON.stringify('packet' in entry ? entry.packet : entry, brief).slice(1, -1);
  const link = 'link' in entry ? entry.link : '--';
  return `${(entry.atMs / 1000).toFixed(3)} ${link} ${what} ${details.replaceAll('"', '')}`.trimEnd();
}
