// A bare peer for SP sockets: writes any bytes to a TCP port or Unix path and collects the response.
import { connect, type Socket } from 'node:net';
import { Conditions } from './wait.ts';

export class RawSp {
  readonly socket: Socket;
  private chunks: Buffer[] = [];
  ended = false;
  private readonly conditions = new Conditions();

  constructor(where: number | string | Socket) {
    this.socket =
      typeof where === 'object' ? where : typeof where === 'number' ? connect(where, '127.0.0.1') : connect(where);
    this.socket.on('error', () => {});
    this.socket.on('data', (chunk: Buffer) => {
      this.chunks.push(chunk);
      this.conditions.check();
    });
    const end = (): void => {
      this.ended = true;
      this.conditions.check();
    };
    this.socket.on('end', end);
    this.socket.on('close', end);
  }

  /** Received and not yet taken; joined on demand, because joining for each chunk is quadratic. */
  get bytes(): Buffer {
    if (this.chunks.length !== 1) this.chunks = [Buffer.concat(this.chunks)];
    return this.chunks[0];
  }

  set bytes(rest: Buffer) {
    this.chunks = [rest];
  }

  write(hex: string): void {
    this.socket.write(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
  }

  until(done: () => boolean): Promise<void> {
    return this.conditions.wait(done);
  }

  async take(count: number): Promise<string> {
    await this.until(() => this.bytes.length >= count || this.ended);
    const got = this.bytes.subarray(0, count).toString('hex');
    this.bytes = this.bytes.subarray(count);
    return got;
  }

  closed(): Promise<void> {
    return this.until(() => this.ended);
  }

  destroy(): void {
    this.socket.destroy();
  }
}

export const HELLO = {
  pub: '0053500000200000',
  sub: '0053500000210000',
  req: '0053500000300000',
  rep: '0053500000310000',
  push: '0053500000500000',
  pull: '0053500000510000',
  pair0: '0053500000100000',
  pair1: '0053500000110000',
} as const;

/** One tcp frame, as hex. */
export function frameHex(text: string, ipc = false): string {
  const length = Buffer.alloc(8);
  length.writeBigUInt64BE(BigInt(Buffer.byteLength(text, 'latin1')));
  return (ipc ? '01' : '') + length.toString('hex') + Buffer.from(text, 'latin1').toString('hex');
}
