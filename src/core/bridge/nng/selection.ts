// Decides whether a rule takes an MQTT message. The running bridge, its replay of retained messages, the rule tester
// and the dry run of a change all ask here, so they cannot disagree.
import type { Origin } from '../../mqtt/message.ts';
import { matches } from '../../mqtt/topic.ts';
import type { ForwardOptions } from '../bridge.ts';

/** An entry of `forwards`, `work` or `requests`. The last two lack some keys. */
export type SelectingRule = Pick<ForwardOptions, 'enable' | 'localTopic'> & Partial<ForwardOptions>;

/** What the decision reads of a message. If you add a field, the type check shows each caller that must supply it. */
export interface OfferedMessage {
  readonly topic: string;
  readonly retain: boolean;
  readonly origin: Pick<Origin, 'bridge'>;
}

/** The reasons to skip a message, in the words of the rule tester. */
export const SKIP_TEXTS = {
  disabled: 'the rule is not enabled',
  topic: 'the topic does not match local_topic',
  from: 'the rule takes no messages from bridges',
  loop: 'the message has come from this bridge',
  retain: 'the rule takes live messages only',
} as const;

/**
 * Why the rule skips the message; null if it takes it.
 * @param bridge the rule's own bridge, named as in Origin
 * @param isRouted the router has chosen the rule, so it is enabled and its filter matches
 */
export function whySkipped(
  rule: SelectingRule,
  bridge: string,
  message: OfferedMessage,
  isRouted = false,
): keyof typeof SKIP_TEXTS | null {
  if (!isRouted) {
    if (!rule.enable) return 'disabled';
    if (!matches(rule.localTopic, message.topic)) return 'topic';
  }
  const source = message.origin.bridge;
  if (source !== null) {
    if (rule.from === 'mqtt') return 'from';
    if (source === bridge) return 'loop';
  }
  return message.retain && rule.retain === 'live' ? 'retain' : null;
}
