// Keys shared by the rules of NNG and MQTT bridges: filters, QoS, frames, trace headers. Used by nng.ts and
// uplinks/keys/schema.ts. Data only.
import { tagDoubt, tagProblem } from '../../../core/base/text/frame-tag.ts';
import { checkTopicFilter, checkTopicName } from '../values.ts';
import { digit, text, word } from './keys.ts';
import { OWN_LANGUAGE } from './notation.ts';
import { ALWAYS, hasFields, is, isNot, strictly } from './when.ts';

export function checkRuleFilter(filter: string): string | null {
  if (filter.startsWith('$share/'))
    return 'shared subscriptions are not possible in a bridge: every rule receives every message';
  return checkTopicFilter(filter);
}

export const QOS = (what: string) => digit([0, 1, 2], { default: 0, text: what, when: ALWAYS });
export const HAS_TOPIC = [isNot('frame', 'payload'), isNot('frame', 'tag')];
export const DELIMITER = text({
  default: '/',
  strict: true,
  nul: true,
  doubt: (text) => (text === '' ? 'empty means "/"; for a prefix without a delimiter, use frame = tag' : null),
  text: 'Separator between topic and payload, any UTF-8 text; empty = "/". Write a NUL as \\u0000.',
  notation: OWN_LANGUAGE,
  when: HAS_TOPIC,
});
export const FRAME = word(['topic', 'payload', 'tag'], {
  default: 'topic',
  text:
    'Content of a frame. topic: topic, delimiter and payload. ' +
    'payload: only the payload, as eKuiper and Neuron use it. tag: the bytes of `tag`, then the payload.',
  when: ALWAYS,
});
export const TAG = text({
  default: '',
  strict: true,
  nul: true,
  text: 'The bytes that a frame begins with: text such as "TEMP", or hexadecimal bytes such as "0x01ff".',
  check: tagProblem,
  doubt: tagDoubt,
  when: strictly(is('frame', 'tag')),
});
export const TRACE = (where: string) =>
  word(['strip', 'keep', 'add'], {
    default: 'keep',
    text: `Trace header (26 bytes) in front of the payload: strip = remove, keep = leave as it is, add = ${where}.`,
    when: ALWAYS,
  });

export const FALLBACK = (key: string, what: string) =>
  text({
    default: '',
    text: `Topic used when a {json:} field of ${key} is missing. Empty = the ${what} is dropped and counted.`,
    check: (topic) => (topic === '' ? null : checkTopicName(topic)),
    when: hasFields(key),
  });
