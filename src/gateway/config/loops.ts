// Loop detection for NNG bridges. Finds a rule whose messages leave over another bridge as frames that the rule would
// take again. Only warns, because a relay between two processes looks the same. A message never goes back through a
// bridge of the same name, so those cannot loop. NanoMQ does relay between them, so its files get the opposite advice.
import { tagBytes } from '../../core/base/text/frame-tag.ts';
import type {
  ForwardRuleConfig,
  NngConfig,
  NngPairConfig,
  NngPubConfig,
  NngSubConfig,
  SubscriptionRule,
} from './bridges.ts';
import { meetingPoint, ruleStart } from './build/bridges.ts';
import { nngBridges } from './nng-bridges.ts';
import type { Sink } from './sink.ts';
import { filtersMeet } from './values.ts';

/** Maximum rule pairs compared for two bridges: at most a second of work for a hint. */
const MAX_PAIRS = 200_000;

export function warnLoops(nng: NngConfig, sink: Sink): void {
  const all = nngBridges(nng);
  for (const sub of all) {
    for (const pub of all) {
      if (!('subscription' in sub) || !('forwards' in pub)) continue;
      if (!sub.enable || !pub.enable || sub.subscription.length * pub.forwards.length > MAX_PAIRS) continue;
      const mayBeRelay = sink.isNanomq && sub.type === 'sub' && pub.type === 'pub' && !areConnected(pub, sub);
      if (mayBeRelay && pub.name === sub.name) warnUnrelayed(pub, sub, sink);
      if (mayBeRelay || !canCircle(pub, sub)) continue;
      for (const rule of sub.subscription) {
        const forward = pub.forwards.find((candidate) => comesBack(rule, candidate));
        if (!rule.enable || forward === undefined) continue;
        const message =
          `what this rule publishes is forwarded by bridges.nng.${pub.type}.${pub.name} ` +
          `(line ${forward.source.line}) and could come back in a loop; ` +
          'to prevent that, give both bridges the same name or that rule from = mqtt';
        sink.warn(rule.source, `bridges.nng.${sub.type}.${sub.name}`, message);
      }
    }
  }
}

function warnUnrelayed(pub: NngPubConfig, sub: NngSubConfig, sink: Sink): void {
  const rule = sub.subscription.find((one) => one.enable && pub.forwards.some((forward) => takes(forward, one)));
  if (rule === undefined) return;
  const message =
    `NanoMQ relays what this rule publishes to bridges.nng.pub.${pub.name}; ` +
    'here a message never leaves through a bridge of the same name. To relay it, rename one of the two';
  sink.warn(rule.source, `bridges.nng.sub.${sub.name}`, message);
}

/** The peer of a pair answers on that pair, so a pair is in a loop only if one bridge listens where the other dials. */
function canCircle(pub: NngPubConfig | NngPairConfig, sub: NngSubConfig | NngPairConfig): boolean {
  if (pub.name === sub.name) return false;
  return (pub.type !== 'pair' && sub.type !== 'pair') || areConnected(pub, sub);
}

function areConnected(pub: NngPubConfig | NngPairConfig, sub: NngSubConfig | NngPairConfig): boolean {
  if (pub.mode === sub.mode) return false;
  const points = new Set(pub.urls.map(meetingPoint));
  return sub.urls.some((url) => points.has(meetingPoint(url)));
}

function takes(forward: ForwardRuleConfig, rule: SubscriptionRule): boolean {
  return forward.enable && forward.from !== 'mqtt' && filtersMeet(publishedTo(rule), forward.localTopic);
}

function comesBack(rule: SubscriptionRule, forward: ForwardRuleConfig): boolean {
  if (!takes(forward, rule)) return false;
  // A bare payload is unlikely to begin with the topic or tag that the rule needs.
  if (forward.frame === 'payload' && rule.frame !== 'payload') return false;
  const taken = frameStart(rule, ruleStart(rule.remoteTopic, rule.nngDelimiter).prefix);
  const sent = frameStart(forward, forward.remoteTopic || forward.localTopic.split(/[#+]/, 1)[0]);
  return taken.every((byte, at) => at >= sent.length || sent[at] === byte);
}

/** The bytes that a rule's frames begin with: its tag or `topic`, or none if they are the bare payload. */
function frameStart({ frame, tag }: ForwardRuleConfig | SubscriptionRule, topic: string): Uint8Array {
  return frame === 'tag' ? tagBytes(tag) : Buffer.from(frame === 'payload' ? '' : topic);
}

/** A filter for all topics the rule can publish to. */
function publishedTo(rule: SubscriptionRule): string {
  const topic =
    rule.localTopic === '' ? `${ruleStart(rule.remoteTopic, rule.nngDelimiter).prefix}{topic}` : rule.localTopic;
  const open = topic.indexOf('{');
  if (open < 0) return topic;
  const level = topic.lastIndexOf('/', open);
  return level < 0 ? '#' : `${topic.slice(0, level)}/#`;
}
