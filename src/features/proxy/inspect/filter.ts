// Topic permissions and topic prefix for clients of a proxy with `inspect`. Topics here are as the client writes them,
// without the prefix. Source: MQTT 5.0 sections 4.7, 4.8.2 (docs/features/proxy.md states the guarantees).
import type { Will } from '../../../core/mqtt/packet.ts';
import { levels, matches } from '../../../core/mqtt/topic.ts';
import { covers, intersect } from '../../../core/mqtt/topic-sets.ts';
import type { Facts } from '../connect/facts.ts';
import { compileTemplate, type FactTemplate } from '../connect/template.ts';
import type { FilterOptions } from '../proxy.ts';

export interface CompiledFilter {
  readonly options: FilterOptions;
  readonly prefix: FactTemplate;
  readonly userProperties: readonly (readonly [string, FactTemplate])[];
}

export function compileFilter(
  options: FilterOptions,
  env: Readonly<Record<string, string | undefined>>,
): CompiledFilter {
  return {
    options,
    prefix: compileTemplate(options.prefix, env),
    userProperties: options.userProperties.map(([name, value]) => [name, compileTemplate(value, env)]),
  };
}

const SHARE = '$share/';
/** Prefixes that brokers strip from a topic or filter before using the rest. */
const WRAPPERS = /^(?:\$(?:delayed\/[^/]*|exclusive|queue)\/)+/;

/** The rules for one client. */
export class ClientFilter {
  readonly prefix: string;
  readonly prefixBytes: Buffer;
  readonly userProperties: readonly [string, string][];
  readonly options: FilterOptions;
  /** Whether published topics must be checked. */
  readonly checksTopics: boolean;
  /** Whether delivered topics must be checked: an older session may have subscriptions that are now denied. */
  readonly checksDeliveries: boolean;
  /**
   * False if the prefix is not unique to this client, which must then be refused. A variable that is empty or contains
   * a separator or wildcard could reach another client's prefix. So could a leading $, as in $delayed/ or $share/.
   */
  readonly sound: boolean;
  readonly clientId: string;
  readonly username: string | null;

  constructor(compiled: CompiledFilter, facts: Facts) {
    const { publish, subscribe } = compiled.options;
    this.options = compiled.options;
    this.clientId = facts.clientId;
    this.username = facts.username;
    this.prefix = compiled.prefix.fill(facts);
    const special = (value: string): boolean => value.startsWith('$') && this.prefix.startsWith(value);
    this.sound = compiled.prefix.values(facts).every((value) => /^[^/+#\0]+$/.test(value) && !special(value));
    this.prefixBytes = Buffer.from(this.prefix);
    this.userProperties = compiled.userProperties.map(([name, value]) => [name, value.fill(facts)]);
    this.checksTopics = publish.allow.length + publish.deny.length > 0;
    this.checksDeliveries = subscribe.allow.length + subscribe.deny.length > 0;
  }

  mayPublish(topic: string): boolean {
    return permits(this.options.publish, topic);
  }

  /** Whether a message on this topic may reach the client, regardless of its subscriptions. */
  mayReceive(topic: string): boolean {
    return permits(this.options.subscribe, topic);
  }

  maySubscribe(topicFilter: string): boolean {
    const { allow, deny } = this.options.subscribe;
    const { filter } = shareOf(topicFilter);
    if (denies(deny, filter)) return false;
    return allow.length === 0 || allow.some((allowed) => covers(levels(allowed), levels(filter)));
  }

  /** The Topic Filter as the server gets it; the group of a shared subscription stays in front. */
  outside(topicFilter: string): string {
    const { share, filter } = shareOf(topicFilter);
    return share + this.prefix + filter;
  }

  /** The will as the server gets it; null = it may not be published. */
  will(will: Will): Will | null {
    if (!this.mayPublish(will.topicName)) return null;
    const { properties } = will;
    const responseTopic = properties?.responseTopic;
    return {
      ...will,
      topicName: this.prefix + will.topicName,
      properties:
        responseTopic === undefined ? properties : { ...properties, responseTopic: this.prefix + responseTopic },
    };
  }
}

/** A leading wildcard matches topics that begin with $ in a deny filter, but not in an allow filter [MQTT-4.7.2-1]. */
function permits({ allow, deny }: FilterOptions['publish'], topic: string): boolean {
  if (denies(deny, topic)) return false;
  return allow.length === 0 || allow.some((filter) => matches(filter, topic));
}

/** Whether a topic or filter overlaps `deny`, either as written or with broker prefixes stripped. */
function denies(deny: readonly string[], written: string): boolean {
  const meant = written.startsWith('$') ? written.replace(WRAPPERS, '') : written;
  return deny.some((denied) => overlaps(denied, written) || (meant !== written && overlaps(denied, meant)));
}

function overlaps(denied: string, filter: string): boolean {
  return intersect(levels(denied), levels(filter), true) !== null;
}

function shareOf(topicFilter: string): { share: string; filter: string } {
  if (!topicFilter.startsWith(SHARE)) return { share: '', filter: topicFilter };
  const slash = topicFilter.indexOf('/', SHARE.length);
  if (slash < 0) return { share: '', filter: topicFilter };
  return { share: topicFilter.slice(0, slash + 1), filter: topicFilter.slice(slash + 1) };
}
