// The part that says what a change would cut, and refuses a cut from a desk unless the desk accepts it. It records the
// recent traffic only on a gateway with `site` or `http_server`. The code for either job is loaded when it is needed.

import type { Realm } from '../../core/auth/realm.ts';
import type { Accounts } from '../../features/accounts/accounts.ts';
import type { SiteHealth } from '../../features/sites/part/health.ts';
import type { Caution, JsonObject } from '../../tools/admin/admin.ts';
import type { Loaded } from '../config/config.ts';
import { same } from '../config/keep.ts';
import type { Part, Prepared, Transition } from '../lifecycle.ts';
import type { CompareParts } from './sides.ts';
import type { RecentTraffic } from './traffic.ts';

/** Cuts that a refusal names. */
const NAMED_CUTS = 10;

export interface DryRunsParts extends CompareParts {
  readonly health: () => SiteHealth | null;
}

/** For the answer to a request. */
export interface Review {
  readonly report: JsonObject;
  readonly warnings: readonly string[];
  /** The warnings that this very change brings. */
  readonly doubts: readonly string[];
}

export class DryRunsPart implements Part {
  readonly name = 'cuts';
  readonly reads = ['site', 'httpServer', 'bridges'] as const;
  private readonly parts: DryRunsParts;
  private traffic: RecentTraffic | null = null;

  constructor(parts: DryRunsParts) {
    this.parts = parts;
  }

  async prepare({ before, next: { config }, changes, dryRun, effects }: Transition): Promise<Prepared> {
    // A dry run has this warning from review().
    if (before !== null && !dryRun && effects.realmAfter) {
      const { withheldValues } = await import('./retained.ts');
      effects.warnings.push(...(await withheldValues(this.parts, config, effects.realmAfter)));
    }
    if (config.site === null && config.httpServer === null) return { commit: () => this.stop() };
    const { RecentTraffic } = await import('./traffic.ts');
    const changed = changes.flatMap(({ part, name, kind }) =>
      part === 'bridges.mqtt' && kind === 'changed' ? [name] : [],
    );
    const outlets = changed.length === 0 ? null : await import('./outlets.ts');
    return {
      commit: () => {
        // The remote topic is inferred from the local one, which holds only under the rule that has made it.
        for (const name of changed) {
          const [was, is] = [before?.config, config].map((one) =>
            one?.bridges.mqtt.find((bridge) => bridge.name === name),
          );
          const inputsOf = was && is && outlets?.inletOf(was, is, []);
          if (inputsOf) this.traffic?.keepTopics(`mqtt:${name}`, (topic) => inputsOf(topic).flat().includes(topic));
        }
        if (this.traffic !== null) return;
        this.traffic = new RecentTraffic(this.parts);
        this.traffic.start();
      },
    };
  }

  stop(): void {
    this.traffic?.stop();
    this.traffic = null;
  }

  /**
   * Call before the change is prepared. Throws if it is refused, or if its files of users or schemas are invalid.
   * @param starts for a change that is kept: what a start would run without it and with it
   */
  async review(
    next: Loaded,
    caution: Caution,
    isRestart: boolean,
    starts?: readonly [Loaded, Loaded],
  ): Promise<Review> {
    const { dryRun = false, allowLockout = false, by } = caution;
    const health = by?.via === 'uplink' ? this.parts.health() : null;
    if (!dryRun && health === null) return { report: {}, warnings: [], doubts: [] };
    const { compare } = await import('./compare.ts');
    const { listed, triedCut } = await import('./list.ts');
    const found = await compare(this.parts, this.traffic, next.config, isRestart);
    const known = [...found.cuts];
    // A change that was not kept can hide a cut until the next start.
    if (starts !== undefined && !same(starts[1].tree, next.tree)) {
      const cutsOf = async ({ config }: Loaded) => (await compare(this.parts, this.traffic, config, false)).cuts;
      const others = new Set([...known, ...(await cutsOf(starts[0]))].map(({ text }) => text));
      known.push(...(await cutsOf(starts[1])).filter(({ kind, text }) => kind !== 'store' && !others.has(text)));
    }
    const failures = health?.failuresOf(next) ?? [];
    const tried = failures.map(triedCut);
    const cuts = listed(known);
    const all = [...cuts, ...tried];
    if (dryRun) {
      const tests = found.untested.map((door) => `a client or peer of ${door} has to connect again, as a test`);
      return {
        report: { cuts: all },
        warnings: [...found.warnings, ...(health === null ? [] : tests)],
        doubts: found.doubts,
      };
    }
    const accepted = allowLockout ? (caution.accept ?? all.map(({ id }) => id)) : [];
    const refused = cuts.filter(({ id }) => !accepted.includes(id)).map(({ text }) => text);
    if (refused.length > 0) {
      const more = refused.length > NAMED_CUTS ? '; --dry-run lists more' : '';
      const remedy = allowLockout ? 'the dry run has not listed that' : '--allow-lockout accepts that';
      throw new Error(`it would cut what works now: ${refused.slice(0, NAMED_CUTS).join('; ')}${more} (${remedy})`);
    }
    health?.expect(next, { untested: found.untested, excused: found.excused, accepted });
    const shown = all.filter(({ id }) => accepted.includes(id));
    return { report: shown.length === 0 ? {} : { cuts: shown }, warnings: [], doubts: [] };
  }

  /** The report of a dry run that would put these accounts into force. */
  async reviewAccounts(accounts: Accounts): Promise<JsonObject> {
    const { compare } = await import('./compare.ts');
    const { listed } = await import('./list.ts');
    const { realmWith } = await import('../../features/accounts/users.ts');
    const realms = (listener: string): Realm => realmWith(this.parts.access().realm(listener), accounts);
    const { cuts, warnings, doubts } = await compare(
      this.parts,
      this.traffic,
      this.parts.current.config,
      false,
      realms,
    );
    return { cuts: listed(cuts), warnings: [...doubts, ...warnings], newWarnings: [...doubts] };
  }
}
