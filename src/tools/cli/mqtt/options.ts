// Options shared by `tidegate pub` and `tidegate sub`, and the resulting client settings. Pure except for reading TLS
// files; conflicting options throw CLI-USAGE. Option names follow mosquitto_pub(1) and mosquitto_sub(1).

import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { type ConnectionOptions, checkServerIdentity, rootCertificates, type SecureVersion } from 'node:tls';
import { type Command, InvalidArgumentError, Option } from 'commander';
import type { IClientOptions } from 'mqtt';
import { GatewayError } from '../../../core/base/errors.ts';
import { systemAuthorities } from '../../../core/base/net/system-cas.ts';
import { hostOf } from '../../../core/base/net/url.ts';
import { ciphersFor } from '../../../core/base/net/weak-keys.ts';
import { decodeText } from '../../../core/base/text/user-text.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { isTopicName } from '../../../core/mqtt/topic.ts';
import { cannotRead, collect, usage } from '../usage.ts';
import { type PropertyCommand, type PropertySet, parseProperties } from './property.ts';

/** The options as parsed by commander. */
export interface MqttFlags {
  readonly host?: string;
  readonly port?: number;
  readonly unix?: string;
  readonly username?: string;
  readonly password?: string;
  readonly id?: string;
  readonly idPrefix?: string;
  readonly keepalive: number;
  readonly protocol: 3 | 4 | 5;
  readonly persistent?: boolean;
  readonly sessionExpiry?: number;
  readonly qos: Qos;
  readonly url?: string;
  readonly property: readonly string[];
  readonly debug?: boolean;
  readonly quiet?: boolean;
  readonly bind?: string;
  readonly willTopic?: string;
  readonly willPayload?: string;
  readonly willQos?: Qos;
  readonly willRetain?: boolean;
  readonly cafile?: string;
  readonly capath?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly insecure?: boolean;
  readonly ciphers?: string;
  readonly tlsVersion?: SecureVersion;
  readonly tlsAlpn?: string;
  readonly tlsUseOsCerts?: boolean;
}

export interface ClientSettings {
  readonly host: string;
  readonly port: number;
  readonly unix: string | null;
  readonly bind: string | undefined;
  readonly tls: ConnectionOptions | null;
  /** The path and query of a WebSocket request; absent = no WebSocket. */
  readonly webSocket?: string;
  readonly protocol: 3 | 4 | 5;
  readonly clientId: string;
  readonly username: string | undefined;
  readonly password: string | undefined;
  readonly clean: boolean;
  readonly keepaliveSeconds: number;
  readonly will: IClientOptions['will'];
  readonly properties: ReadonlyMap<PropertyCommand, PropertySet>;
  readonly debug: boolean;
  readonly quiet: boolean;
  /** The path of -L: a topic, or null. */
  readonly urlTopic: string | null;
}

export function whole(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!/^\d{1,10}$/.test(text) || value < min || value > max)
      throw new InvalidArgumentError(`It must be from ${min} to ${max}.`);
    return value;
  };
}

/** Parses seconds; fractions are allowed. */
export function seconds(text: string): number {
  const value = Number(text);
  if (!/^\d{1,9}(\.\d{1,9})?$/.test(text)) throw new InvalidArgumentError('It must be a number of seconds.');
  return value;
}

export function qos(text: string): Qos {
  if (text === '0') return 0;
  if (text === '1') return 1;
  if (text === '2') return 2;
  throw new InvalidArgumentError('It must be 0, 1 or 2.');
}

export const VERSIONS: ReadonlyMap<string, 3 | 4 | 5> = new Map<string, 3 | 4 | 5>([
  ['mqttv31', 3],
  ['31', 3],
  ['3.1', 3],
  ['mqttv311', 4],
  ['311', 4],
  ['3.1.1', 4],
  ['mqttv5', 5],
  ['5', 5],
  ['5.0', 5],
]);

function protocol(text: string): 3 | 4 | 5 {
  const version = VERSIONS.get(text);
  if (version === undefined) throw new InvalidArgumentError('It must be mqttv5, mqttv311 or mqttv31.');
  return version;
}

const NEVER = 0xffffffff;

function sessionExpiry(text: string): number {
  if (text === '-1' || text === '∞') return NEVER;
  return whole(0, NEVER)(text);
}

function tlsVersion(text: string): SecureVersion {
  if (text === 'tlsv1.3') return 'TLSv1.3';
  if (text === 'tlsv1.2') return 'TLSv1.2';
  if (text === 'tlsv1.1') return 'TLSv1.1';
  throw new InvalidArgumentError('It must be tlsv1.3, tlsv1.2 or tlsv1.1.');
}

/** Adds the options that pub and sub share. -h is the host, so help is --help only. */
export function mqttOptions(command: Command): Command {
  return command
    .helpOption('--help', 'show this help')
    .option('-h, --host <host>', 'broker (default: localhost)')
    .option('-p, --port <port>', 'port (default: 1883, with TLS 8883)', whole(1, 65_535))
    .option('--unix <path>', 'Unix socket of the broker')
    .option('-L, --url <url>', 'mqtt(s)://[username[:password]@]host[:port]/topic')
    .option('-u, --username <name>', 'user name')
    .option('-P, --password <password>', 'password (others on this machine can see it)')
    .option('-i, --id <id>', 'client id (default: a random one)')
    .option('-I, --id-prefix <prefix>', 'client id prefix; the process id is appended')
    .option('-k, --keepalive <seconds>', 'keep alive', whole(0, 65_535), 60)
    .addOption(
      new Option('-V, --protocol <version>', 'mqttv5, mqttv311 or mqttv31; 5, 311 or 31')
        .argParser(protocol)
        .default(4, '311'),
    )
    .option('-c, --persistent', 'keep the session: not a clean start')
    .option('-x, --session-expiry <seconds>', 'session expiry interval, -1 = never (MQTT 5.0)', sessionExpiry)
    .option('-q, --qos <qos>', 'quality of service', qos, 0)
    .option('-D, --property <words...>', 'MQTT 5.0 property: command identifier value', collect, [])
    .option('-A, --bind <address>', 'local address to connect from')
    .option('-d, --debug', 'show the packets on standard error')
    .option('--quiet', 'no error messages')
    .option('--nodelay', 'no effect: small packets are never held back')
    .option('--will-topic <topic>', 'topic of the will')
    .option('--will-payload <text>', 'payload of the will')
    .option('--will-qos <qos>', 'QoS of the will', qos)
    .option('--will-retain', 'the will is retained')
    .option('--cafile <file>', 'trusted CA certificates (PEM); turns TLS on')
    .option('--capath <folder>', 'folder of trusted CA certificates; turns TLS on')
    .option('--tls-use-os-certs', 'trust the CA certificates of the system; turns TLS on')
    .option('--cert <file>', 'client certificate')
    .option('--key <file>', 'key of the client certificate')
    .option('--ciphers <list>', 'TLS ciphers in OpenSSL form')
    .option('--tls-version <version>', 'minimum version: tlsv1.3, tlsv1.2 or tlsv1.1', tlsVersion)
    .option('--tls-alpn <protocol>', 'ALPN protocol')
    .option('--insecure', 'do not check the name in the server certificate');
}

interface UrlParts {
  readonly tls: boolean;
  readonly host: string;
  readonly port: number | undefined;
  readonly username: string | undefined;
  readonly password: string | undefined;
  readonly topic: string | null;
}

function part(text: string, what: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw usage(`-L: the ${what} has an invalid % escape`);
  }
}

function parseUrl(text: string): UrlParts {
  if (!URL.canParse(text)) throw usage(`-L ${text}: not a URL`);
  const url = new URL(text);
  if (url.protocol !== 'mqtt:' && url.protocol !== 'mqtts:') throw usage('-L wants mqtt:// or mqtts://');
  if (url.hostname === '') throw usage('-L lacks the host');
  const topic = text.replace(/^[a-z]+:\/\/[^/]*\/?/i, '');
  return {
    tls: url.protocol === 'mqtts:',
    host: hostOf(url),
    port: url.port === '' ? undefined : Number(url.port),
    username: url.username === '' ? undefined : part(url.username, 'user name'),
    password: url.password === '' ? undefined : part(url.password, 'password'),
    topic: topic === '' ? null : topic,
  };
}

function readTlsFile(file: string): Buffer {
  try {
    return Buffer.from(decodeText(readFileSync(file)));
  } catch (error) {
    throw cannotRead(file, error);
  }
}

function filesOf(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    throw cannotRead(folder, error);
  }
}

function caList(flags: MqttFlags): (string | Buffer)[] {
  const list: (string | Buffer)[] = [];
  if (flags.cafile !== undefined) list.push(readTlsFile(flags.cafile));
  if (flags.capath !== undefined) {
    const folder = flags.capath;
    const names = filesOf(folder).filter((name) => /\.(pem|crt|cer)$|^[0-9a-f]{8}\.\d+$/i.test(name));
    for (const name of names) list.push(readTlsFile(path.join(folder, name)));
    // Without any, Node.js would trust its built-in CAs.
    if (list.length === 0 && flags.tlsUseOsCerts !== true)
      throw new GatewayError('CLI-FAILED', `${folder} holds no certificate`);
  }
  if (flags.tlsUseOsCerts === true || list.length === 0) list.push(...rootCertificates, ...systemAuthorities());
  return list;
}

function tlsSettings(flags: MqttFlags, url: UrlParts | null): ConnectionOptions | null {
  const wanted =
    flags.cafile !== undefined || flags.capath !== undefined || flags.tlsUseOsCerts === true || url?.tls === true;
  if (!wanted) {
    if (flags.cert !== undefined || flags.key !== undefined)
      throw usage('--cert and --key need --cafile, --capath or mqtts://');
    return null;
  }
  if ((flags.cert === undefined) !== (flags.key === undefined)) throw usage('--cert and --key must be used together');
  const [ca, cert] = [caList(flags), flags.cert === undefined ? undefined : readTlsFile(flags.cert)];
  return {
    ca,
    cert,
    key: flags.key === undefined ? undefined : readTlsFile(flags.key),
    ciphers: ciphersFor(flags.ciphers, cert, (flags.cafile ?? flags.capath) && ca),
    minVersion: flags.tlsVersion,
    ALPNProtocols: flags.tlsAlpn === undefined ? undefined : [flags.tlsAlpn],
    // As in mosquitto, --insecure skips only the host name check; the certificate must still be valid.
    checkServerIdentity: flags.insecure === true ? () => undefined : checkServerIdentity,
  };
}

function will(flags: MqttFlags, properties: PropertySet | undefined): ClientSettings['will'] {
  const { willTopic: topic } = flags;
  if (topic === undefined) {
    const given = flags.willPayload !== undefined || flags.willQos !== undefined || flags.willRetain === true;
    if (given || properties !== undefined) throw usage('a will needs --will-topic');
    return undefined;
  }
  if (!isTopicName(topic)) throw usage(`--will-topic ${topic}: not a topic name`);
  const payload = Buffer.from(flags.willPayload ?? '');
  return { topic, payload, qos: flags.willQos ?? 0, retain: flags.willRetain === true, properties };
}

/** Session Expiry Interval (5.0): from -D, else from -x, else unlimited with -c. */
function connectProperties(flags: MqttFlags, given: PropertySet | undefined): PropertySet | undefined {
  const expiry = flags.sessionExpiry ?? (flags.persistent === true ? NEVER : undefined);
  if (expiry === undefined || given?.sessionExpiryInterval !== undefined) return given;
  return { ...given, sessionExpiryInterval: expiry };
}

function clientId(flags: MqttFlags, name: string): string {
  if (flags.id !== undefined && flags.idPrefix !== undefined) throw usage('-i and -I are mutually exclusive');
  if (flags.id !== undefined) return flags.id;
  if (flags.persistent === true) throw usage('-c needs -i: a session is identified by its client id');
  if (flags.idPrefix !== undefined) return `${flags.idPrefix}${process.pid}`;
  return `${name}-${process.pid}-${Math.random().toString(36).slice(2, 8)}`;
}

/**
 * Builds the settings. `name` prefixes the random client id. Throws CLI-USAGE, or CLI-FAILED for an unreadable TLS
 * file.
 */
export function clientSettings(flags: MqttFlags, name: string): ClientSettings {
  const url = flags.url === undefined ? null : parseUrl(flags.url);
  if (url !== null && (flags.host !== undefined || flags.unix !== undefined)) throw usage('-L excludes -h and --unix');
  const properties = new Map(parseProperties(flags.property));
  if (flags.protocol !== 5 && (properties.size > 0 || flags.sessionExpiry !== undefined)) {
    throw usage('-D and -x are for MQTT 5.0: add -V 5');
  }
  const ofWill = properties.get('will');
  const ofConnect = flags.protocol === 5 ? connectProperties(flags, properties.get('connect')) : undefined;
  if (ofConnect !== undefined) properties.set('connect', ofConnect);
  const tls = tlsSettings(flags, url);
  return {
    host: url?.host ?? flags.host ?? 'localhost',
    port: flags.port ?? url?.port ?? (tls === null ? 1883 : 8883),
    unix: flags.unix ?? null,
    bind: flags.bind,
    tls,
    protocol: flags.protocol,
    clientId: clientId(flags, name),
    username: flags.username ?? url?.username,
    password: flags.password ?? url?.password,
    clean: flags.persistent !== true,
    keepaliveSeconds: flags.keepalive,
    will: will(flags, ofWill),
    properties,
    debug: flags.debug === true,
    quiet: flags.quiet === true,
    urlTopic: url?.topic ?? null,
  };
}
