// Asks the kernel what has become of a socket's output. Keep-alive does not run while data is in flight, so a peer that
// vanished with data outstanding would be noticed only after 15 minutes. Rare questions go to /proc, which needs no
// package and also shows the peer's end of a local connection. Sources: proc(5), net/tcp; tcp(7); socket(7).
import { readFile } from 'node:fs/promises';
import { optionalLibc } from '../base/system/libc.ts';

const SIOCOUTQ = 0x5411;
const [SOL_SOCKET, SO_LINGER] = [1, 13];
const [IPPROTO_TCP, TCP_INFO, TCP_ESTABLISHED] = [6, 11, 1];
/** A single retransmission or probe is common on a line that works. */
const MISSES = 2;

/** Over TCP, the bytes that are not acknowledged; on a Unix socket, 0 once the peer has read all. null = unknown. */
export function pendingOutput(descriptor: number): number | null {
  const bytes = new Int32Array(1);
  return optionalLibc('unsentLimit')?.ioctl(descriptor, SIOCOUTQ, bytes) === 0 ? bytes[0] : null;
}

interface TcpInfo {
  readonly isOpen: boolean;
  /** Retransmissions or probes in a row that are unanswered. */
  readonly misses: number;
  /** The time from the peer's last data to its last packet, such as FIN. */
  readonly lingeredMs: number;
}

/** null for a Unix socket, and where the system does not tell. */
export function tcpInfo(descriptor: number): TcpInfo | null {
  // The words 13 and 14 of struct tcp_info are tcpi_last_data_recv and tcpi_last_ack_recv.
  const words = new Uint32Array(15);
  const info = new Uint8Array(words.buffer);
  if (optionalLibc()?.getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, info, Uint32Array.of(info.length)) !== 0)
    return null;
  const [state, , retransmissions, probes] = info;
  const misses = Math.max(retransmissions, probes);
  return { isOpen: state === TCP_ESTABLISHED, misses, lingeredMs: words[13] - words[14] };
}

/** See Connection.checkReachable(). */
export function checkReachable(descriptor: number): boolean {
  const reachable = (tcpInfo(descriptor)?.misses ?? 0) < MISSES;
  const linger = new Uint8Array(Int32Array.of(reachable ? 0 : 1, 0).buffer);
  optionalLibc()?.setsockopt(descriptor, SOL_SOCKET, SO_LINGER, linger, linger.length);
  return reachable;
}

interface TcpRow {
  readonly unacknowledged: boolean;
  readonly unread: boolean;
  readonly unanswered: boolean;
}

/** A read that is under way. At a stop, thousands of connections may ask at once. */
let reading: Promise<Map<string, TcpRow[]>> | null = null;

/** The TCP sockets of this machine from one port to another; none where the system does not tell. */
export async function tcpRows(from: number | undefined, to: number | undefined): Promise<TcpRow[]> {
  reading ??= readRows();
  return (await reading).get(`${from} ${to}`) ?? [];
}

async function readRows(): Promise<Map<string, TcpRow[]>> {
  const rows = new Map<string, TcpRow[]>();
  for (const file of ['/proc/net/tcp', '/proc/net/tcp6'])
    for (const line of (await readFile(file, 'latin1').catch(() => '')).split('\n')) {
      // Most rows of a busy machine are closed sockets in the state TIME_WAIT.
      if (line.includes(' 06 ')) continue;
      const fields = line.match(/\w+/g)?.map((field) => Number.parseInt(field, 16)) ?? [];
      const [, , from, , to, , output, input, , , retransmissions, , probes] = fields;
      // A FIN counts as one byte.
      const row = { unacknowledged: output > 1, unread: input > 1, unanswered: retransmissions + probes > 0 };
      rows.set(`${from} ${to}`, [...(rows.get(`${from} ${to}`) ?? []), row]);
    }
  reading = null;
  return rows;
}

/** Whether a retransmission or probe to the peer is unanswered right now. False where the system does not tell. */
export async function isUnanswered({ local, remote }: { local: string; remote: string }): Promise<boolean> {
  const [from, to] = [local, remote].map((address) => Number(address.split(':').at(-1)));
  const rows = await tcpRows(from, to);
  return rows.length > 0 && rows.every((row) => row.unanswered);
}
