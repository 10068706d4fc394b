// Recognises NanoMQ's key=value format. Every start asks this, so it must not import the conversion (keyvalue.ts).
import { asItLooks } from '../../../core/base/text/user-text.ts';

export const SETTING = /^[ \t]*([a-z][A-Za-z0-9_.-]*)[ \t]*=[ \t]*(.*?)[ \t]*$/s;
export const COMMENT = /^[ \t]*(?:#|\/\/|$)/;
export const TUNING_KEYS =
  /daemon|num_taskq_thread|max_taskq_thread|parallel|property_size|client_max_packet_size|qos_duration/;

/** Matches a whole key against any of `patterns`. */
export function anyKey(...patterns: RegExp[]): RegExp {
  return new RegExp(`^(?:${patterns.map(({ source }) => source).join('|')})$`);
}

/** Top-level keys unique to this format. */
const OWN = anyKey(
  TUNING_KEYS,
  /url|msq_len|keepalive_backoff|allow_anonymous|auth_enable|acl_[a-z_]+|acl\.rule\.\d+|enable_acl_cache/,
  /tls\.[a-z_]+|websocket\.[a-z_]+|web\.hook\..+|bridge\.mqtt\..+|aws\.bridge\..+/,
  /auth\.\d+\..+|auth\.http\..+|rule_option.*|rule\.repub\..+/,
);

const LOOK_LINES = 600;

/** Whether a text is in this format: only assignments, with at least one key that NanoMQ's HOCON files lack. */
export function looksLikeKeyValue(text: string): boolean {
  let own = false;
  for (const row of text.split('\n', LOOK_LINES).map(asItLooks)) {
    if (COMMENT.test(row)) continue;
    const found = SETTING.exec(row);
    if (found === null || found[2] === '{') return false;
    own ||= OWN.test(found[1]);
  }
  return own;
}
