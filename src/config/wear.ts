// Warns where the results of workers go to an uplink at QoS 2 only because two defaults meet. Each step of such an
// exchange is committed, whereas a message of QoS 1 is usually acknowledged before it would be written. Pure.
import { matches, sharedFilter } from '../mqtt/topic.ts';
import { samplesOf, shapesOfReply } from '../mqtt/topic-shape.ts';
import type { MqttForwardRule, WorkRule } from './bridges.ts';
import type { Config } from './config.ts';
import type { Sink } from './sink.ts';
import { formatPath } from './text/node.ts';

/** Maximum pairs of rules compared for one uplink: about a second of work for a hint. */
const MAX_PAIRS = 200_000;

export function warnOfWear({ bridges, persistence }: Config, sink: Sink): void {
  if (!persistence.enable) return;
  const results = bridges.nng.req.flatMap(({ enable, name, work }) =>
    work.flatMap((rule, i) => {
      const isExact = enable && rule.enable && rule.resultTopic !== '' && rule.resultQos === 2;
      return isExact ? { rule, key: `${formatPath(['bridges', 'nng', 'req', name])}.work[${i}]` } : [];
    }),
  );
  for (const { enable, name, maxQos, forwards } of bridges.mqtt) {
    if (!enable || maxQos < 2 || forwards.length * results.length > MAX_PAIRS) continue;
    for (const [i, forward] of forwards.entries()) {
      if (forward.qos !== null || forward.maxQos < 2 || forward.conflate) continue;
      const found = results.find(({ rule }) => takes(forward, rule));
      if (found === undefined) continue;
      const message =
        `is not set, so the results of ${found.key} keep their result_qos of 2, and each is written to disk several ` +
        'times, which wears flash memory; set qos = 1, or qos = 2 if the remote broker must get them exactly once';
      sink.warn(forward.source, `${formatPath(['bridges', 'mqtt', name])}.forwards[${i}].qos`, message);
    }
  }
}

function takes(forward: MqttForwardRule, { resultTopic, localTopic }: WorkRule): boolean {
  const filter = sharedFilter(forward.localTopic);
  return shapesOfReply(resultTopic, localTopic).some((shape) =>
    [...samplesOf(shape, [filter], filter.split('/').length)].some((topic) => matches(filter, topic)),
  );
}
