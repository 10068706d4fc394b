// The part that keeps the history: recorded messages, metrics and events. Loads archive.ts once recording, the
// console or a site is configured.

import type { Engine } from '../../../core/broker/broker.ts';
import {
  type Common,
  type Degradation,
  faultOf,
  type Part,
  type Prepared,
  type Transition,
  touches,
} from '../../../gateway/lifecycle.ts';
import type { Happenings } from '../happenings.ts';
import type { ArchiveWiring } from './archive.ts';

export interface RecordingParts extends Common {
  readonly happenings: Happenings;
  readonly broker: () => Engine;
}

export class RecordingPart implements Part {
  readonly name = 'record';
  past: ArchiveWiring | null = null;
  private readonly parts: RecordingParts;

  constructor(parts: RecordingParts) {
    this.parts = parts;
  }

  async prepare(transition: Transition): Promise<Prepared> {
    const { config } = transition.next;
    const { past, parts } = this;
    if (past !== null) {
      if (!touches(transition, 'record')) return {};
      transition.effects.warnings.push(...(await past.forecast(config.record)));
      return { commit: () => past.apply(config.record) };
    }
    const hasConsole = transition.before === null && config.httpServer !== null;
    if (!hasConsole && config.site === null && config.record.topics.length === 0) return {};
    const { ArchiveWiring } = await import('./archive.ts');
    const made = new ArchiveWiring(config, {
      ...parts,
      broker: parts.broker(),
      small: config.broker.profile === 'small',
    });
    // The console, which prepares later, takes it from here. It opens its file at the commit.
    this.past = made;
    return {
      commit: () => made.start(),
      abort: () => {
        this.past = null;
      },
    };
  }

  faults(): Degradation[] {
    return faultOf('record', this.past?.problem ?? null);
  }

  async stop(deadlineMs: number): Promise<void> {
    await this.past?.stop(deadlineMs);
    this.past = null;
  }
}
