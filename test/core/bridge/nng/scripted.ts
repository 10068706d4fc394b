// One NNG bridge on the fake clock, between the stub broker and a socket whose peers do only what the test says.
import { onTestFinished, vi } from 'vitest';
import type { FlowLabel, Reprioritize } from '../../../../src/core/base/flow/fair-backlog.ts';
import type { ForwardOptions, NngBridgeOptions, PubBridgeOptions } from '../../../../src/core/bridge/bridge.ts';
import { NngBridge } from '../../../../src/core/bridge/nng/bridge.ts';
import { protocolOf, queueName } from '../../../../src/core/bridge/nng/link.ts';
import { joinFrame } from '../../../../src/core/bridge/nng/rules.ts';
import { Taps } from '../../../../src/core/bridge/nng/taps.ts';
import type { LocalClient } from '../../../../src/core/broker/broker.ts';
import { type Hold, Message, Publication } from '../../../../src/core/mqtt/message.ts';
import type { Queue } from '../../../../src/core/queue/queue.ts';
import { BasicSocket } from '../../../../src/core/sp/basic-socket.ts';
import type {
  OnDisplaced,
  OnMessage,
  PipeGate,
  PipeView,
  Protocol,
  Receipt,
  SpDriver,
  SpEvent,
  SpSocket,
} from '../../../../src/core/sp/sp.ts';
import type { QueueStore } from '../../../../src/core/store/store.ts';
import { BridgeBench, pubBridge } from '../../../harness/bridges.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { CLIENT } from '../../../harness/stub-broker.ts';

const nothing = (): void => {};

class ScriptedPeer implements PipeView, PipeGate {
  readonly id = 1;
  readonly url: string;
  readonly remote = 'peer';
  readonly since = 0;
  readonly queuedBytes = 0;
  readonly messagesReceived = 0;
  readonly dropped = 0;
  readonly frames: string[] = [];
  /** The live frames that wait behind its gate; null while that is open. */
  held: string[] | null = null;

  constructor(url: string) {
    this.url = url;
  }

  get messagesSent(): number {
    return this.frames.length;
  }

  hold(): void {
    this.held = [];
  }

  pass(): 'sent' | 'empty' {
    const frame = this.held?.shift();
    if (frame === undefined) return 'empty';
    this.frames.push(frame);
    return 'sent';
  }

  open(): void {
    this.frames.push(...(this.held ?? []));
    this.held = null;
  }

  takes(): boolean {
    return true;
  }

  send(head: Uint8Array, body: Uint8Array, start: number, end: number): void {
    this.frames.push(joinFrame(head, body, start, end).toString());
  }
}

/** Sends each frame to all its peers, whatever its protocol is. */
class ScriptedSocket extends BasicSocket implements SpSocket {
  readonly protocol: Protocol;
  readonly knowsPeers: boolean = true;
  /** All that send() has accepted. */
  readonly frames: string[] = [];
  readonly labels: Partial<FlowLabel>[] = [];
  /** The largest frame that would leave at once. At 0, send() refuses too. */
  roomBytes = Number.POSITIVE_INFINITY;
  /** The state of every receipt. */
  receipts: ReturnType<Receipt['state']> = 'waiting';
  paused = false;
  displace: OnDisplaced = nothing;
  override readonly reprioritize = vi.fn<(priorityOf: Reprioritize) => void>();
  override readonly liftSendLimits = vi.fn();
  readonly subscribe = vi.fn();
  readonly unsubscribe = nothing;
  readonly listen = nothing;
  readonly dial = nothing;
  readonly endpoints = () => [];
  private peers: ScriptedPeer[] = [];
  private emit: (event: SpEvent) => void = nothing;
  deliver: OnMessage = nothing;

  constructor(protocol: Protocol) {
    super();
    this.protocol = protocol;
  }

  // ---- for the test

  /** Only a peer on inproc is served at once; any other is on probation first. */
  join(url = 'inproc://peer'): ScriptedPeer {
    const pipe = new ScriptedPeer(url);
    this.peers.push(pipe);
    this.emit({ kind: 'pipe-up', pipe });
    return pipe;
  }

  leave(pipe: ScriptedPeer, reason = 'closed'): void {
    this.peers = this.peers.filter((peer) => peer !== pipe);
    this.emit({ kind: 'pipe-down', pipe, reason });
  }

  /** Each frame lies inside a larger chunk, which is overwritten afterwards. */
  receive(...frames: string[]): void {
    for (const frame of frames) {
      const chunk = Buffer.from(`##${frame}##`, 'latin1');
      this.deliver(chunk, 2, chunk.length - 2, new ScriptedPeer('inproc://peer'));
      chunk.fill('?');
    }
  }

  // ---- for the bridge

  override onEvent(handler: (event: SpEvent) => void): void {
    this.emit = handler;
  }

  override onMessage(handler: OnMessage): void {
    this.deliver = handler;
  }

  override readonly onDisplaced = (handler: OnDisplaced): void => {
    this.displace = handler;
  };

  send(head: Uint8Array, body: Uint8Array, start: number, end: number, _shared?: unknown, label?: FlowLabel): boolean {
    if (this.roomBytes === 0) return false;
    const frame = joinFrame(head, body, start, end).toString();
    this.frames.push(frame);
    this.labels.push({ ...label });
    for (const peer of this.peers) (peer.held ?? peer.frames).push(frame);
    return true;
  }

  ready(bytes: number): boolean {
    return bytes <= this.roomBytes;
  }

  receipt(): Receipt {
    return { state: () => this.receipts };
  }

  override readonly gateOf = (pipe: PipeView): PipeGate | undefined => this.peers.find((peer) => peer === pipe);

  pipes(): PipeView[] {
    return this.peers;
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
  }

  async close(): Promise<void> {}

  async stop(): Promise<void> {
    for (const peer of this.peers) this.leave(peer, 'stopped');
  }
}

/** What sets the socket of `driver = nanomsg` apart. */
export const BASIC_DRIVER: Partial<SpSocket> = {
  knowsPeers: false,
  onDisplaced: nothing,
  reprioritize: nothing,
  liftSendLimits: nothing,
};

interface Surroundings {
  readonly store?: QueueStore;
  readonly socket?: Partial<SpSocket>;
  /** Payloads by topic. */
  readonly retained?: Record<string, string>;
}

/** Starts a bridge, which is stopped when the test ends. */
export async function scripted(options: NngBridgeOptions, around: Surroundings = {}) {
  const bench = new BridgeBench();
  const { broker, metrics } = bench;
  const clock = new FakeClock();
  const taps = new Taps();
  const attach = vi.spyOn(broker, 'attach');
  bench.useClock(clock, around.store);
  for (const [topic, payload] of Object.entries(around.retained ?? {})) broker.store(topic, payload);

  /** An instance that takes messages, but has not opened its socket. */
  const instance = () => {
    const socket = new ScriptedSocket(protocolOf(options));
    Object.assign(socket, around.socket);
    const driver: SpDriver = { name: 'native', open: () => socket, supports: () => true };
    const bridge = new NngBridge(options, { ...bench.parts, taps, driver: () => driver });
    onTestFinished(() => bridge.stop(0, false));
    bridge.take();
    return { bridge, socket };
  };
  const { bridge, socket } = instance();
  await bridge.start();
  return {
    bridge,
    socket,
    broker,
    clock,
    metrics,
    taps,
    instance,
    turn: bench.parts.turn,
    queues: bench.queues,
    /** Only a bridge that sends has one. */
    queue: bench.queues.find(queueName(options)) as Queue,
    client: attach.mock.results[0].value as LocalClient,
    counts: (rule = 0) => bridge.status().rules[rule],
    warnings: () => bench.lines.filter(({ level }) => level === 'warn').map(({ id, fields }) => ({ id, ...fields })),
    /** Ends all receipts, and lets the bridge notice. */
    confirm(): Promise<void> {
      socket.receipts = 'taken';
      return clock.advanceAsync(20);
    },
  };
}

/** The push bridge "p" with its default, `overflow = block`. */
export function pushBridge(forwards: ForwardOptions[], more: Partial<PubBridgeOptions> = {}): PubBridgeOptions {
  return pubBridge('p', forwards, { type: 'push', overflow: 'block', ...more });
}

/** A message of QoS 1. A buffer is not copied. */
export function messageOf(topic: string, payload: string | Buffer = 'x', origin = CLIENT): Message {
  return new Message(topic, typeof payload === 'string' ? Buffer.from(payload) : payload, 1, false, null, 0, origin);
}

export function publicationOf(message: Message): Publication {
  const publication = new Publication(message.origin);
  publication.load(message);
  return publication;
}

/** The reason code that a publisher gets, unless it still waits. */
export function answerOf(hold: Hold | null): number | 'waits' {
  return hold?.open ? 'waits' : (hold?.outcome ?? 0);
}
