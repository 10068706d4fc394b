// Builds MqttBridgeConfig from the checked tree, with checks across keys. Pure: problems go to the sink.

import { type BrokerUrl, parseBrokerUrl } from '../../../core/base/net/broker-url.ts';
import { maskUrl } from '../../../core/base/net/url.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { DEFAULT_TLS } from '../../../gateway/config/build/bridges.ts';
import { tlsVersion } from '../../../gateway/config/build/values.ts';
import type { TlsClientConfig } from '../../../gateway/config/listeners.ts';
import { type Effective, effective } from '../../../gateway/config/schema/effective.ts';
import type { ValueOf } from '../../../gateway/config/schema/key.ts';
import type { CheckedRoot } from '../../../gateway/config/schema/schema.ts';
import type { Sink } from '../../../gateway/config/sink.ts';
import type { MqttBridgeConfig } from './config.ts';
import { checkRemoteTopics } from './remote-topics.ts';
import { MQTT_BRIDGE } from './schema.ts';

type MqttKeys = ValueOf<typeof MQTT_BRIDGE>;
type WillKeys = NonNullable<Effective<MqttKeys>['will']>;

/** NanoMQ's default of max_send_queue_len. Files tend to spell it out without meaning to limit a queue on disk. */
const USUAL_QUEUE_LENGTH = 1024;

export function buildMqttBridges(root: CheckedRoot, persistent: boolean, sink: Sink): MqttBridgeConfig[] {
  return [...root.bridges.mqtt].map(([name, block]) => {
    const bridge = buildMqttBridge(name, block, sink);
    if (persistent && bridge.maxSendQueueLen === USUAL_QUEUE_LENGTH && (bridge.queue?.maxCount ?? null) === null) {
      const text = `an outage keeps only ${USUAL_QUEUE_LENGTH} messages; remove the key to keep what fits on the disk`;
      sink.doubt(block, 'max_send_queue_len', text);
    }
    return bridge;
  });
}

/** Builds one bridges.mqtt.<name>; also used for REST input. */
export function buildMqttBridge(name: string, block: MqttKeys, sink: Sink): MqttBridgeConfig {
  const server = parseBrokerUrl(block.server);
  if (typeof server === 'string') sink.refuse(block, 'server', server);
  const kind = typeof server === 'string' ? null : server.kind;
  const isQuic = kind === 'quic';
  if (isQuic) sink.doubt(block, 'server', 'QUIC is not supported, so this bridge does not run');
  for (const other of block.hybrid_servers) {
    const parsed = parseBrokerUrl(other);
    if (typeof parsed === 'string') sink.refuse(block, 'hybrid_servers', `${maskUrl(other)}: ${parsed}`);
    else if (parsed.kind === 'quic') sink.doubt(block, 'hybrid_servers', `${maskUrl(other)}: QUIC is not supported`);
  }
  checkRemoteTopics(block, sink);
  if (block.enable) checkSubscriptions(block, sink);
  const { will, ssl: _, forwards, subscription, ...own } = effective(MQTT_BRIDGE, block);
  const wouldKeep = sink.member(block, 'clientid') !== undefined && subscription.some(({ qos }) => qos > 0);
  if (
    wouldKeep &&
    own.hybridBridging &&
    own.hybridServers.length > 0 &&
    sink.member(block, 'clean_start') === undefined
  ) {
    const text =
      'the session is clean, so commands that come while the bridge is away are lost; write clean_start = false';
    sink.doubt(block, 'hybrid_servers', `${text} to keep them, which can repeat some after a failover, or true`);
  }
  return {
    ...own,
    name,
    enable: own.enable && !isQuic,
    ...(own.preset === 'none' && sink.member(block, 'clean_start')?.implied ? { impliedSession: true } : {}),
    will: will === null ? null : mqttWill(will),
    tls: mqttTls(block, kind, sink),
    alpn: block.ssl?.enable ? block.ssl.alpn : [],
    forwards: forwards.map((rule, i) => ({ ...rule, source: sink.at(block.forwards[i]) })),
    subscription: subscription.map((rule, i) => ({ ...rule, source: sink.at(block.subscription[i]) })),
    hybridServers: own.hybridBridging ? own.hybridServers : [],
    source: sink.at(block),
  };
}

/** Names the keys of a subscription whose defaults can lose a command or a value. */
function checkSubscriptions(block: MqttKeys, sink: Sink): void {
  const { proto_ver: version, clientid, conn_properties: properties } = block;
  const hasExpiry =
    properties.session_expiry_interval === null ? clientid !== null : properties.session_expiry_interval > 0;
  const keepsSession = !block.clean_start && (version !== 5 || hasExpiry);
  for (const rule of block.subscription) {
    if (keepsSession && !sink.written(rule, 'qos'))
      sink.doubt(
        rule,
        'qos',
        'is not set, so commands that come while the bridge is away are lost, although the remote keeps its session; ' +
          'write qos = 1 to get them, or 0',
      );
    if ((version ?? 5) < 5 && rule.retain === null)
      sink.doubt(
        rule,
        'retain',
        'is not set, and before MQTT 5 a remote may not say whether a message was retained; ' +
          'write retain = false for commands, or true for setpoints',
      );
  }
}

function mqttWill({ properties, ...will }: WillKeys): NonNullable<MqttBridgeConfig['will']> {
  return { ...will, ...properties };
}

function mqttTls(block: MqttKeys, kind: BrokerUrl['kind'] | null, sink: Sink): TlsClientConfig | null {
  const { ssl } = block;
  if (kind !== 'tls' && kind !== 'wss') return null;
  if (ssl?.enable === false && block.enable) {
    const text = 'does not turn TLS off with such a server, whose scheme decides; it only disables the rest of ssl';
    sink.doubt(ssl, 'enable', text);
  }
  if (ssl === null || !ssl.enable) return DEFAULT_TLS;
  const { psk, psk_identity: pskIdentity } = ssl;
  if ((psk === null) !== (pskIdentity === null))
    sink.refuse(ssl, psk === null ? 'psk' : 'psk_identity', PHRASES.halfPsk);
  for (const key of ['cacertfile', 'certfile', 'keyfile'] as const)
    if (psk !== null && ssl[key] !== null) sink.refuse(ssl, key, 'cannot be combined with psk');
  return {
    psk,
    pskIdentity,
    ca: ssl.cacertfile,
    cert: ssl.certfile,
    key: ssl.keyfile,
    keyPassword: ssl.key_password,
    verify: ssl.verify_peer,
    verifyName: ssl.verify_name,
    serverName: ssl.servername ?? ssl.sni,
    minVersion: tlsVersion(ssl.min_version),
    ciphers: ssl.ciphers,
  };
}
