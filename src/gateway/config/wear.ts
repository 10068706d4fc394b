// Warns where messages are written to disk because they have QoS 2, although no device has asked for that. Each step
// of such an exchange with an uplink is committed, and so is each such job with a {job_id}. A message of QoS 1 is
// usually acknowledged before it would be written. Pure.
import { matches, sharedFilter } from '../../core/mqtt/topic.ts';
import { samplesOf, shapesOfReply } from '../../core/mqtt/topic-shape.ts';
import type { NngBridgeConfig } from './bridges.ts';
import type { Config } from './config.ts';
import { frameShape } from './frame-shape.ts';
import { nngBridges } from './nng-bridges.ts';
import type { Sink } from './sink.ts';
import { formatPath } from './text/node.ts';

/** Maximum pairs of rules compared for one bridge: about a second of work for a hint. */
const MAX_PAIRS = 200_000;

/** A rule of an NNG bridge that publishes at QoS 2. */
interface ExactSource {
  readonly bridge: NngBridgeConfig;
  readonly kind: 'results' | 'frames';
  readonly key: string;
  readonly shapes: readonly string[];
}

export function warnOfWear({ bridges, persistence }: Config, sink: Sink): void {
  if (!persistence.enable) return;
  const sources = nngBridges(bridges.nng).flatMap((bridge) => (bridge.enable ? exactSources(bridge) : []));
  warnOfUplinks(
    bridges,
    sources.filter(({ kind }) => kind === 'results'),
    sink,
  );
  warnOfJobs(bridges, sources, sink);
}

function exactSources(bridge: NngBridgeConfig): ExactSource[] {
  const path = formatPath(['bridges', 'nng', bridge.type, bridge.name]);
  if ('subscription' in bridge)
    return bridge.subscription.flatMap((rule, i) => {
      if (!rule.enable || rule.qos < 2) return [];
      return { bridge, kind: 'frames', key: `${path}.subscription[${i}]`, shapes: frameShape(rule).shapes };
    });
  if (bridge.type !== 'req') return [];
  return bridge.work.flatMap(({ enable, resultTopic, resultQos, localTopic }, i) => {
    if (!enable || resultTopic === '' || resultQos < 2) return [];
    return { bridge, kind: 'results', key: `${path}.work[${i}]`, shapes: shapesOfReply(resultTopic, localTopic) };
  });
}

function warnOfUplinks(bridges: Config['bridges'], results: readonly ExactSource[], sink: Sink): void {
  for (const { enable, name, maxQos, forwards } of bridges.mqtt) {
    if (!enable || maxQos < 2 || forwards.length * results.length > MAX_PAIRS) continue;
    for (const [i, forward] of forwards.entries()) {
      if (forward.qos !== null || forward.maxQos < 2 || forward.conflate) continue;
      const found = results.find((source) => takes(forward.localTopic, source));
      if (found === undefined) continue;
      const message =
        `is not set, so the results of ${found.key} keep their result_qos of 2, and each is written to disk several ` +
        'times, which wears flash memory; set qos = 1, or qos = 2 if the remote broker must get them exactly once';
      sink.warn(forward.source, `${formatPath(['bridges', 'mqtt', name])}.forwards[${i}].qos`, message);
    }
  }
}

function warnOfJobs(bridges: Config['bridges'], sources: readonly ExactSource[], sink: Sink): void {
  for (const bridge of bridges.nng.req) {
    if (!bridge.enable || bridge.compat !== 'documented' || bridge.work.length * sources.length > MAX_PAIRS) continue;
    for (const [i, rule] of bridge.work.entries()) {
      if (!rule.enable || rule.from === 'mqtt' || rule.frame !== 'topic' || !rule.remoteTopic.includes('{job_id}'))
        continue;
      // A bridge takes no message that it has published itself.
      const found = sources.find((source) => source.bridge !== bridge && takes(rule.localTopic, source));
      if (found === undefined) continue;
      const message =
        `has {job_id}, and the ${found.kind} of ${found.key} have QoS 2, so each job is first written to disk, ` +
        `which wears flash memory; set ${found.kind === 'results' ? 'result_qos' : 'qos'} = 1 there, unless a crash ` +
        'must not give one of them a second job id';
      sink.warn(rule.source, `${formatPath(['bridges', 'nng', 'req', bridge.name])}.work[${i}].remote_topic`, message);
    }
  }
}

function takes(localTopic: string, { shapes }: ExactSource): boolean {
  const filter = sharedFilter(localTopic);
  return shapes.some((shape) =>
    [...samplesOf(shape, [filter], filter.split('/').length)].some((topic) => matches(filter, topic)),
  );
}
