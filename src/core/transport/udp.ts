// Datagram sockets for the proxy's `protocol = udp`. One is bound for the clients, and each session has one connected
// to its server. Built by gateway/transports.ts. A datagram that cannot be sent is lost; errors are reported to
// onError. Source: RFC 768; udp(7) (a connected socket is notified when the remote port is closed).
import { createSocket, type Socket } from 'node:dgram';
import { isIPv4, isIPv6 } from 'node:net';
import { dialError } from '../outbound/attempt.ts';
import { formatHostPort, plainAddress } from './address.ts';
import { bindError } from './ports.ts';
import { bareHost } from './tcp.ts';
import type { DatagramSocket } from './transport.ts';

class UdpSocket implements DatagramSocket {
  readonly local: string;
  readonly port: number;
  private readonly socket: Socket;
  private readonly connected: boolean;
  /** IPv4 clients of an IPv6 socket have mapped addresses; this class reports and accepts the plain form. */
  private readonly mapped: boolean;
  private open = true;
  private unsent: () => void = () => {};
  private readonly sent = (error: Error | null): void => {
    if (error !== null) this.unsent();
  };

  constructor(socket: Socket, connected: boolean) {
    const { address, port, family } = socket.address();
    this.local = formatHostPort(plainAddress(address), port);
    this.port = port;
    this.socket = socket;
    this.connected = connected;
    this.mapped = family === 'IPv6';
  }

  send(bytes: Buffer, port?: number, address?: string): void {
    const to = this.mapped && isIPv4(address ?? '') ? `::ffff:${address}` : address;
    if (this.open && this.connected) this.socket.send(bytes, this.sent);
    // Source port 0 means that the sender takes no reply (RFC 768); dgram throws for it.
    else if (this.open && port) this.socket.send(bytes, port, to, this.sent);
    else this.unsent();
  }

  onUnsent(handler: () => void): void {
    this.unsent = handler;
  }

  onMessage(handler: (bytes: Buffer, address: string, port: number) => void): void {
    this.socket.on('message', (bytes, from) => handler(bytes, plainAddress(from.address), from.port));
  }

  onError(handler: (error: Error) => void): void {
    this.socket.on('error', handler);
  }

  close(): void {
    if (!this.open) return;
    this.open = false;
    this.socket.close();
  }
}

/** Listens for datagrams on a host (a name, an address, "*") and port, 0 = any. Rejects with TRANSPORT-BIND. */
export async function bindUdp(host: string, port: number): Promise<DatagramSocket> {
  const bare = bareHost(host);
  const socket = createSocket({ type: bare === '*' || isIPv6(bare) ? 'udp6' : 'udp4' });
  try {
    await settled(socket, (done) => socket.bind({ address: bare === '*' ? '::' : bare, port }, done));
  } catch (error) {
    socket.close();
    throw bindError(formatHostPort(bare, port), error);
  }
  return new UdpSocket(socket, false);
}

/** Opens a socket connected to one address. Rejects with TRANSPORT-DIAL. */
export async function connectUdp(address: string, port: number): Promise<DatagramSocket> {
  const socket = createSocket({ type: isIPv6(address) ? 'udp6' : 'udp4' });
  try {
    await settled(socket, (done) => socket.connect(port, address, done));
  } catch (error) {
    socket.close();
    throw dialError(formatHostPort(address, port), error);
  }
  return new UdpSocket(socket, true);
}

function settled(socket: Socket, begin: (done: (error?: Error) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once('error', reject);
    // dgram reports a failed connect() to its callback, not as an event.
    begin((error) => {
      socket.removeListener('error', reject);
      if (error) reject(error);
      else resolve();
    });
  });
}
