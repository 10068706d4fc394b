// Logs the first message of a rule whose topic brings the delimiter into the topic part of its frame. Nothing is
// escaped, so a peer splits such a frame in the wrong place. The frame is still sent: peers may read only its prefix.
import type { Log } from '../../base/log/log.ts';
import { capturesOf, fillTemplate, parseTemplate, wildcardCount } from '../../mqtt/template.ts';
import type { ForwardOptions, NngBridgeOptions } from '../bridge.ts';

type TopicRule = Pick<ForwardOptions, 'localTopic' | 'remoteTopic' | 'nngDelimiter' | 'frame'>;
type Bridge = Pick<NngBridgeOptions, 'name' | 'type' | 'compat'>;

/** No Topic Name contains one of these. */
const SAFE = /[#+\0]/;
/** Stands for what a wildcard matches. */
const LEVEL = '\0';

export class DelimiterCheck {
  private readonly rule: TopicRule;
  private readonly bridge: Bridge;
  private readonly log: Log;
  private readonly topicPart: (topic: string) => string;
  /** How often the rule itself puts the delimiter into a frame's head, and its first character into a topic. */
  private readonly inHead: number;
  private readonly inTopic: number;
  private readonly first: string;
  private lastTopic = '';
  private logged = false;

  /** null if no topic can change where the rule's frames are split. */
  static of(rule: TopicRule, bridge: Bridge, log: Log): DelimiterCheck | null {
    if ((rule.frame ?? 'topic') !== 'topic' || SAFE.test(rule.nngDelimiter)) return null;
    const check = new DelimiterCheck(rule, bridge, log);
    return check.topicPart(shapeOf(rule)).includes(LEVEL) ? check : null;
  }

  private constructor(rule: TopicRule, bridge: Bridge, log: Log) {
    const { localTopic, remoteTopic, nngDelimiter } = rule;
    const fills = bridge.compat === 'documented';
    const template = parseTemplate(remoteTopic, fills ? wildcardCount(localTopic) : 0, fills ? ['topic'] : []);
    this.rule = rule;
    this.bridge = bridge;
    this.log = log;
    this.topicPart = (topic) =>
      remoteTopic === '' ? topic : fillTemplate(template, topic, '', capturesOf(localTopic, topic));
    this.first = nngDelimiter[0];
    this.inHead = this.countInHead(shapeOf(rule));
    this.inTopic = occurrences(shapeOf(rule), this.first);
  }

  see(topic: string): void {
    if (this.logged || topic === this.lastTopic || occurrences(topic, this.first) <= this.inTopic) return;
    this.lastTopic = topic;
    if (this.countInHead(topic) <= this.inHead) return;
    this.logged = true;
    const { name: bridge, type } = this.bridge;
    this.log('warn', 'NNG-DELIMITER', { bridge, type, topic, nng_delimiter: this.rule.nngDelimiter });
  }

  private countInHead(topic: string): number {
    const { nngDelimiter } = this.rule;
    return occurrences(this.topicPart(topic) + nngDelimiter, nngDelimiter);
  }
}

/** A topic that the rule matches, with one level for each wildcard. */
function shapeOf({ localTopic }: TopicRule): string {
  return localTopic.replace(/[#+]/g, LEVEL);
}

/** Overlapping ones count: the topic "a:" before the delimiter "::" is split too early. */
function occurrences(text: string, part: string): number {
  let count = 0;
  for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + 1)) count++;
  return count;
}
