// A gateway as a site: joins its reporter and its responder to the side channel of its uplink. It outlives a restart of
// that bridge, so that a change of the uplink can still be answered.

import type { Timer } from '../../../core/base/clock.ts';
import type { ChannelLink, ChannelUser } from '../../../core/bridge/bridge.ts';
import { type SiteTopics, siteTopics } from '../../../core/mqtt/site-topics.ts';
import type { Author } from '../../../tools/admin/admin.ts';
import type { SiteConfig } from '../keys/schema.ts';
import type { SiteOperator } from '../operators.ts';
import { SiteReporter } from '../reporter.ts';
import { type SignedApi, SiteResponder } from '../responder.ts';
import { TwinWatch } from '../twins.ts';
import { SiteFacts, type SiteSources } from './facts.ts';
import type { Uplink } from './watch.ts';

/** How often the gateway's state is compared with the last report. */
const LOOK_MS = 3000;

export interface AgentParts extends SiteSources {
  readonly api: () => Promise<SignedApi>;
  readonly ready: () => boolean;
}

export class SiteAgent implements ChannelUser, Uplink {
  operators: readonly SiteOperator[] = [];
  readonly facts: SiteFacts;
  private readonly parts: AgentParts;
  private readonly topics: SiteTopics;
  private readonly reporter: SiteReporter;
  private readonly responder: SiteResponder;
  private readonly twins: TwinWatch;
  private link: ChannelLink | null = null;
  private timer: Timer | null = null;

  constructor({ topicPrefix, name }: SiteConfig, api: SignedApi, parts: AgentParts) {
    const { clock, log } = parts;
    this.parts = parts;
    this.topics = siteTopics(topicPrefix, name);
    this.twins = new TwinWatch(clock);
    this.facts = new SiteFacts(name, parts, () => this.twins.hasTwin);
    this.reporter = new SiteReporter(clock, this.topics, () => this.facts.report());
    this.responder = new SiteResponder({
      clock,
      log,
      api,
      topics: this.topics,
      link: () => this.link,
      operators: () => this.operators,
      changed: () => this.reportIfDue(),
    });
  }

  get hasTwin(): boolean {
    return this.twins.hasTwin;
  }

  get isReachable(): boolean {
    return this.link?.isOpen === true && this.link.isSubscribed === true;
  }

  hasAnswered({ name, role }: Author, sinceMs: number): boolean {
    return this.responder.hasAnswered(name, role, sinceMs);
  }

  /** Makes the desks that wait for an answer show that they can still reach the site. */
  prompt(): void {
    this.responder.prompt();
  }

  hasTopicsOf({ topicPrefix, name }: SiteConfig): boolean {
    return siteTopics(topicPrefix, name).root === this.topics.root;
  }

  start(): void {
    this.timer = this.parts.clock.every(LOOK_MS, () => {
      this.responder.sweep();
      this.answerTwin();
      this.reportIfDue();
    });
  }

  stop(): void {
    this.timer?.cancel();
    this.responder.stop();
  }

  opened(link: ChannelLink): void {
    this.link = link;
    this.reporter.reconnected();
    link.sendMark?.(this.twins.mark());
    this.reportIfDue();
    this.prompt();
  }

  receiveMark(mark: string): void {
    const { twins } = this;
    const hadTwin = twins.hasTwin;
    twins.receive(mark);
    if (twins.hasTwin && !hadTwin) this.parts.log('error', 'SITE-DUPLICATE', { topic: this.topics.root });
    this.answerTwin();
    this.reportIfDue();
  }

  receive(payload: Uint8Array): void {
    if (this.parts.ready()) void this.responder.receive(payload);
  }

  private answerTwin(): void {
    const mark = this.link?.isOpen ? this.twins.answer() : null;
    if (mark !== null) this.link?.sendMark?.(mark);
  }

  private reportIfDue(): void {
    if (this.link !== null && this.parts.ready()) this.reporter.sendIfDue(this.link);
  }
}
