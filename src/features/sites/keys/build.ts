// Checks that the bridge named by site.bridge can carry a site. Pure. Called for a file, and again by the gateway,
// because REST can change a bridge without any file being read.
import { topicCaveat, topicObjection } from '../../../core/mqtt/service-topics.ts';
import { siteTopics } from '../../../core/mqtt/site-topics.ts';
import type { Config } from '../../../gateway/config/config.ts';
import type { CheckedRoot } from '../../../gateway/config/schema/schema.ts';
import type { Sink } from '../../../gateway/config/sink.ts';
import type { SiteConfig } from './schema.ts';

function requestTopic({ topicPrefix, name }: SiteConfig): string {
  return siteTopics(topicPrefix, name).request;
}

/** The key that some versions of the bridge's service cannot carry, and why; null if there is none. */
export function uplinkCaveat({ site, bridges }: Pick<Config, 'site' | 'bridges'>): [string, string] | null {
  const preset = bridges.mqtt.find(({ name }) => name === site?.bridge)?.preset ?? 'none';
  const why = site && topicCaveat(preset, requestTopic(site));
  if (site === null || why === null) return null;
  const key = topicCaveat(preset, site.name) === null ? 'topic_prefix' : 'name';
  return [key, `is part of the site's topics, such as ${requestTopic(site)}, and ${why}`];
}

/** Returns null if it can, or if there is no site. */
export function uplinkProblem({ site, bridges }: Pick<Config, 'site' | 'bridges'>): string | null {
  if (site === null) return null;
  const bridge = bridges.mqtt.find(({ name }) => name === site.bridge);
  const key = `bridges.mqtt.${site.bridge}`;
  const oneWill = 'a connection has only one will, and the site needs it to be marked as offline';
  if (bridge === undefined) return `the site reports through ${key}, which must exist`;
  if (bridge.will !== null) return `${oneWill}: remove ${key}.will, or give the site a bridge of its own`;
  if (bridge.notifications?.localOnly === false)
    return `${oneWill}: set ${key}.notifications.local_only, or give the site a bridge of its own`;
  if (bridge.preset === 'azure-iot-hub') return 'Azure IoT Hub has fixed topics, so it cannot carry those of a site';
  const objection = bridge.enable ? topicObjection(bridge.preset, requestTopic(site)) : null;
  if (objection !== null) return `${objection}, and site.topic_prefix and site.name make ${requestTopic(site)}`;
  return bridge.retainAvailable ? null : `reports are retained messages, but ${key}.retain_available is off`;
}

export function checkSite({ site }: CheckedRoot, sink: Sink, config: Config): void {
  if (site === null) return;
  const [problem, caveat] = [uplinkProblem(config), uplinkCaveat(config)];
  if (problem !== null) sink.refuse(site, 'bridge', problem);
  if (caveat !== null) sink.doubt(site, ...caveat);
}
