// Converts the topic lines of a mosquitto bridge to the rules of `forwards` and `subscription`. A line's QoS is a
// maximum. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.
import { covers, intersect } from '../../../core/mqtt/topic-sets.ts';
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { append, put } from '../text/grow.ts';
import { type BlockNode, blockNode } from '../text/node.ts';
import { checkTopicFilter, filtersMeet } from '../values.ts';
import type { BridgeDraft, Settings } from './draft.ts';
import { carry, type Line, tell, words } from './lines.ts';

interface BridgeTopic {
  readonly at: Position;
  readonly pattern: string;
  readonly direction: string;
  readonly qos: number;
  readonly local: string;
  readonly remote: string;
}

type Side = 'local' | 'remote';

export function placeTopics(bridge: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  const { settings, at, name, topics } = bridge;
  if (topics.length === 0) report.invalid(at, 'connection', `${name} has no topic`);
  const all = topics.flatMap((line) => parseTopic(line, report) ?? []);
  const outgoing = all.filter(({ direction }) => direction !== 'in');
  const incoming = all.filter(({ direction }) => direction !== 'out');
  const overlaps = [tellOverlaps(outgoing, 'local', report), tellOverlaps(incoming, 'remote', report)];
  if (overlaps.includes(true)) put(block, 'first_match', true, at);
  for (const topic of overlaps[0] ? orderOutgoing(outgoing) : outgoing)
    append(block, 'forwards', forwardOf(topic, settings), topic.at);
  for (const topic of overlaps[1] ? orderIncoming(incoming) : incoming)
    append(block, 'subscription', subscriptionOf(topic, settings, global), topic.at);
  for (const topic of incoming) tellIncoming(topic, outgoing, settings, report);
  const state = settings.line('notification_topic');
  if (outgoing.some((topic) => filtersMeet(filterOf(topic, 'local'), state?.value ?? '')))
    tell(state, report, 'topic lines do not forward the state too; in mosquitto they do at each connect');
}

export function speaksFive(settings: Settings): boolean {
  return settings.text('bridge_protocol_version')?.startsWith('mqttv50') === true;
}

/** mosquitto asks to keep the session by default, but with MQTT 5 the remote keeps none that has no expiry interval. */
export function startsClean(settings: Settings): boolean {
  return settings.flag('cleansession') ?? (speaksFive(settings) && !settings.number('bridge_session_expiry_interval'));
}

function filterOf(topic: BridgeTopic, side: Side): string {
  return topic[side] + topic.pattern;
}

function hasPrefix({ local, remote }: BridgeTopic): boolean {
  return local + remote !== '';
}

/** mosquitto sends a message at the QoS of its most specific filter, but maps it by the first line with a prefix. */
function orderOutgoing(topics: readonly BridgeTopic[]): BridgeTopic[] {
  const levels = (topic: BridgeTopic): string[] => filterOf(topic, 'local').split('/');
  const rank = (topic: BridgeTopic): string => `${levels(topic).map((level) => ['+', '#'].indexOf(level) + 1)}`;
  const rules: BridgeTopic[] = [];
  // Of equal filters the last one counts.
  for (const topic of topics.toReversed().sort((a, b) => rank(a).localeCompare(rank(b)))) {
    for (const mapping of [...topics.filter(hasPrefix), topic]) {
      const common = intersect(levels(topic), levels(mapping));
      if (!common?.join('/').startsWith(mapping.local) || rules.some((rule) => covers(levels(rule), common))) continue;
      rules.push({ ...mapping, pattern: common.join('/').slice(mapping.local.length), qos: topic.qos, at: topic.at });
    }
  }
  return rules;
}

/** Here too the first line with a prefix maps a message. At the remote, the last subscription to a filter counts. */
function orderIncoming(topics: readonly BridgeTopic[]): BridgeTopic[] {
  const qos = new Map(topics.map((topic) => [filterOf(topic, 'remote'), topic.qos]));
  const ordered = topics.toSorted((a, b) => Number(hasPrefix(b)) - Number(hasPrefix(a)));
  return ordered.map((topic) => ({ ...topic, qos: qos.get(filterOf(topic, 'remote')) ?? topic.qos }));
}

/** Returns whether some topic matches several lines. */
function tellOverlaps(topics: readonly BridgeTopic[], from: Side, report: Report): boolean {
  let overlaps = false;
  for (const [i, topic] of topics.entries()) {
    const say = (message: string): void => report.change(topic.at, 'topic', message);
    const parent = topic.pattern === '#' ? topic[from].slice(0, -1) : '';
    if (parent !== '') say(`the topic "${parent}" itself loses the prefix too; mosquitto keeps it`);
    const other = topics.find((one, k) => k < i && filtersMeet(filterOf(one, from), filterOf(topic, from)));
    if (other === undefined) continue;
    overlaps = true;
    say(`overlaps line ${other.at.line}: one applies; mosquitto may also send or queue a copy by the other`);
  }
  return overlaps;
}

function tellIncoming(topic: BridgeTopic, outgoing: readonly BridgeTopic[], settings: Settings, report: Report): void {
  const say = (message: string): void => report.change(topic.at, 'topic', message);
  const here = arrivalOf(topic);
  if (/^\$SYS(?!\/broker\/connection\/[^/]+\/state$)/.test(here)) say('$SYS is read-only here: add a local prefix');
  if (filterOf(topic, 'remote').startsWith('$queue/')) say('takes only topics that begin so: use $share/NAME/');
  if (outgoing.some((one) => filtersMeet(filterOf(one, 'local'), here)))
    say('its retained messages go back only if the remote has lost the session; in mosquitto at each connect');
  const last = outgoing.findLast((one) => filterOf(one, 'remote') === filterOf(topic, 'remote'));
  if (last?.direction !== 'out' || settings.flag('bridge_attempt_unsubscribe') === false) return;
  if (last.at.line > topic.at.line) say(`takes effect here; mosquitto unsubscribes it again for line ${last.at.line}`);
}

/** The local topics of incoming messages. mosquitto matches the whole filter, so it maps no shared ones. */
function arrivalOf(topic: BridgeTopic): string {
  return /^\$share\/[^/]+\/(.+)/.exec(filterOf(topic, 'remote'))?.[1] ?? filterOf(topic, 'local');
}

/** `"a b"` is one word, `""` an empty one; any later word that starts with # begins a comment. */
function topicWords(value: string): string[] {
  const quoted = /^"([^"]+)"(.*)$/.exec(value);
  const found = quoted === null ? words(value) : [quoted[1], ...words(quoted[2].trim())];
  const end = found.findIndex((word, i) => i > 0 && word.startsWith('#'));
  return (end < 0 ? found : found.slice(0, end)).map((word) => (word === '""' ? '' : word));
}

/** Null after a problem. */
function parseTopic({ at, key, value }: Line, report: Report): BridgeTopic | null {
  const wrong = (message: string): null => {
    report.invalid(at, key, message);
    return null;
  };
  const [pattern, way = 'out', level = '0', local = '', remote = ''] = topicWords(value);
  const direction = way.toLowerCase();
  if (!['out', 'in', 'both'].includes(direction)) return wrong(`${way} is not a direction: out, in or both`);
  const qos = Number.parseInt(level, 10) || 0;
  if (qos < 0 || qos > 2) return wrong('QoS 0, 1 or 2 expected');
  if (pattern === '' && (local === '' || remote === '')) return wrong('an empty topic needs both prefixes');
  for (const prefix of [local, remote]) if (/[#+]/.test(prefix)) return wrong('a prefix must not contain wildcards');
  for (const prefix of [local, remote]) {
    const bad = checkTopicFilter(prefix + pattern);
    if (bad !== null) return wrong(bad);
  }
  return { at, pattern, direction, qos, local, remote };
}

function ruleOf(topic: BridgeTopic, from: Side): BlockNode {
  const rule = blockNode(topic.at);
  const [here, there] = [from === 'local' ? filterOf(topic, 'local') : arrivalOf(topic), filterOf(topic, 'remote')];
  const isSame = here === there;
  put(rule, 'local_topic', from === 'remote' && isSame ? '' : here, topic.at);
  put(rule, 'remote_topic', from === 'local' && isSame ? '' : there, topic.at);
  return rule;
}

function forwardOf(topic: BridgeTopic, settings: Settings): BlockNode {
  const rule = ruleOf(topic, 'local');
  put(rule, 'max_qos', topic.qos, topic.at);
  put(rule, 'stored', true, topic.at);
  carry(settings.when('bridge_outgoing_retain', false), rule, 'retain', false);
  return rule;
}

function subscriptionOf(topic: BridgeTopic, settings: Settings, global: Settings): BlockNode {
  const rule = ruleOf(topic, 'remote');
  put(rule, 'qos', topic.qos, topic.at);
  // A clean session subscribes at each connect anyway.
  if (!startsClean(settings)) put(rule, 'stored', true, topic.at);
  carry(global.when('retain_available', false), rule, 'retain', false);
  return rule;
}
