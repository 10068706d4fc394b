// What the kernel tells about our own end of a connection, through koffi. null always stands for "unknown".
// Sources: tcp(7), unix(7), socket(7), poll(2).
import { optionalLibc } from '../../base/system/libc.ts';

const SIOCOUTQ = 0x5411;
const [SOL_SOCKET, SO_KEEPALIVE, SO_LINGER] = [1, 9, 13];
const [IPPROTO_TCP, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_INFO, TCP_USER_TIMEOUT] = [6, 4, 5, 11, 18];
const TCP_ESTABLISHED = 1;
const WEEK_MS = 7 * 86_400_000;
const MAX_PROBE_INTERVAL_SECONDS = 10;

/**
 * Over TCP, the bytes that are not acknowledged. On a Unix socket, the memory of the writes that the peer has not read
 * whole, which is more than their bytes.
 */
export function pendingOutput(descriptor: number): number | null {
  const bytes = new Int32Array(1);
  return optionalLibc('unsentLimit')?.ioctl(descriptor, SIOCOUTQ, bytes) === 0 ? bytes[0] : null;
}

/** Whether the connection is over, which Node.js learns only at its next read. */
export function hasHungUp(descriptor: number): boolean {
  // A struct pollfd that asks for no event still gets POLLHUP and POLLERR.
  return optionalLibc()?.poll(Int32Array.of(descriptor, 0), 1, 0) !== 0;
}

interface TcpInfo {
  readonly isOpen: boolean;
  /** Retransmissions or probes in a row that are unanswered. The count wraps at 256. */
  readonly misses: number;
  /** The time since the peer's last packet. */
  readonly silentMs: number;
  /** The time from the peer's last data to its last packet, such as FIN. */
  readonly lingeredMs: number;
}

export function tcpInfo(descriptor: number): TcpInfo | null {
  // The words 13 and 14 of struct tcp_info are tcpi_last_data_recv and tcpi_last_ack_recv.
  const words = new Uint32Array(15);
  const info = new Uint8Array(words.buffer);
  if (optionalLibc()?.getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, info, Uint32Array.of(info.length)) !== 0)
    return null;
  const [state, , retransmissions, probes] = info;
  const misses = Math.max(retransmissions, probes);
  return { isOpen: state === TCP_ESTABLISHED, misses, silentMs: words[14], lingeredMs: words[13] - words[14] };
}

export function setResetOnClose(descriptor: number, resets: boolean): void {
  setOption(descriptor, SOL_SOCKET, SO_LINGER, Number(resets), 0);
}

/** TCP_USER_TIMEOUT replaces the limits on both probes and retransmissions. Returns false if it cannot be set. */
export function setPatientKeepAlive(descriptor: number, idleSeconds: number): boolean {
  return (
    setOption(descriptor, IPPROTO_TCP, TCP_USER_TIMEOUT, WEEK_MS) &&
    setOption(descriptor, SOL_SOCKET, SO_KEEPALIVE, 1) &&
    setOption(descriptor, IPPROTO_TCP, TCP_KEEPINTVL, Math.min(idleSeconds, MAX_PROBE_INTERVAL_SECONDS)) &&
    setOption(descriptor, IPPROTO_TCP, TCP_KEEPIDLE, idleSeconds)
  );
}

function setOption(descriptor: number, level: number, name: number, ...words: number[]): boolean {
  const value = new Uint8Array(Int32Array.from(words).buffer);
  return optionalLibc()?.setsockopt(descriptor, level, name, value, value.length) === 0;
}
