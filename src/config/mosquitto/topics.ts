// Converts the topic lines of a mosquitto bridge to the rules of `forwards` and `subscription`. A line's QoS is a
// maximum. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11.
import type { Position } from '../problem.ts';
import type { Report } from '../report.ts';
import { append, put } from '../text/grow.ts';
import { type BlockNode, blockNode } from '../text/node.ts';
import { checkTopicFilter, filtersMeet } from '../values.ts';
import type { BridgeDraft, Settings } from './draft.ts';
import { type Line, words } from './lines.ts';

interface BridgeTopic {
  readonly at: Position;
  readonly pattern: string;
  readonly direction: string;
  readonly qos: number;
  readonly local: string;
  readonly remote: string;
}

const WILDCARDS = ['+', '#'];

type Side = 'local' | 'remote';

export function placeTopics(bridge: BridgeDraft, block: BlockNode, global: Settings, report: Report): void {
  const { settings, at, name, topics } = bridge;
  if (topics.length === 0) report.invalid(at, 'connection', `${name} has no topic`);
  const all = topics.flatMap((line) => parseTopic(line, report) ?? []);
  const outgoing = all.filter(({ direction }) => direction !== 'in');
  const incoming = all.filter(({ direction }) => direction !== 'out');
  for (const topic of rulesOf(outgoing, 'local', block, report))
    append(block, 'forwards', forwardOf(topic, settings), topic.at);
  for (const topic of rulesOf(incoming, 'remote', block, report))
    append(block, 'subscription', subscriptionOf(topic, settings, global), topic.at);
  for (const topic of incoming) tellIncoming(topic, outgoing, settings, report);
  const state = settings.line('notification_topic');
  if (state !== undefined && outgoing.some((topic) => filtersMeet(filterOf(topic, 'local'), state.value)))
    report.change(
      state.at,
      state.key,
      'topic lines do not forward the state too; in mosquitto they do at each connect',
    );
}

function filterOf(topic: BridgeTopic, side: Side): string {
  return topic[side] + topic.pattern;
}

/**
 * Orders the lines so that the first match counts. mosquitto maps a message by the first line with a prefix, sends it
 * at the QoS of the most specific filter, and gives equal filters the last QoS.
 */
function rulesOf(topics: BridgeTopic[], from: Side, block: BlockNode, report: Report): BridgeTopic[] {
  let overlaps = false;
  for (const [i, topic] of topics.entries()) {
    const { at, pattern } = topic;
    const parent = pattern === '#' ? topic[from].slice(0, -1) : '';
    if (parent !== '')
      report.change(at, 'topic', `the topic "${parent}" itself loses the prefix too; mosquitto keeps it`);
    const other = topics.find((one, k) => k < i && filtersMeet(filterOf(one, from), filterOf(topic, from)));
    if (other === undefined) continue;
    overlaps = true;
    const message = 'only the first matching rule applies; mosquitto may repeat such a message or use the other QoS';
    report.change(at, 'topic', `overlaps line ${other.at.line}: ${message}`);
  }
  if (!overlaps) return topics;
  put(block, 'first_match', true, topics[0].at);
  const qos = new Map(topics.map((topic) => [filterOf(topic, from), topic.qos]));
  const rank = ({ local, remote, pattern }: BridgeTopic): string =>
    local + remote === ''
      ? pattern
          .split('/')
          .map((level) => WILDCARDS.indexOf(level) + 1)
          .join('')
      : '';
  return topics
    .toSorted((a, b) => rank(a).localeCompare(rank(b)))
    .map((topic) => ({ ...topic, qos: qos.get(filterOf(topic, from)) ?? topic.qos }));
}

function tellIncoming(topic: BridgeTopic, outgoing: readonly BridgeTopic[], settings: Settings, report: Report): void {
  const tell = (message: string): void => report.change(topic.at, 'topic', message);
  const here = arrivalOf(topic);
  if (here.startsWith('$SYS') && !here.startsWith('$SYS/broker/connection/'))
    tell('a bridge may not publish below $SYS here: give the line a local prefix');
  if (outgoing.some((one) => filtersMeet(filterOf(one, 'local'), here)))
    tell('its retained messages go back only if the remote has lost the session; in mosquitto at each connect');
  const undoing = outgoing.findLast((one) => filterOf(one, 'remote') === filterOf(topic, 'remote'));
  if (
    undoing?.direction === 'out' &&
    undoing.at.line > topic.at.line &&
    settings.flag('bridge_attempt_unsubscribe') !== false
  )
    tell(`takes effect here; mosquitto unsubscribes it again for line ${undoing.at.line}`);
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
  const retain = settings.line('bridge_outgoing_retain');
  if (retain !== undefined && settings.flag('bridge_outgoing_retain') === false) put(rule, 'retain', false, retain.at);
  return rule;
}

function subscriptionOf(topic: BridgeTopic, settings: Settings, global: Settings): BlockNode {
  const rule = ruleOf(topic, 'remote');
  put(rule, 'qos', topic.qos, topic.at);
  put(rule, 'stored', true, topic.at);
  if (global.flag('retain_available') === false) put(rule, 'retain', false, topic.at);
  if (settings.text('bridge_protocol_version')?.startsWith('mqttv50')) put(rule, 'retain_as_published', true, topic.at);
  return rule;
}
