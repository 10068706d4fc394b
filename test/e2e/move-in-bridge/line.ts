// The line from a bridge to its remote broker. It can be cut, and it can ask both ends whether they have handled
// everything so far, without any message or rule of its own: both answer a PUBREL for an id that is not in use.
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { type IConnectPacket, parser } from 'mqtt-packet';

const PROBE = Buffer.from([0x62, 2, 0xfd, 0xe7]);
const [CONNECT, CONNACK, PUBCOMP, PINGREQ, PINGRESP] = [1, 2, 7, 12, 13];

export interface LineEvents {
  busy(): void;
  connect(packet: IConnectPacket, from: string): void;
}

/** The length of the first packet; 0 while it is incomplete. */
function packetBytes(bytes: Buffer): number {
  for (let at = 1, length = 0; at < bytes.length; at++) {
    length += (bytes[at] & 127) * 128 ** (at - 1);
    if (bytes[at] < 128) return at + 1 + length <= bytes.length ? at + 1 + length : 0;
  }
  return 0;
}

export class Line {
  readonly port: number;
  remotePort = 0;
  private readonly events: LineEvents;
  private readonly server = createServer({ noDelay: true }, (socket) => this.serve(socket));
  private readonly sockets = new Set<Socket>();
  /** The two ends of an accepted connection. */
  private ends: Socket[] = [];

  constructor(port: number, events: LineEvents) {
    this.port = port;
    this.events = events;
  }

  /** Resolves when the remote has answered the bridge's CONNECT. */
  async reconnect(): Promise<void> {
    await once(this.server.listen(this.port, '127.0.0.1'), 'connack');
  }

  /** Refuses further connections. */
  refuse(): void {
    if (this.server.listening) this.server.close();
  }

  /** Resolves when both ends have noticed. */
  async cut(): Promise<void> {
    this.refuse();
    this.ends = [];
    await Promise.all([...this.sockets].map((socket) => new Promise((closed) => socket.end().once('close', closed))));
  }

  async ping(): Promise<void> {
    for (const socket of this.ends) {
      if (!socket.writable) continue;
      socket.write(PROBE);
      await new Promise((answered) => socket.once('answer', answered));
    }
  }

  private serve(near: Socket): void {
    const far = connect({ port: this.remotePort, host: '127.0.0.1', noDelay: true });
    const see = (packet: Buffer): void => {
      const type = packet[0] >> 4;
      if (type === CONNECT)
        parser()
          .on('packet', (parsed) => this.events.connect(parsed as IConnectPacket, near.remoteAddress ?? ''))
          .parse(packet);
      if (type === CONNACK) {
        this.ends = [near, far];
        this.server.emit('connack');
      }
      if (type !== PINGREQ && type !== PINGRESP) this.events.busy();
    };
    this.relay(near, far, see);
    this.relay(far, near, see);
  }

  private relay(from: Socket, to: Socket, see: (packet: Buffer) => void): void {
    let rest = Buffer.alloc(0);
    this.sockets.add(from);
    from.on('error', () => {});
    from.on('close', () => {
      this.sockets.delete(from);
      this.events.busy();
      from.emit('answer');
      to.end();
    });
    from.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      for (let length = packetBytes(rest); length > 0; length = packetBytes(rest)) {
        const packet = rest.subarray(0, length);
        rest = rest.subarray(length);
        if (packet[0] >> 4 === PUBCOMP && packet.readUInt16BE(2) === PROBE.readUInt16BE(2)) from.emit('answer');
        else {
          if (to.writable) to.write(packet);
          see(packet);
        }
      }
    });
  }
}
