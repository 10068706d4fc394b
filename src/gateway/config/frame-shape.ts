// The topics that the frames of a `subscription` rule can become, as a shape (mqtt/topic-shape.ts). Pure.
import type { SubscriptionRule } from './bridges.ts';
import { ruleStart } from './build/bridges.ts';

export const JSON_FIELD = /\{json:[^{}]+\}/g;

/** `text` is how a message to the user names the topics. */
export function frameShape(rule: SubscriptionRule): { readonly text: string; readonly shapes: readonly string[] } {
  const { frame, remoteTopic, nngDelimiter, localTopic, match } = rule;
  const { prefix, delimiter } = ruleStart(frame === 'topic' ? remoteTopic : '', nngDelimiter);
  const isWhole = prefix !== '' && (delimiter === '/' || match === 'exact');
  const rest = isWhole ? '' : '#';
  const shape = (localTopic || '{topic}')
    .replace(JSON_FIELD, '+')
    .replace(/\{(topic|suffix)\}/g, (_, name) => (name === 'topic' ? prefix + rest : rest));
  return { text: localTopic || prefix, shapes: [shape] };
}
