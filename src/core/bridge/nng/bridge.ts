// One NNG bridge: a socket (link.ts), a broker client, and the halves its type needs. out.ts sends, in.ts receives,
// ask.ts and work.ts request, answer.ts replies. Rules and frames are left to the halves.
//
//   pub, push    MQTT -> out.ts -> socket
//   sub, pull    socket -> in.ts -> MQTT
//   pair         both, over one socket with one peer
//   req          MQTT requests -> ask.ts -> socket, replies back; MQTT -> queue -> work.ts -> socket, results back
//   rep          peer requests -> answer.ts -> retained messages, publishes
import { randomBytes } from 'node:crypto';
import { waitWhile } from '../../base/clock.ts';
import type { LocalClient } from '../../broker/broker.ts';
import {
  type BridgeInstance,
  type BridgeOptions,
  type BridgeStatus,
  deniedText,
  type NngBridgeOptions,
} from '../bridge.ts';
import { NngAnswer } from './answer.ts';
import { NngAsk } from './ask.ts';
import { NngIn } from './in.ts';
import { type BridgeParts, LAST_FRAMES_MS, SpLink, sameSocket } from './link.ts';
import { NngOut } from './out.ts';
import { NngWork } from './work.ts';

/** How long a stop goes on sending messages that could as well stay in their queue, if it waits for the peers. */
const KEPT_SEND_MS = 500;

export class NngBridge implements BridgeInstance {
  options: NngBridgeOptions;
  readonly clientId: string;
  private readonly parts: BridgeParts;
  private readonly link: SpLink;
  private readonly out: NngOut | null;
  private readonly in: NngIn | null;
  private readonly asks: NngAsk | null;
  private readonly work: NngWork | null;
  private readonly answers: NngAnswer | null;
  private client: LocalClient | null = null;

  constructor(options: NngBridgeOptions, parts: BridgeParts) {
    this.options = options;
    this.parts = parts;
    this.clientId = options.clientId ?? `nng-${options.name}-${randomBytes(4).toString('hex')}`;
    this.link = new SpLink(options, parts, () => (this.out ?? this.work)?.waiting().bytes ?? 0);
    this.out = 'forwards' in options ? new NngOut(options, parts, this.link) : null;
    this.in = 'subscription' in options ? new NngIn(options, parts) : null;
    this.asks = 'requests' in options ? new NngAsk(options, parts) : null;
    this.work = 'requests' in options && hasWork(options) ? new NngWork(options, parts, this.link) : null;
    this.answers = 'topics' in options ? new NngAnswer(options, parts) : null;
    this.link.watcher = this.out ?? this.work;
  }

  take(): void {
    this.client = this.parts.broker.attach({
      clientId: this.clientId,
      username: 'nngproxy_bridge',
      kind: 'bridge',
      bridge: `nng:${this.options.name}`,
      // A send-only bridge needs no read permission: the publisher was already authorized. Incoming messages are
      // checked.
      trusted: this.out !== null && this.in === null,
      recourse: this.answers === null ? 'resends' : 'tells',
    });
    this.out?.start(this.client);
    this.in?.start(this.client);
    this.asks?.start(this.client);
    this.work?.start(this.client);
    this.answers?.start(this.client);
    this.showRules();
  }

  start(): Promise<void> {
    this.out?.adopt();
    this.work?.adopt();
    return this.link.open(this.options, (socket) => {
      this.out?.attach(socket);
      this.in?.attach(socket);
      this.asks?.attach(socket);
      this.work?.attach(socket);
      this.answers?.attach(socket);
    });
  }

  change(options: BridgeOptions): boolean {
    const before = this.options;
    if (options.type === 'mqtt' || options.type !== before.type || !sameSocket(before, options)) return false;
    if (options.compat !== before.compat || hasWork(options) !== hasWork(before)) return false;
    this.options = options;
    this.link.change(before, options);
    if ('forwards' in options) this.out?.change(options);
    if ('subscription' in options) this.in?.change(options);
    if ('requests' in options) this.asks?.change(options);
    if ('requests' in options) this.work?.change(options);
    if ('topics' in options) this.answers?.change(options);
    this.showRules();
    return true;
  }

  leave(): void {
    this.out?.leave();
    this.asks?.leave();
    this.work?.leave();
  }

  async stopInput(deadlineMs: number): Promise<void> {
    // A peer takes for sent what the connection has taken. So it must learn of the stop at once, and keep the rest.
    if (this.in !== null && this.out === null) return this.closeSocket(Math.min(deadlineMs, LAST_FRAMES_MS));
    for (const half of [this.in, this.answers, this.asks]) half?.quiet();
    this.work?.queue.releasePublishers();
    if (!this.hasUnstoredWork) this.work?.quiet();
  }

  get busy(): boolean {
    return !this.link.away && (this.work?.busy === true || this.asks?.busy === true);
  }

  get hasUnstoredWork(): boolean {
    return this.work?.stores === false;
  }

  get waitsForPeers(): boolean {
    // If the bridge keeps nothing for an absent peer, its successor would drop messages for as long as it waits.
    return this.work !== null || (this.out?.keepsForAbsentPeer === true && this.link.socket?.waitsForPeers === true);
  }

  async endReplies(): Promise<void> {
    // Without a store, workers that keep up stay for the jobs that the rest of the stop brings, such as wills.
    if (this.asks !== null && (this.busy || !this.hasUnstoredWork)) await this.closeRequests();
  }

  /** A later reply might find its receivers gone. Its job stays in the queue, and a request gets its error now. */
  private closeRequests(): Promise<void> {
    this.work?.stop();
    return this.link.stop(0);
  }

  private closeSocket(deadlineMs: number): Promise<void> {
    this.in?.readToEnd();
    return this.link.stop(deadlineMs);
  }

  async stop(deadlineMs: number, replaced: boolean): Promise<void> {
    const { clock } = this.parts;
    const endMs = clock.mono() + deadlineMs;
    if (this.asks !== null) {
      void this.stopInput(deadlineMs);
      if (replaced) this.work?.quiet();
      await waitWhile(clock, deadlineMs, () => this.busy);
      await this.closeRequests();
    }
    // A pair's peer answers the frames that it still gets, and queues can keep those answers.
    if (this.out !== null) this.in?.quiet(false);
    // Half the time is for the queue, and the rest for what is on its way to the peers.
    const isKept = this.waitsForPeers && (replaced || this.out?.isAllOnDisk === true);
    await this.out?.finish(Math.min(deadlineMs / 2, isKept ? KEPT_SEND_MS : deadlineMs));
    await this.closeSocket(Math.max(0, endMs - clock.mono()));
    this.out?.stop(replaced);
    this.in?.stop();
    this.asks?.stop();
    this.answers?.stop();
  }

  status(): BridgeStatus {
    const { options, link } = this;
    const denied = this.client?.deniedTopic() ?? null;
    const rules = (this.out ?? this.in ?? this.asks ?? this.answers)?.views() ?? [];
    // Rules for work are numbered after those for requests.
    const work = (this.work?.views() ?? []).map((view) => ({ ...view, index: view.index + rules.length }));
    const waiting = (this.out ?? this.work)?.waiting();
    return {
      type: options.type,
      name: options.name,
      enabled: options.enable,
      // denied: the peers are healthy, but their messages are not authorized.
      state: denied !== null && link.state() !== 'error' ? 'denied' : link.state(),
      lastError: link.lastError() ?? deniedText(denied) ?? link.silence ?? link.mistake.text,
      options,
      clientId: this.clientId,
      endpoints: link.endpoints(),
      peers: link.socket?.pipes() ?? [],
      rules: [...rules, ...work],
      ...(this.out !== null && this.in !== null ? { taking: this.in.views() } : {}),
      ...(waiting === undefined ? {} : { waiting }),
      disconnects: link.disconnects.value,
      ...(this.work === null ? {} : { crashes: this.work.crashCount, replies: this.work.replyCounts() }),
      refused: link.socket?.stats.refused ?? 0,
      unmatched: this.in?.unmatched.value ?? 0,
      ...(this.in === null ? {} : { lastUnmatched: this.in.lastUnmatched }),
      dropped: this.out === null ? 0 : (link.socket?.stats.dropped ?? 0),
    };
  }

  /** What sends the messages that a gateway rule routes here; null if this bridge does not send. */
  get sender(): NngOut | null {
    return this.client === null ? null : this.out;
  }

  private showRules(): void {
    const { name, type, compat } = this.options;
    const halves = [this.out, this.in, this.asks, this.work, this.answers];
    const rules = halves.flatMap((half) => half?.describe() ?? []);
    this.parts.log('info', 'NNG-RULES', { bridge: name, type, clientid: this.clientId, compat, rules });
  }
}

function hasWork(options: NngBridgeOptions): boolean {
  return options.type === 'req' && (options.work ?? []).length > 0;
}
