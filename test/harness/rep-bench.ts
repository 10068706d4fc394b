// The answering half of a rep bridge over a stub broker, without a network: requests are function calls.
import type { Pace } from '../../src/core/base/flow/pace.ts';
import { NngAnswer } from '../../src/core/bridge/nng/answer.ts';
import type { OnRequest, PipeView, SpSocket } from '../../src/core/sp/sp.ts';
import { BridgeBench, COMMON } from './bridges.ts';
import type { StubBroker } from './stub-broker.ts';

export class RepBench {
  readonly broker: StubBroker;
  readonly half: NngAnswer;
  readonly replies: string[] = [];
  paused = false;
  private handler: OnRequest | null = null;

  private readonly peer = { id: 1 } as PipeView;
  private lastId = 0;

  constructor(pace?: Pace) {
    const { broker, parts } = new BridgeBench();
    if (pace !== undefined) parts.turn.pace = pace;
    this.broker = broker;
    this.half = new NngAnswer(
      { ...COMMON, type: 'rep', name: 'r', urls: [], topics: ['state/#'], publish: true },
      { ...parts, retained: () => broker.retained.values() },
    );
    const socket: Partial<SpSocket> = {
      onRequest: (handler) => {
        this.handler = handler;
      },
      pause: () => {
        this.paused = true;
      },
      resume: () => {
        this.paused = false;
      },
    };
    this.half.start(broker.attach({ clientId: 'r', username: null, kind: 'bridge', bridge: 'nng:r', trusted: false }));
    this.half.attach(socket as SpSocket);
  }

  request(body: string | Uint8Array, id = ++this.lastId): void {
    const bytes = Buffer.from(body);
    const from = { peer: this.peer, backtrace: Buffer.from(String(id)) };
    this.handler?.(bytes, 0, bytes.length, (reply) => this.replies.push(Buffer.from(reply).toString()) > 0, from);
  }
}
