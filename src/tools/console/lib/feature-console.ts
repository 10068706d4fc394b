// What a feature adds to the console. The build collects CONSOLE from the file that each feature declares, as the
// module `feature-consoles` (scripts/build/web.ts).
import type { ComponentType } from 'preact';
import type { ListPlace } from '../../../core/base/placed.ts';

export interface PageRow {
  readonly title: () => string;
  readonly page: ComponentType;
  readonly forAdmins?: boolean;
  /** Asks the gateway whether it has anything for this page. Absent: it is always shown. */
  readonly isUsed?: () => Promise<boolean>;
}

export interface Received {
  readonly base64: string;
  readonly topic: string;
  /** When it reached the gateway, if that is known. */
  readonly time?: number;
}

/** `after` names a page in ui/shell.tsx, and `name` is the address of this one. */
export interface FeatureConsole extends PageRow, ListPlace {
  readonly name: string;
  /** How the payloads of the matching topics are shown, unless the user chooses another view. */
  readonly format?: { readonly title: string; readonly topics: RegExp; readonly view: ComponentType<Received> };
}
