// What a connection test must know of the MQTT bridges that exist. A remote may give one session to all logins of a
// user, so a second login can disconnect a bridge.

import { statSync } from 'node:fs';
import { orNull } from '../../core/base/errors.ts';
import type { BridgeStatus, RemoteWindow } from '../../core/bridge/bridge.ts';
import { connectPacket, remoteTarget } from '../uplinks/line/connect.ts';
import { connectForms } from '../uplinks/line/opening.ts';
import type { MqttBridgeOptions } from '../uplinks/options.ts';

export interface ExistingUplink {
  readonly options: MqttBridgeOptions;
  /** null unless the remote has accepted it. */
  readonly link: UplinkLink | null;
  /** It has connected with other secrets than those that `options` has now. */
  readonly hasOtherSecrets: boolean;
}

export interface UplinkLink {
  /** Index in serversOf(). */
  readonly serverIndex: number;
  readonly clientId: string;
  /** Why the remote has not granted a filter, by the filter; null if it has. */
  readonly refusals: ReadonlyMap<string, string | null>;
  readonly window: RemoteWindow | null;
}

/** The part of a bridge's status that REST shows too. */
interface ShownStatus extends Pick<BridgeStatus, 'clientId'> {
  readonly endpoints: readonly { readonly state: string }[];
  readonly remote?: {
    readonly fetching: readonly { readonly index: number; readonly refused?: unknown }[];
    readonly connectedAt?: number | null;
    readonly window?: RemoteWindow | null;
  };
}

export function existingUplink(options: MqttBridgeOptions, status: ShownStatus): ExistingUplink {
  // The state of the bridge itself is `error` while it is connected and stalled.
  const serverIndex = status.endpoints.findIndex(({ state }) => state === 'connected');
  const refusals = new Map(
    options.subscription.map(({ remoteTopic }, i) => {
      const refused = status.remote?.fetching[i]?.refused;
      return [remoteTopic, typeof refused === 'string' ? refused : null];
    }),
  );
  const connectedAt = status.remote?.connectedAt ?? Number.POSITIVE_INFINITY;
  const certificate = options.tls?.cert;
  const window = status.remote?.window ?? null;
  return {
    options,
    link: serverIndex < 0 ? null : { serverIndex, clientId: status.clientId, refusals, window },
    // A renewed certificate is used from the next connection on, so this one says nothing about it. The key is not
    // looked at: it changes only with its certificate, while a chmod of it would pass for a renewal.
    hasOtherSecrets: typeof certificate === 'string' && changedAt(certificate) > connectedAt,
  };
}

/** Copying can preserve the time of modification, but not this one. It is 0 for PEM text or a missing file. */
function changedAt(file: string): number {
  return orNull(() => statSync(file).ctimeMs) ?? 0;
}

export function serversOf({ server, hybridServers }: MqttBridgeOptions): string[] {
  return [server, ...hybridServers];
}

/** The connection of a bridge that has already sent all that the test would. */
export function provingLink(options: MqttBridgeOptions, existing: readonly ExistingUplink[]): UplinkLink | null {
  const login = loginOf(options);
  const proves = ({ options: own, link, hasOtherSecrets }: ExistingUplink): boolean =>
    link !== null &&
    !hasOtherSecrets &&
    loginOf(own) === login &&
    options.subscription.every(({ remoteTopic }) => link.refusals.has(remoteTopic));
  return existing.find(proves)?.link ?? null;
}

/** The names of the connected bridges that the remote may disconnect if the test logs in. */
export function endangered(options: MqttBridgeOptions, existing: readonly ExistingUplink[]): string[] {
  return existing.flatMap((one) => (one.link !== null && isRelated(options, one.options) ? one.options.name : []));
}

function isRelated(a: MqttBridgeOptions, b: MqttBridgeOptions): boolean {
  return a.name === b.name || serversOf(a).some((server) => serversOf(b).includes(server));
}

function loginOf(options: MqttBridgeOptions): string {
  const connect = connectPacket(options, options.clientId ?? '', 0, connectForms(options)[0]);
  const targets = serversOf(options).map((server) => remoteTarget(server, options));
  return JSON.stringify([targets, connectForms(options), { ...connect, will: null }, options.preset, options.sas]);
}
