// Whether a requester may choose a Response Topic. The responder publishes there with its own rights, so the choice
// must gain the requester nothing. The right to read a topic is not enough: a reader of commands could then send them.
// Used by base.ts for req bridges. Source: MQTT 5.0 section 4.10.
import type { Identity, Verdict } from '../auth/auth.ts';
import type { Origin } from '../mqtt/message.ts';
import type { Qos } from '../mqtt/packet.ts';
import { responseInformation } from './session/connect/connack.ts';
import { publisherOf, sameArrival } from './session/origin.ts';
import type { Core } from './session/session.ts';

/**
 * True if the requester may publish on `topic`, or may receive it and it lies below its Response Information.
 * @param current who has the requester's client id now
 */
export function mayChooseResponseTopic(
  { absentees, policies }: Pick<Core, 'absentees' | 'policies'>,
  origin: Origin,
  current: Identity | undefined,
  topic: string,
  qos: Qos,
): Verdict {
  // $delayed/ names another topic, and the others belong to the server.
  if (topic.startsWith('$')) return false;
  // REST and embedding programs may publish anywhere. A rule only passes on what somebody else has chosen.
  if (origin.kind === 'api') return !origin.clientId.startsWith('rule:');
  const stored = publisherOf(origin, absentees);
  // The current identity also has the connection, by which hooks know a client.
  const identity = current && sameArrival({ ...current, realm: current.realm ?? '' }, stored) ? current : stored;
  const policy = identity.internal ? null : policies?.of(identity);
  const mount = policy?.mount ?? '';
  const named = topic.slice(mount.length);
  // The reply must land where a publish of the requester would, after rewriting and the mount point.
  const plan = policy?.plan(named);
  if (plan && (plan.refusal !== 0 || plan.topic !== topic)) return false;

  const { authorizer } = absentees.access(identity);
  const receivesOwn = (): Verdict =>
    named.startsWith(responseInformation(identity.clientId)) &&
    authorizer.deliver(identity, topic) &&
    authorizer.subscribe(identity, topic, qos);
  const writes = authorizer.publish(identity, topic, qos, false);
  return typeof writes === 'boolean' ? writes || receivesOwn() : writes.then((may) => may || receivesOwn());
}
