// A pull0 or pair0 process that reads its socket itself, so that a story decides what it has read.
import { once } from 'node:events';
import { readSync } from 'node:fs';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { descriptorOf } from '../../../src/core/transport/socket.ts';
import { HELLO } from '../../harness/raw-sp.ts';

export type Pace = 'quick' | 'slow' | 'hung';
/** The bytes that it reads in each tick. */
const BYTES: Record<Pace, number> = { quick: 1 << 22, slow: 2048, hung: 0 };
const TICK_MS = 2;

interface Line {
  readonly socket: Socket;
  /** Bytes of the gateway's greeting that are still to come. */
  greeting: number;
  rest: Buffer;
}

export class Puller {
  pace: Pace = 'quick';
  /** The number in each frame that it has read. */
  readonly got: number[] = [];
  private readonly address: { path: string } | { port: number; host: string };
  /** It reads the oldest to its end first. */
  private readonly lines: Line[] = [];
  private readonly buffer = Buffer.alloc(BYTES.quick);
  private readonly timer = setInterval(() => this.tick(), TICK_MS);
  private readonly greeting: string;
  private server: Server | null = null;
  private dials = false;

  /** @param where the path of a Unix socket, or a port */
  constructor(where: string | number, greeting: string = HELLO.pull) {
    this.greeting = greeting;
    this.address = typeof where === 'string' ? { path: where } : { port: where, host: '127.0.0.1' };
  }

  get isConnected(): boolean {
    return this.lines.at(-1)?.greeting === 0;
  }

  dial(): void {
    this.dials = true;
  }

  async listen(): Promise<void> {
    this.server = createServer({ pauseOnConnect: true }, (socket) => this.greet(socket));
    await once(this.server.listen(this.address), 'listening');
  }

  /** Ends its connections as the kernel does for a process that is killed, and starts again. */
  kill(): void {
    for (const { socket } of this.lines.splice(0))
      if ('port' in this.address && !socket.connecting && !socket.destroyed) socket.resetAndDestroy();
      else socket.destroy();
  }

  close(): void {
    clearInterval(this.timer);
    this.server?.close();
    this.kill();
  }

  private greet(socket: Socket): void {
    socket.on('error', () => {}).write(Buffer.from(this.greeting, 'hex'));
    this.lines.push({ socket, greeting: 8, rest: Buffer.alloc(0) });
  }

  private tick(): void {
    const [line] = this.lines;
    if (this.pace === 'hung') return;
    if (line === undefined && this.dials) this.greet(connect(this.address).pause());
    if (line !== undefined && this.read(line, BYTES[this.pace]) === null) this.lines.shift()?.socket.destroy();
  }

  /** Returns the number of bytes, or null at the end of the connection. */
  private read(line: Line, maxBytes: number): number | null {
    if (line.socket.destroyed) return null;
    if (line.socket.connecting) return 0;
    let count: number;
    try {
      count = readSync(descriptorOf(line.socket), this.buffer, 0, maxBytes, null);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === 'EAGAIN' ? 0 : null;
    }
    const skipped = Math.min(line.greeting, count);
    const head = 'path' in this.address ? 9 : 8;
    let bytes = Buffer.concat([line.rest, this.buffer.subarray(skipped, count)]);
    while (bytes.length >= head && bytes.length >= head + bytes.readUInt32BE(head - 4)) {
      this.got.push(Number.parseInt(bytes.toString('latin1', head, head + 12), 10));
      bytes = bytes.subarray(head + bytes.readUInt32BE(head - 4));
    }
    line.greeting -= skipped;
    line.rest = bytes;
    return count === 0 ? null : count;
  }
}
