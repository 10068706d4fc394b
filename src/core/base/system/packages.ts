// The one list of features that need an optional npm package. The bundler leaves these packages out, releases ship
// them, `check` looks for them, and scripts/release/probes.ts has a probe for each feature.
import { channel } from 'node:diagnostics_channel';
import { errorText } from '../errors.ts';

export interface OptionalFeature {
  /** The subject of "... needs the npm package". */
  readonly what: string;
  readonly packages: readonly string[];
  /** Its package is compiled for one version of Node.js when it is installed, so no release contains it. */
  readonly isCompiled?: true;
}

export const OPTIONAL_FEATURES = {
  abstractSocket: { what: 'an abstract:// address', packages: ['koffi'] },
  bindInterface: { what: 'binding a socket to an interface', packages: ['koffi'] },
  sendBuffer: { what: 'fitting the buffer of a Unix socket to its peer', packages: ['koffi'] },
  unsentLimit: { what: 'tracking and limiting what waits in the kernel for a TCP peer', packages: ['koffi'] },
  argon2id: { what: 'argon2id', packages: ['@node-rs/argon2'] },
  sqlite: { what: 'SQLite on Node.js before 22.13', packages: ['libsql'] },
  aedes: { what: 'engine = aedes', packages: ['aedes'] },
  redis: { what: 'Redis', packages: ['aedes-persistence-redis', 'mqemitter-redis'] },
  nanomsg: { what: 'driver = nanomsg', packages: ['nanomsg'], isCompiled: true },
} as const satisfies Record<string, OptionalFeature>;

export type FeatureName = keyof typeof OPTIONAL_FEATURES;

/** Carries the text of missingText(). Sockets have no log, and a package is missing for all gateways of a process. */
const MISSING = 'tidegate:missing-package';

export function missingText(feature: FeatureName, name: string, error: unknown): string {
  const why = errorText(error).split('\n', 1)[0];
  return `${OPTIONAL_FEATURES[feature].what} needs the npm package ${name}, which cannot be loaded (${why})`;
}

/** Reports that a feature was used without its package, and returns the error to throw. */
export function reportMissing(feature: FeatureName, name: string, error: unknown): Error {
  const text = missingText(feature, name, error);
  channel(MISSING).publish(text);
  return new Error(text);
}

/** Passes each distinct report to `listener` once. Returns the function that ends this. */
export function watchMissing(listener: (text: string) => void): () => void {
  const seen = new Set<unknown>();
  const onReport = (text: unknown): void => {
    if (!seen.has(text)) listener(String(text));
    seen.add(text);
  };
  const reports = channel(MISSING);
  reports.subscribe(onReport);
  return () => void reports.unsubscribe(onReport);
}
