// The part that runs `site` and `sites`. The code of either is loaded only when it is configured.

import type { ChannelLink, ChannelUser } from '../../../core/bridge/bridge.ts';
import { type Part, type Prepared, type Transition, touches } from '../../../gateway/lifecycle.ts';
import type { SiteCollector } from '../collector.ts';
import { uplinkProblem } from '../keys/build.ts';
import type { AgentParts, SiteAgent } from './agent.ts';
import type { SiteHealth } from './health.ts';
import type { HealthParts } from './watch.ts';

type Commit = () => Promise<void> | void;

export type SitesParts = AgentParts & Omit<HealthParts, 'config' | 'started' | 'uplink'>;

export class SitesPart implements Part, ChannelUser {
  readonly name = 'sites';
  readonly reads = ['site', 'sites', 'bridges'] as const;
  agent: SiteAgent | null = null;
  /** It outlives the agent, since a trial may remove that and must then fail. */
  health: SiteHealth | null = null;
  collector: SiteCollector | null = null;
  private readonly parts: SitesParts;

  constructor(parts: SitesParts) {
    this.parts = parts;
  }

  async prepare(transition: Transition): Promise<Prepared> {
    const commits = [await this.prepareAgent(transition), await this.prepareCollector(transition)];
    return {
      commit: async () => {
        for (const commit of commits) await commit?.();
      },
    };
  }

  stop(): void {
    this.stopAgent();
    this.stopCollector();
    this.health?.stop();
    this.health = null;
  }

  opened(link: ChannelLink): void {
    this.agent?.opened(link);
  }

  receive(payload: Uint8Array): void {
    this.agent?.receive(payload);
  }

  receiveMark(mark: string): void {
    this.agent?.receiveMark(mark);
  }

  private async prepareAgent(transition: Transition): Promise<Commit | null> {
    const { config } = transition.next;
    const { site } = config;
    if (site === null) return () => this.stopAgent();
    const problem = uplinkProblem(config);
    if (problem !== null) throw new Error(`site.bridge: ${problem}`);
    if (!transition.reread && !touches(transition, 'site')) return null;
    const { readOperators } = await import('../operators.ts');
    const { SiteAgent } = await import('./agent.ts');
    const { SiteHealth } = await import('./health.ts');
    const operators = await readOperators(site.operators);
    return async () => {
      if (this.agent?.hasTopicsOf(site) !== true) {
        this.stopAgent();
        this.agent = new SiteAgent(site, await this.parts.api(), this.parts);
        this.agent.start();
      }
      this.agent.operators = operators;
      if (this.health !== null) return;
      this.health = new SiteHealth({
        ...this.parts,
        config: () => this.parts.current.config,
        started: () => this.parts.current.started.config,
        uplink: () => this.agent,
      });
      this.health.start();
    };
  }

  private async prepareCollector(transition: Transition): Promise<Commit | null> {
    const { sites } = transition.next.config;
    if (!touches(transition, 'sites')) return null;
    if (!sites.enable) return () => this.stopCollector();
    const { SiteCollector } = await import('../collector.ts');
    return () => {
      this.stopCollector();
      this.collector = new SiteCollector(sites, { ...this.parts, broker: this.parts.broker() });
      this.collector.start();
    };
  }

  private stopAgent(): void {
    this.agent?.stop();
    this.agent = null;
  }

  private stopCollector(): void {
    this.collector?.stop();
    this.collector = null;
  }
}
