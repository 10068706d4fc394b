// A gateway as a site: joins its reporter and its responder to the side channel of its uplink. It outlives a restart of
// that bridge, so that a change of the uplink can still be answered.
import type { SiteOperator } from '../../admin/sites/operators.ts';
import { SiteReporter } from '../../admin/sites/reporter.ts';
import { type SignedApi, SiteResponder } from '../../admin/sites/responder.ts';
import type { Timer } from '../../base/clock.ts';
import type { ChannelLink, ChannelUser } from '../../bridge/bridge.ts';
import type { SiteConfig } from '../../config/config.ts';
import { type SiteTopics, siteTopics } from '../../mqtt/site-topics.ts';
import { SiteFacts, type SiteSources } from './facts.ts';

/** How often the gateway's state is compared with the last report. */
const LOOK_MS = 3000;

export interface AgentParts extends SiteSources {
  readonly api: () => Promise<SignedApi>;
  readonly ready: () => boolean;
}

export class SiteAgent implements ChannelUser {
  operators: readonly SiteOperator[] = [];
  readonly facts: SiteFacts;
  private readonly parts: AgentParts;
  private readonly topics: SiteTopics;
  private readonly reporter: SiteReporter;
  private readonly responder: SiteResponder;
  private link: ChannelLink | null = null;
  private timer: Timer | null = null;

  constructor({ topicPrefix, name }: SiteConfig, api: SignedApi, parts: AgentParts) {
    const { clock, log } = parts;
    this.parts = parts;
    this.topics = siteTopics(topicPrefix, name);
    this.facts = new SiteFacts(name, parts);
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

  hasTopicsOf({ topicPrefix, name }: SiteConfig): boolean {
    return siteTopics(topicPrefix, name).root === this.topics.root;
  }

  start(): void {
    this.timer = this.parts.clock.every(LOOK_MS, () => {
      this.responder.sweep();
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
    this.reportIfDue();
  }

  receive(payload: Uint8Array): void {
    if (this.parts.ready()) void this.responder.receive(payload);
  }

  private reportIfDue(): void {
    if (this.link !== null && this.parts.ready()) this.reporter.sendIfDue(this.link);
  }
}
