// Applies a topic's payload checks: pass, refuse, silently drop or tag. Called by publish.ts, wills.ts (wills) and
// broker/ (local clients), before the message has any effect.
import type { Publication } from '../../../mqtt/message.ts';
import { PAYLOAD_FORMAT_INVALID, SUCCESS } from '../../../mqtt/reason.ts';
import type { TopicPlan } from '../../policy/policy.ts';
import type { Router } from '../../router/router.ts';

/** The message is dropped without notifying the publisher. */
export const DROPPED = -2;

/** Returns SUCCESS (after adding any tags), DROPPED, or a refusal's reason code. */
export function checkPayload({ checks, topic }: TopicPlan, publication: Publication, router: Router): number {
  const empty = publication.payloadEnd === publication.payloadStart;
  // An empty retained message may clear an existing one. Otherwise RETAIN must not bypass the checks.
  if (checks === null || (empty && publication.retain && router.retained(topic).next().done !== true)) return SUCCESS;
  const verdict = checks.judge(publication.payload());
  if (verdict.kind === 'refuse') return PAYLOAD_FORMAT_INVALID;
  if (verdict.kind === 'drop') return DROPPED;
  if (verdict.kind === 'tag') {
    const { properties } = publication;
    const tags = verdict.tags.map(([name, value]): [string, string] => [name, value]);
    const userProperties = [...(properties?.userProperties ?? []), ...tags];
    publication.replaceProperties({ ...properties, userProperties });
  }
  return SUCCESS;
}
