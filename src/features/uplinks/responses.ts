// Translates the Response Topic of a request that crosses a bridge. The answer comes back by the rules of the opposite
// direction, so the responder is given the topic that those rules turn into the one on which the requester listens.
// Source: MQTT 5.0 section 4.10.
import type { Properties } from '../../core/mqtt/property.ts';
import type { TopicMapper } from './topic.ts';

/** The rules of the direction in which the answer travels. */
export interface ReturnPath {
  readonly rules: readonly { readonly mapper: TopicMapper }[];
  /** Whether only the first matching rule carries a message. */
  readonly firstMatch: boolean;
}

/** The properties of a request as the other side of the bridge must see them. */
export function forResponder(properties: Properties | null, path: ReturnPath): Properties | null {
  const named = properties?.responseTopic;
  if (named === undefined) return properties;
  const responseTopic = translate(named, path);
  return responseTopic === named ? properties : { ...properties, responseTopic };
}

function translate(named: string, { rules, firstMatch }: ReturnPath): string {
  const sources: string[] = [];
  for (const rule of rules) {
    const source = rule.mapper.sourceOf(named);
    if (source === null || (firstMatch && rules.find(({ mapper }) => mapper.matches(source)) !== rule)) continue;
    // A requester may use the responder's name for the topic itself. Under a rule such as `site7/#` to `#`, that name
    // must not get the prefix a second time.
    if (source.endsWith(named) && rule.mapper.matches(named)) return named;
    sources.push(source);
  }
  return sources[0] ?? named;
}
