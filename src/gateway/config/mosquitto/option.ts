// A row of the mosquitto.conf option tables: scope, value type and how it is converted. The tables (general.ts,
// listener.ts, bridge.ts) are the single list of all options; read.ts follows them and scripts/docs/moving.ts generates
// docs/reference/from-mosquitto.md from them.

/** What a setting applies to. Security settings cover all listeners unless per_listener_settings is on. */
export type OptionScope = 'global' | 'listener' | 'security' | 'bridge' | 'plugin' | 'structure';

/**
 * carried: same meaning here. changed: carried, with a reported difference. lost: omitted, with the consequence
 * reported. cosmetic: omitted, invisible to clients. refused: omitting it would weaken security.
 */
export type OptionVerdict = 'carried' | 'changed' | 'lost' | 'cosmetic' | 'refused';

export interface Option {
  readonly key: string;
  /** Older names of this option. */
  readonly aliases?: readonly string[];
  readonly scope: OptionScope;
  /** text: the rest of the line; words: parsed by the code that uses it. */
  readonly kind: 'flag' | 'int' | 'text' | 'words';
  readonly verdict: OptionVerdict;
  /** The corresponding keys here, with commas between them. Any other words belong in `text`. */
  readonly to?: string;
  /** changed: the difference. lost, refused: the behaviour without it. Otherwise a remark, or ''. */
  readonly text: string;
  /** The value that matches our behaviour anyway; it is not reported. */
  readonly harmless?: string;
  /** The range mosquitto accepts. */
  readonly min?: number;
  readonly max?: number;
  /** Not in 2.0. */
  readonly since?: '2.1';
}

type More = Omit<Option, 'key' | 'scope' | 'kind' | 'verdict' | 'text'>;

/** Shorthand for rows of one scope: verdict(key, kind, text, more). */
export function rows(scope: OptionScope) {
  const row =
    (verdict: OptionVerdict) =>
    (key: string, kind: Option['kind'], text: string, more: More = {}): Option => ({
      key,
      scope,
      kind,
      verdict,
      text,
      ...more,
    });
  return {
    carried: row('carried'),
    changed: row('changed'),
    lost: row('lost'),
    cosmetic: row('cosmetic'),
    refused: row('refused'),
  };
}
