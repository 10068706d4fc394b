// The connection of `tidegate pub` and `tidegate sub`, using the lazily loaded mqtt package. Opens the socket itself,
// so that every failure has one clear message. Reconnects only on request.

import net from 'node:net';
import tls from 'node:tls';
import type { IClientOptions, MqttClient } from 'mqtt';
import { GatewayError } from '../../../core/base/errors.ts';
import { urlHost } from '../../../core/base/net/url.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { chainHint } from '../../../core/outbound/tls.ts';
import type { Io } from '../command.ts';
import type { ClientSettings } from './options.ts';

const CONNECT_MS = 30_000;
/** Reconnect delay for `sub` and `pub -l`. */
const RECONNECT_MS = 1000;

/** Node.js gives up on an address of a name after 250 ms, which is less than a round trip by satellite. */
const TCP = { noDelay: true, autoSelectFamilyAttemptTimeout: 3000 } as const;

function place(settings: ClientSettings): string {
  return settings.unix ?? `${settings.host}:${settings.port}`;
}

function openStream(settings: ClientSettings): net.Socket {
  const { tls: secure, host, port, unix, bind } = settings;
  const address = unix === null ? { host, port, localAddress: bind, ...TCP } : { path: unix };
  if (secure === null) return net.connect(address);
  const servername = net.isIP(host) === 0 ? host : undefined;
  return tls.connect({ ...address, ...secure, servername });
}

function webSocketOptions({ tls: secure, host, port, webSocket }: ClientSettings): IClientOptions {
  const wsOptions = { ...secure, ...TCP } as IClientOptions['wsOptions'];
  return { protocol: secure === null ? 'ws' : 'wss', hostname: urlHost(host), port, path: webSocket, wsOptions };
}

function clientOptions(settings: ClientSettings, reconnect: boolean): IClientOptions {
  const { will, properties } = settings;
  return {
    clientId: settings.clientId,
    protocolId: settings.protocol === 3 ? 'MQIsdp' : 'MQTT',
    protocolVersion: settings.protocol,
    username: settings.username,
    password: settings.password,
    clean: settings.clean,
    keepalive: settings.keepaliveSeconds,
    connectTimeout: CONNECT_MS,
    reconnectPeriod: reconnect ? RECONNECT_MS : 0,
    resubscribe: false,
    // That cache takes a buffer for each of the 65,536 packet ids, before the first packet is sent.
    writeCache: false,
    // The package's own log takes time for each packet even while it is off. -d shows the packets.
    log: () => {},
    properties: properties.get('connect'),
    will,
  };
}

/** Logs each packet to standard error, without payloads. */
function showPackets(client: MqttClient, settings: ClientSettings, io: Io): void {
  const line = (what: string, packet: { cmd?: string; messageId?: number; topic?: unknown }): void => {
    const more = [
      packet.messageId === undefined ? '' : ` m${packet.messageId}`,
      typeof packet.topic === 'string' ? ` ${JSON.stringify(packet.topic)}` : '',
    ];
    io.stderr.write(`Client ${settings.clientId} ${what} ${String(packet.cmd).toUpperCase()}${more.join('')}\n`);
  };
  client.on('packetsend', (packet) => line('sending', packet));
  client.on('packetreceive', (packet) => line('received', packet));
}

/** Given to the mqtt package in place of an acknowledgement, which is the only way to make it send none. */
export class Unacknowledged extends Error {}

export interface OpenClient {
  readonly client: MqttClient;
  /** Rejects with CLI-FAILED when the connection is lost for good. Never resolves. */
  readonly lost: Promise<never>;
  /** Sends pending messages and DISCONNECT, then closes. */
  close(): Promise<void>;
}

/**
 * Connects; resolves after a successful CONNACK. Throws CLI-FAILED. `prepare` runs before any input, because a resumed
 * session's messages follow CONNACK immediately.
 */
export async function openClient(
  settings: ClientSettings,
  reconnect: boolean,
  io: Io,
  prepare: (client: MqttClient) => void = () => {},
): Promise<OpenClient> {
  const { MqttClient, connect } = (await import('mqtt')).default;
  let why = 'the connection was closed';
  let state: 'connecting' | 'connected' | 'closing' = 'connecting';
  const failed = (error: Error): void => {
    why = systemErrorText(error) + chainHint(error);
  };
  const options = clientOptions(settings, reconnect);
  const client =
    settings.webSocket === undefined
      ? new MqttClient(() => openStream(settings).on('error', failed), options)
      : connect({ ...options, ...webSocketOptions(settings) });
  if (settings.webSocket !== undefined) client.stream.on('error', failed);
  if (settings.debug) showPackets(client, settings, io);
  prepare(client);
  const failure = (): GatewayError => new GatewayError('CLI-FAILED', `${place(settings)}: ${why}`);
  const lost = new Promise<never>((_resolve, reject) => {
    client.on('error', (error) => {
      if (error instanceof Unacknowledged) return;
      // Refusals and network errors have a code. So have decoder errors, which only their text tells from a refusal.
      const isUndecodable = !('code' in error) || error.message.startsWith('Malformed Packet:');
      why = isUndecodable ? `the response is not MQTT (${error.message})` : systemErrorText(error) + chainHint(error);
      // Refused by CONNACK or a protocol error: trying again would not help.
      if (state === 'connecting') reject(failure());
    });
    client.on('disconnect', (packet) => {
      why = `disconnected by the broker, reason code 0x${(packet.reasonCode ?? 0).toString(16)}`;
    });
    client.on('close', () => {
      if (state === 'connecting' || !reconnect) reject(failure());
      else if (state === 'connected' && !settings.quiet) {
        io.stderr.write(`tidegate: ${place(settings)}: ${why}; trying again\n`);
      }
    });
  });
  // Avoid an unhandled rejection once nothing awaits it.
  lost.catch(() => {});
  const up = new Promise<void>((resolve) => client.once('connect', () => resolve()));
  try {
    await Promise.race([up, lost]);
  } catch (error) {
    client.end(true);
    throw error;
  }
  state = 'connected';
  const close = async (): Promise<void> => {
    state = 'closing';
    const properties = settings.properties.get('disconnect');
    await client.endAsync(false, properties === undefined ? {} : { properties }).catch(() => {});
  };
  return { client, lost, close };
}
