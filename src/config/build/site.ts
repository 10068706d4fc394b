// Checks that the bridge named by site.bridge can carry a site. Pure. Called for a file, and again by the gateway,
// because REST can change a bridge without any file being read.
import type { Config } from '../config.ts';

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
  return bridge.retainAvailable ? null : `reports are retained messages, but ${key}.retain_available is off`;
}
