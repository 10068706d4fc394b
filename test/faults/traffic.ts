// Clients that keep running through any fault, and a check of their delivery guarantees. Used by faults.test.ts.
// Publishers speak 3.1.1, which has no refusal: each message is sent until it is acknowledged, so none may be missing.
import { expect } from 'vitest';
import { KillClient, SLOW_MS } from '../harness/kill-client.ts';
import type { KillGateway } from '../harness/kill-gateway.ts';

const POLL = { interval: 20, timeout: 60_000 };

export class Traffic {
  private readonly gateway: KillGateway;
  private readonly publishers: KillClient[];
  /** One is connected, the other comes back at the end only. */
  private readonly receivers = (['present', 'away'] as const).map(
    (clientId) => new KillClient({ clientId, version: 5, subscriptions: [{ topicFilter: 'load/#', qos: 2 }] }),
  );
  private active: KillClient[] = [];

  /** @param largeBytes size of every eighth payload */
  constructor(gateway: KillGateway, largeBytes = 5000) {
    this.gateway = gateway;
    this.publishers = ([1, 2] as const).map((qos) => {
      const body = (n: number): string => 'x'.repeat(n % 8 === 0 ? largeBytes : 20);
      const publishes = { topic: () => `load/${qos}`, body, qos, retain: false, window: 5, everyMs: 10 };
      return new KillClient({ clientId: `p${qos}`, version: 4, publishes });
    });
  }

  get acknowledgedCount(): number {
    return this.publishers.reduce((sum, client) => sum + client.acknowledged.size, 0);
  }

  get qos2Count(): number {
    return this.publishers[1].last;
  }

  async begin(): Promise<void> {
    this.active = [...this.publishers, ...this.receivers];
    await this.until(() => this.active.every((client) => client.online));
    this.active.pop()?.cut();
    for (const client of this.publishers) client.publish(true);
    await this.progress();
  }

  /** Waits, reconnecting clients that have lost their connection. */
  async until(done: () => boolean): Promise<void> {
    const look = (): boolean | string => {
      for (const client of this.active) if (!client.connected) client.connect(this.gateway.port);
      return done() || this.gateway.log.slice(-2000);
    };
    await expect.poll(look, POLL).toBe(true);
  }

  /** Waits until each publisher has received more acknowledgements than can be in flight now. */
  progress(): Promise<void> {
    const goals = this.publishers.map((client) => client.last + 5);
    return this.until(() => this.publishers.every((client, i) => client.acknowledged.has(goals[i])));
  }

  /** The publishers report slowly from now on; resolves when each has sent a few such messages. */
  slowDown(): Promise<void> {
    const goals = this.publishers.map((client) => client.last + 3);
    for (const [i, client] of this.publishers.entries()) client.slowMs = SLOW_MS + 70 * i;
    return this.until(() => this.publishers.every((client, i) => client.last >= goals[i]));
  }

  cut(): void {
    for (const client of this.active) client.cut();
  }

  /** Drains the traffic and checks it: complete, in order, QoS 2 exactly once, no session lost. */
  async check(): Promise<void> {
    const { publishers, receivers } = this;
    this.active = [...publishers, ...receivers];
    for (const client of publishers) client.publish(false);
    await this.until(() => publishers.every((client) => client.settled));
    for (const receiver of receivers)
      for (const { options, last } of publishers) {
        const got = (): number[] => receiver.received.filter(({ from }) => from === options.clientId).map(({ n }) => n);
        await this.until(() => got().includes(last));
        const numbers = options.publishes?.qos === 2 ? got() : [...new Set(got())];
        expect(numbers, `${options.clientId} at ${receiver.options.clientId}`).toEqual(
          Array.from({ length: last }, (_, i) => i + 1),
        );
      }
    const complaints = this.active.flatMap((client) => client.complaints);
    // Being refused or disconnected with a reason is allowed.
    expect(complaints.filter((text) => !/CONNACK|DISCONNECT/.test(text))).toEqual([]);
  }
}
