// What a feature can bring. Each declares that in the feature.ts of its folder, and features.ts lists them. Every start
// loads all declarations with their keys, so a declaration imports the rest of its feature lazily.
import type { Command } from 'commander';
import type { LogIds } from '../core/base/log/messages.ts';
import type { ListPlace } from '../core/base/placed.ts';
import type { BoundAddress, BuildContext } from '../gateway/config/build/build.ts';
import type { Config } from '../gateway/config/config.ts';
import type { Key } from '../gateway/config/schema/key.ts';
import type { CheckedRoot } from '../gateway/config/schema/schema.ts';
import type { Sink } from '../gateway/config/sink.ts';
import type { FeaturePart } from '../gateway/feature-parts.ts';
import type { ApiRoute } from '../tools/admin/http/route.ts';
import type { CommandRow } from '../tools/cli/command.ts';
import type { Adder } from '../tools/cli/ctl/work.ts';
import type { DoctorCheck } from '../tools/cli/doctor/finding.ts';

export interface Feature {
  /** The name of its folder. */
  readonly name: string;
  /** The other features that it imports. `make check` holds it to this list. */
  readonly uses?: readonly string[];
  /** Its log ids. */
  readonly log?: LogIds;
  readonly keys?: FeatureKeys;
  /** Its start, reload and stop. */
  readonly parts?: readonly FeaturePart[];
  /** Its REST routes; `after` names a group in admin/api/routes.ts. */
  readonly routes?: ListPlace & { load(): Promise<readonly ApiRoute[]> };
  /** Its commands of `tidegate`; `after` names another one. */
  readonly commands?: readonly (ListPlace & CommandRow)[];
  /** Its commands of `tidegate ctl`; `after` names a group in cli/ctl/ctl.ts. */
  readonly ctl?: readonly (ListPlace & {
    readonly name: string;
    load(): Promise<(ctl: Command, add: Adder) => void>;
  })[];
  /** Its check of `tidegate doctor`; `after` names one in cli/doctor/doctor.ts. */
  readonly doctor?: ListPlace & { readonly check: DoctorCheck };
  /** The file in its folder that exports CONSOLE, its pages (console/lib/feature-console.ts). */
  readonly console?: string;
}

/** `after` names a section in config/schema/schema.ts. */
export interface FeatureKeys extends ListPlace {
  /** Its sections of the configuration. In Config, each has its name in camel case. */
  readonly sections?: Readonly<Record<string, Key<unknown>>>;
  /** Makes their members of Config. Problems go to the sink. */
  build?(root: CheckedRoot, sink: Sink, context: BuildContext): Partial<Config>;
  /** Checks across sections, once all are built. */
  check?(root: CheckedRoot, sink: Sink, config: Config): void;
  /** The TCP addresses through which it lets clients reach the broker. */
  entrances?(root: CheckedRoot): readonly BoundAddress[];
}
