// Templates such as "ng-${clientid}": parsed once, filled in for each client. Used for `set` and hash_key. Substituted
// values are never expanded again, so a client id of "${username}" stays literal.
import { isCertificateVariable } from '../../../core/credentials/tls-variables.ts';
import { type Facts, variable } from './facts.ts';

const VARIABLE = /\$\{([^}]*)\}/;

export interface FactTemplate {
  /** Whether it contains ${clientid}. */
  readonly usesClientId: boolean;
  /** The first certificate variable that has no value for this client; null if none. */
  missing(facts: Facts): string | null;
  fill(facts: Facts): string;
  /** The values of its variables, in order, excluding environment variables. */
  values(facts: Facts): string[];
}

/** `env` is read now; later changes take effect on the next reload. */
export function compileTemplate(text: string, env: Readonly<Record<string, string | undefined>>): FactTemplate {
  // split() with a group gives text, name, text, name ... text.
  const words = text.split(VARIABLE).map((word, i) => {
    const isEnv = i % 2 === 1 && word.startsWith('env.');
    return isEnv ? { literal: true, word: env[word.slice('env.'.length)] ?? '' } : { literal: i % 2 === 0, word };
  });
  const certified = words
    .filter(({ literal, word }) => !literal && (word === 'cert_cn' || isCertificateVariable(word)))
    .map(({ word }) => word);
  return {
    missing: (facts) => certified.find((name) => variable(facts, name) === '') ?? null,
    usesClientId: words.some(({ literal, word }) => !literal && word === 'clientid'),
    values: (facts) => words.filter(({ literal }) => !literal).map(({ word }) => variable(facts, word)),
    fill: (facts) => words.map(({ literal, word }) => (literal ? word : variable(facts, word))).join(''),
  };
}
