// Lets the send buffer of a Unix socket grow, as Linux does by itself only for TCP. The default of 208 KB is less than
// a picture, whose rest then costs further system calls and a wake-up. Source: socket(7) and unix(7), SO_SNDBUF.
import { loadLibc } from '../base/libc.ts';

const [SOL_SOCKET, SO_SNDBUF] = [1, 7];
export const USUAL_SEND_BYTES = 212_992;
/** Linux grants twice this, or twice net.core.wmem_max if that is less. */
const ASKED_BYTES = 512 * 1024;

/** Does nothing where that is not possible. @param descriptor returns -1 once the socket is closed */
export async function widenSendBuffer(descriptor: () => number): Promise<void> {
  const libc = process.platform === 'linux' ? await loadLibc('a larger send buffer needs').catch(() => null) : null;
  const size = new Int32Array(1);
  const value = new Uint8Array(size.buffer);
  libc?.getsockopt(descriptor(), SOL_SOCKET, SO_SNDBUF, value, Uint32Array.of(value.length));
  // An operator may have raised net.core.wmem_default.
  if (size[0] >= ASKED_BYTES) return;
  size[0] = ASKED_BYTES;
  libc?.setsockopt(descriptor(), SOL_SOCKET, SO_SNDBUF, value, value.length);
}
