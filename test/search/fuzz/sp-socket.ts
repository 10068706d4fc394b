// Fuzz target: a socket of any Scalability Protocol whose peers greet, send frames with any routing header, echo, stop
// reading and leave, while its owner sends, asks and answers. Invariants: nothing is thrown; no body is above the
// limit; peers get a greeting and whole frames; each request ends exactly once; no pipe outlives its peer.
import assert from 'node:assert/strict';
import { BlockPool } from '../../../src/core/base/bytes/writer.ts';
import { Turn } from '../../../src/core/base/flow/turn.ts';
import { nativeDriver } from '../../../src/core/sp/native.ts';
import { PROTOCOLS } from '../../../src/core/sp/protocol.ts';
import type { Protocol, SendReply, SpSocket } from '../../../src/core/sp/sp.ts';
import { SpFrameReader } from '../../../src/core/sp/wire.ts';
import { MemoryNetwork } from '../../../src/core/transport/memory.ts';
import type { Connection } from '../../../src/core/transport/transport.ts';
import { spTransports } from '../../../src/gateway/transports.ts';
import { FakeClock } from '../../harness/clock.ts';
import { type FuzzTarget, pieces } from '../../harness/fuzz.ts';
import { settled } from '../../harness/proxy-parts.ts';
import type { Random } from '../../harness/random.ts';
import { frameHex } from '../../harness/raw-sp.ts';
import { SP_DEFAULTS, sendText } from '../../harness/sp-sockets.ts';

const LIMIT = 200;
const LARGEST_SENT = 70_000;
const MOST_STEPS = 60;
/** Hop counts, hops and request numbers. */
const WORDS = ['\0\0\0\x01', '\x80\0\0\x01', '\0\0\0\0', '\0\0\0\xff', '\xff\xff\xff\xff'];

function greeting(protocol: number): Buffer {
  return Buffer.of(0, 0x53, 0x50, 0, 0, protocol, 0, 0);
}

class Peer {
  readonly connection: Connection;
  /** The last frame that it got: sent back, it answers a request. */
  last = '';
  closed = false;

  constructor(connection: Connection, protocol: Protocol) {
    this.connection = connection;
    const frames = new SpFrameReader(false, LARGEST_SENT + 100, (bytes, start, end) => {
      this.last = Buffer.from(bytes.subarray(start, end)).toString('latin1');
      return true;
    });
    let skip = 8;
    connection.onData((chunk) => {
      if (skip > 0) assert(greeting(PROTOCOLS[protocol].number).equals(chunk.subarray(0, skip)));
      assert.equal(frames.push(chunk, skip), null);
      skip = 0;
    });
    connection.onClose(() => {
      this.closed = true;
    });
  }

  write(bytes: Buffer, random: Random): void {
    for (const piece of pieces(random.below(16) === 1 ? random.mutated(bytes) : bytes, random))
      this.connection.write(piece, () => {});
  }

  send(random: Random): void {
    const header = random.pick(WORDS).repeat(random.pick([0, 0, 1, 8, 9])) + random.pick([...WORDS, '']);
    const body = random.below(3) === 0 ? this.last : header + 'a'.repeat(random.pick([3, 0, LIMIT - 4, LIMIT + 1]));
    this.write(Buffer.from(frameHex(body.slice(0, 2 * LIMIT)).repeat(random.pick([1, 2, 9])), 'hex'), random);
  }
}

/** Actions of the socket's owner. `ends` counts how often each request has ended. */
function ownerSteps(socket: SpSocket, ends: number[], random: Random): (() => unknown)[] {
  const answers: SendReply[] = [];
  const check = (bytes: Uint8Array, start: number, end: number): void =>
    assert(start <= end && end <= bytes.length && end - start <= LIMIT + PROTOCOLS[socket.protocol].headerBytes);
  const body = (): string => 'b'.repeat(random.pick([1, 0, 150, LARGEST_SENT]));
  socket.onMessage(check);
  if (socket.protocol === 'sub0') socket.subscribe(Buffer.from(random.pick(['', 'a'])));
  if (random.below(2) === 0) socket.onRequest?.((_bytes, _start, _end, answer) => answers.push(answer));
  const ask = (): void => {
    const at = ends.push(0) - 1;
    if (!socket.request?.(Buffer.from(body()), random.pick([0, 500]), { reply: check, ended: () => ends[at]++ }))
      ends.pop();
  };
  return [
    ask,
    () => sendText(socket, body()),
    () => answers[random.below(4)]?.(Buffer.from(body())),
    () => (random.below(3) === 1 ? socket.pause() : socket.resume()),
  ];
}

export const target: FuzzTarget = {
  async once(random) {
    const [network, clock] = [new MemoryNetwork(), new FakeClock()];
    const protocol = random.pick(Object.keys(PROTOCOLS) as Protocol[]);
    const overflow = random.pick(['drop_oldest', 'drop_newest', 'block'] as const);
    const driver = nativeDriver({ transports: spTransports(network), clock, turn: new Turn(), pool: new BlockPool() });
    const socket = driver.open(protocol, { ...SP_DEFAULTS, recvMaxSize: LIMIT, sendBuffer: 100_000, overflow });
    const ends: number[] = [];
    const steps = ownerSteps(socket, ends, random);
    const peers: Peer[] = [];
    socket.listen('inproc://s');
    await settled(2);
    for (let step = 0, kind = 1; kind !== 0 && step < MOST_STEPS; step++, kind = random.below(48)) {
      const who = random.below(3);
      if (peers[who]?.closed !== false) {
        peers[who] = new Peer(network.dial('s'), protocol);
        peers[who].write(greeting(PROTOCOLS[protocol].peer), random);
      }
      if (kind < 14) peers[who].send(random);
      else if (kind < 38) random.pick(steps)();
      else if (kind < 46) peers[who].connection[random.pick(['pause', 'resume', 'destroy'] as const)]();
      else clock.advance(random.pick([600, 61_000]));
      await settled(random.below(3));
    }
    socket.resume();
    for (const peer of peers) peer?.connection.destroy(true);
    await settled();
    assert.deepEqual(socket.pipes(), []);
    await Promise.all([socket.stop(0), clock.advanceAsync(10)]);
    assert(
      ends.every((count) => count === 1),
      `requests have ended ${ends} times`,
    );
  },
};
