// Sockets that send through one network interface, whatever the routes prefer. A source address alone does not do that:
// Linux chooses the way out by the destination. Source: socket(7), SO_BINDTODEVICE.
import { Socket, type SocketConstructorOpts } from 'node:net';
import { errorCode, errorText } from '../base/errors.ts';
import { type Libc, loadLibc } from '../base/system/libc.ts';

const [AF_INET, AF_INET6] = [2, 10];
const [SOL_SOCKET, SO_BINDTODEVICE] = [1, 25];

/** Makes unconnected sockets. Throws if the interface does not exist. */
export type DeviceSockets = (device: string, family: number, options: SocketConstructorOpts) => Socket;

function open(libc: Libc, device: string, family: number, options: SocketConstructorOpts): Socket {
  const fd = libc.streamSocket(family === 6 ? AF_INET6 : AF_INET);
  // An alias such as eth0:1 is an address of eth0.
  const name = Buffer.from(device.split(':')[0]);
  if (libc.setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, name, name.length) < 0) throw libc.failure('setsockopt', fd);
  // Node.js would otherwise read at once, which fails before connect().
  return new Socket({ ...options, fd, manualStart: true } as SocketConstructorOpts);
}

/** The means to bind sockets to an interface, or why this process lacks them. */
export async function deviceSockets(): Promise<DeviceSockets | string> {
  if (process.platform !== 'linux') return 'only Linux can bind a socket to an interface';
  try {
    const libc = await loadLibc('bindInterface');
    open(libc, 'lo', 4, {}).destroy();
    return (device, family, options) => open(libc, device, family, options);
  } catch (error) {
    if (errorCode(error) !== 'EPERM') return errorText(error).split('\n', 1)[0];
    return 'binding a socket to an interface needs Linux 5.7, or the capability CAP_NET_RAW';
  }
}
