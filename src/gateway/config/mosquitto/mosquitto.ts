// SEAM of gateway/config/mosquitto/: imports a mosquitto.conf. Its lines become an equivalent tree for this gateway;
// differences are reported with line and consequence, and anything that would weaken security is refused. Sources:
// mosquitto.conf(5) of 2.0.11, the options of 2.1, observed behaviour of both where they differ.

import { Report } from '../report.ts';
import type { BlockNode } from '../text/node.ts';
import { blockNode } from '../text/node.ts';
import { placeBroker } from './broker.ts';
import { placeListeners } from './place.ts';
import { placePlugins } from './plugins.ts';
import { type Files, readDraft } from './read.ts';
import { placeBridges } from './remote.ts';
import { type PluginImport, placeSecurity } from './security.ts';

export interface MosquittoParts {
  readonly files: Files;
  /** This machine's name, part of a bridge's default client id. */
  readonly hostname: string;
  readonly importPlugin: PluginImport;
}

/** Returns the tree and the report. Errors from `parts.files` propagate. */
export function importMosquitto(
  text: string,
  file: string,
  parts: MosquittoParts,
): { tree: BlockNode; report: Report } {
  const report = new Report();
  const draft = readDraft(text, file, parts.files, report);
  const tree = blockNode(draft.at);
  const listeners = placeListeners(draft, tree, report);
  placePlugins(draft, tree, report);
  placeSecurity(draft, listeners, tree, report, parts.importPlugin);
  placeBroker(draft, tree, report);
  placeBridges(draft, tree, parts.hostname, report);
  return { tree, report };
}
