// The kernel's table of TCP sockets, which needs neither koffi nor sock_diag. It can be megabytes long, so it is read
// in the background, once for all who ask, and with pauses in between. Source: proc_net(5), net/tcp.
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';

const MIN_PAUSE_MS = 50;
const MAX_PAUSE_MS = 500;
const PAUSE_FACTOR = 10;
/**
 * Ports, peer, state, queues, retransmissions, probes and the retransmission timeout. It skips the state TIME_WAIT,
 * which most rows of a busy machine have.
 */
const ROW = /:(\w{4}) (\w+):(\w{4}) (?!06)(\w\w) (\w+):(\w+) \S+ (\w+) +\d+ +(\d+)(?: \d+ \d+ \w+ (\d+))?/g;
const FIN_WAIT1 = 4;
/** In hundredths of a second. With a longer timeout, Linux gives a closed socket up before it retransmits again. */
const LAST_TIMEOUT = 3000;

/** Sockets are identified by their ports only. If several have the same, each figure is the largest. */
export interface TcpRow {
  readonly unacknowledged: number;
  readonly unread: number;
  readonly misses: number;
  /** A closed socket to the same address and port still sends output. It is `stuck` if that has gone unanswered. */
  readonly orphan?: 'stuck' | 'draining';
}

export type TcpTable = (fromPort: number, toPort: number) => TcpRow | undefined;

let next: Promise<TcpTable> | null = null;
let rested: Promise<unknown> = Promise.resolve();

/** The table as it is at some time after this call. It is empty where the system has none. */
export function tcpTable(): Promise<TcpTable> {
  next ??= rested.then(() => {
    const [beganMs, table] = [performance.now(), readTable()];
    next = null;
    rested = table.then(() => {
      const pauseMs = Math.max(MIN_PAUSE_MS, PAUSE_FACTOR * (performance.now() - beganMs));
      return sleep(Math.min(MAX_PAUSE_MS, pauseMs), null, { ref: false });
    });
    return table;
  });
  return next;
}

async function readTable(): Promise<TcpTable> {
  const rows = new Map<string, TcpRow & { readonly peer: string }>();
  const orphans = new Map<string, TcpRow['orphan']>();
  for (const file of ['/proc/net/tcp', '/proc/net/tcp6'])
    for (const match of (await readFile(file, 'latin1').catch(() => '')).matchAll(ROW)) {
      const [, from, , to, state, output, input, retransmissions] = match.map((field) => Number.parseInt(field, 16));
      const [peer, misses] = [`${match[2]} ${to}`, Math.max(retransmissions, Number(match[8]))];
      const twin = rows.get(`${from} ${to}`);
      // The FIN counts as one byte.
      if (state === FIN_WAIT1 && output > 1 && Number(match[9] ?? 0) <= LAST_TIMEOUT && orphans.get(peer) !== 'stuck')
        orphans.set(peer, misses > 0 ? 'stuck' : 'draining');
      rows.set(`${from} ${to}`, {
        peer,
        unacknowledged: Math.max(output, twin?.unacknowledged ?? 0),
        unread: Math.max(input, twin?.unread ?? 0),
        misses: Math.max(misses, twin?.misses ?? 0),
      });
    }
  return (from, to) => {
    const row = rows.get(`${from} ${to}`);
    return row && { ...row, orphan: orphans.get(row.peer) };
  };
}
