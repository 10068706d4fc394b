// The site's neighbours, each of which records what it sees of the site.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { parser } from 'mqtt-packet';
import { frameHex, RawSp } from '../../harness/raw-sp.ts';

async function serve(accept: (socket: Socket) => void): Promise<Server> {
  const server = createServer(accept).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return server;
}

function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

/** The line to the remote broker. It notes the client id of each login. */
export async function tappedLine(to: number): Promise<{ port: number; logins: string[]; close(): void }> {
  const logins: string[] = [];
  const server = await serve((near) => {
    const far = connect(to, '127.0.0.1');
    const reader = parser().on('error', () => {});
    reader.on('packet', (packet) => packet.cmd === 'connect' && logins.push(packet.clientId));
    near.on('data', (chunk) => reader.parse(chunk)).on('error', () => far.end());
    far.on('error', () => near.end());
    near.pipe(far).pipe(near);
  });
  return { port: portOf(server), logins, close: () => void server.close() };
}

/** The SP protocol number of the peer of each kind of bridge. */
export const PEER_PROTOCOLS = { pub: 0x21, sub: 0x20, push: 0x51, pull: 0x50, pair: 0x10, req: 0x31, rep: 0x30 };
export type NngKind = keyof typeof PEER_PROTOCOLS;

/** An SP peer. Like libnng, it takes a connection for a peer only after its greeting. */
export class RecordingPeer {
  /** For each connection that has greeted, the bodies that it has sent. */
  readonly pipes: string[][] = [];
  port = 0;
  private readonly kind: NngKind;
  private server: Server | null = null;
  private current: RawSp | null = null;

  constructor(kind: NngKind) {
    this.kind = kind;
  }

  get isUp(): boolean {
    return this.current?.ended === false;
  }

  async listen(): Promise<void> {
    this.server = await serve((socket) => void this.talk(new RawSp(socket)));
    this.port = portOf(this.server);
  }

  dial(): void {
    void this.talk(new RawSp(this.port));
  }

  send(text: string): void {
    this.current?.write(frameHex(text));
  }

  close(): void {
    this.server?.close();
    this.current?.destroy();
  }

  private async talk(raw: RawSp): Promise<void> {
    raw.write(`0053500000${PEER_PROTOCOLS[this.kind].toString(16)}0000`);
    if ((await raw.take(8)).length < 16) return;
    const bodies: string[] = [];
    this.pipes.push(bodies);
    this.current = raw;
    for (let head = await raw.take(8); head.length === 16; head = await raw.take(8)) {
      const body = Buffer.from(await raw.take(Number.parseInt(head, 16)), 'hex').toString('latin1');
      // A request begins with its id, which differs from run to run.
      bodies.push(this.kind === 'req' ? body.slice(4) : body);
      if (this.kind === 'req') this.send(`${body.slice(0, 4)}done`);
    }
  }
}
