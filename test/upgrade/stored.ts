// What a user leaves in the data folder under each kind of authentication, and how that user comes back for it.
// record-release.ts plays leave() with a release; stored.test.ts opens the recorded folder with this tree. The folder
// has another path then, so the files of its users have moved too.
import { createHmac, pbkdf2Sync } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { Authority } from '../harness/certificates.ts';
import { KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';
import { hasSlapd, Slapd } from '../harness/slapd.ts';

/** Oldest first. After a release: add its commit, then `npx tsx test/upgrade/record-release.ts COMMIT`. */
export const RELEASES = [
  '83c7bade',
  'bb421e6f',
  '082e5403',
  'b4f4ff2f',
  '459f771d',
  'c395c933',
  '9e4ef8ab',
  'c7925928',
  '59bf062e',
  'c9b3c8da',
  '10c17f4a',
  'f0dc8f7a',
  '99712203',
  '2c9e9135',
  '08758f1a',
  'ade1d079',
  'c3a1efee',
  '04f70c70',
  'fdfc5710',
  '5646cdca',
] as const;
/** Those that have priorities, dead letters, acknowledged work and PostgreSQL (backlog.ts). */
export const WITH_BACKLOG = RELEASES.slice(2);
/** Those that have windows, keyed rows and InfluxDB (meters.ts). */
export const WITH_METERS = RELEASES.slice(RELEASES.indexOf('ade1d079'));
/** Those that have `every`, `for` and remembered field types (held-values.ts). */
export const WITH_HELD_VALUES = RELEASES.slice(RELEASES.indexOf('c3a1efee'));

/** The files of a data folder, one character for each byte, by the name of its kind. */
export type Recorded = Record<string, Record<string, string>>;

type Login = 'anonymous' | 'password' | 'token' | 'certificate' | 'psk';

export interface Kind {
  readonly conf: string;
  readonly login: Login;
  /** It connects to the second listener. */
  readonly second?: boolean;
  /** The first release that has it. */
  readonly since?: (typeof RELEASES)[number];
}

const SECRET = 's'.repeat(40);
const OPEN = 'auth.allow_anonymous = true\n';
const USERS = 'auth.password_file = "{dir}/users"\n';
const TOKENS = `auth.jwt { enable = true, secret = "${SECRET}" }\n`;
const HTTP = 'auth.http_auth { enable = true, auth_req { url = "{service}/login" } }\n';
const OTHERS =
  'listeners.tcp.b { bind = "127.0.0.1:{second}", password_file = "{dir}/others", allow_anonymous = false }\n';
const CERTIFICATES = `listeners.ssl {
  bind = "127.0.0.1:{second}", certfile = "{dir}/server.pem", keyfile = "{dir}/server.key", cacertfile = "{dir}/ca.pem"
  verify_peer = true, fail_if_no_peer_cert = true, use_identity_as_username = true }\n`;
const BY_ADDRESS = `auth { no_match = deny, acl { enable = true
  rules = [ { permit = allow, ipaddr = "127.0.0.1", action = pubsub, topics = ["d/#"] } ] } }\n`;

export const KINDS: Readonly<Record<string, Kind>> = {
  'a password file and an ACL file': { conf: `${USERS}auth.acl_file = "{dir}/acl"\n`, login: 'password' },
  tokens: { conf: TOKENS, login: 'token' },
  'passwords beside tokens': { conf: USERS + TOKENS, login: 'password' },
  'HTTP logins': { conf: HTTP, login: 'password' },
  'HTTP rights': { conf: `${HTTP}auth.http_auth.acl_req { url = "{service}/rights" }\n`, login: 'password' },
  'a rule by address': { conf: OPEN + BY_ADDRESS, login: 'anonymous' },
  'one name in two password files': { conf: USERS + OTHERS, login: 'password' },
  'no login beside passwords': { conf: OPEN + OTHERS, login: 'anonymous' },
  'passwords beside no login': { conf: OPEN + OTHERS, login: 'password', second: true },
  'passwords beside certificates': { conf: USERS + CERTIFICATES, login: 'password' },
  'certificates beside passwords': { conf: USERS + CERTIFICATES, login: 'certificate', second: true },
  'certificates beside no login': { conf: OPEN + CERTIFICATES, login: 'certificate', second: true },
  'pre-shared keys': {
    conf: `${USERS}listeners.ssl { bind = "127.0.0.1:{second}", psk_file = "{dir}/psk", use_identity_as_username = true }\n`,
    login: 'psk',
    second: true,
    since: 'bb421e6f',
  },
  'a directory (slapd)': { conf: '{ldap}', login: 'password', since: 'bb421e6f' },
  'accounts and delayed messages': {
    conf: 'auth.dynamic_security.file = "{dir}/accounts"\ntopics.delayed.enable = true\n',
    login: 'password',
    since: 'bb421e6f',
  },
};

/** Nothing expires, however old the folder is. */
const COMMON = `listeners.tcp.a { bind = "127.0.0.1:{first}" }
persistence { path = "{dir}/data/t.db", sync = ack }
mqtt { max_session_expiry = 0 }\n`;
const FOR_EVER = 0xffffffff;
const KEEP = { clean: false, properties: { sessionExpiryInterval: FOR_EVER } };
const YEAR_2100 = 4_102_444_800;

const SALT = Buffer.from('twelve bytes');
const HASH = pbkdf2Sync('p', SALT, 101, 64, 'sha512').toString('base64');
const ACCESS = { publishClientSend: true, publishClientReceive: true, subscribe: true, unsubscribe: true };
const ACCOUNT = { username: 'ann', password: HASH, salt: SALT.toString('base64'), iterations: 101 };
const PSK = Buffer.alloc(16, 7);
const FILES = {
  psk: `cat:${PSK.toString('hex')}\n`,
  users: `ann:$7$101$${SALT.toString('base64')}$${HASH}\n`,
  others: ['ann', 'bob'].map((name) => `${name}:$7$101$${SALT.toString('base64')}$${HASH}\n`).join(''),
  acl: 'user ann\ntopic readwrite d/#\n',
  accounts: JSON.stringify({ clients: [ACCOUNT], groups: [], roles: [], defaultACLAccess: ACCESS }),
};

const PSK_CLIENT = {
  pskCallback: () => ({ identity: 'cat', psk: PSK }),
  checkServerIdentity: () => undefined,
  maxVersion: 'TLSv1.2',
  ciphers: 'PSK-AES128-GCM-SHA256',
};

function token(): string {
  const parts = [{ alg: 'HS256' }, { sub: 'ann', exp: YEAR_2100 }];
  const input = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${input}.${createHmac('sha256', SECRET).update(input).digest('base64url')}`;
}

/** What all gateways share: an authority, a web server that allows everything, and a directory. */
export async function openServices() {
  const authority = new Authority();
  const server = authority.issue({ name: 'gateway', alt: ['IP:127.0.0.1'] });
  const device = authority.issue({ name: 'cat' });
  const web = createServer((request, response) => request.resume().on('end', () => response.end()));
  await once(web.listen(0, '127.0.0.1'), 'listening');
  const slapd = hasSlapd ? await Slapd.create() : null;
  await slapd?.user('ann', 'p');
  return {
    ldap: slapd?.conf() ?? '',
    url: `http://127.0.0.1:${(web.address() as AddressInfo).port}`,
    files: { 'ca.pem': authority.ca, 'server.pem': server.cert, 'server.key': server.key },
    tls: { ca: readFileSync(authority.ca), cert: readFileSync(device.cert), key: readFileSync(device.key) },
    async close(): Promise<void> {
      web.close().closeAllConnections();
      authority.remove();
      await slapd?.remove();
    },
  };
}
export type Services = Awaited<ReturnType<typeof openServices>>;

export interface Visitor {
  readonly client: MqttClient;
  readonly sessionPresent: boolean;
  /** "topic payload" of each message so far. */
  readonly got: string[];
}

/** A gateway of one kind, not yet started, and its user. */
export class Site {
  readonly gateway: KillGateway;
  private readonly kind: Kind;
  private readonly options: IClientOptions;
  private readonly clients: MqttClient[] = [];

  private constructor(gateway: KillGateway, kind: Kind, options: IClientOptions) {
    this.gateway = gateway;
    this.kind = kind;
    this.options = options;
  }

  static async create(program: Program, kind: Kind, services: Services): Promise<Site> {
    const [first, second] = [await freePort(), await freePort()];
    const conf = (COMMON + kind.conf).replace('{first}', `${first}`).replace('{second}', `${second}`);
    const gateway = new KillGateway(
      program,
      conf.replaceAll('{service}', services.url).replace('{ldap}', services.ldap),
    );
    const at = (name: string): string => path.join(gateway.folder, name);
    for (const [name, text] of Object.entries(FILES)) writeFileSync(at(name), text, { mode: 0o600 });
    for (const [name, file] of Object.entries(services.files)) copyFileSync(file, at(name));
    const logins: Record<Login, IClientOptions> = {
      anonymous: {},
      password: { username: 'ann', password: 'p' },
      token: { username: 'ann', password: token() },
      certificate: { protocol: 'mqtts', ...services.tls },
      psk: { protocol: 'mqtts', ...PSK_CLIENT },
    };
    return new Site(gateway, kind, { host: '127.0.0.1', port: kind.second ? second : first, ...logins[kind.login] });
  }

  /** Rejects if the client is refused. */
  async enter(clientId: string, more: IClientOptions = KEEP): Promise<Visitor> {
    const client = mqtt.connect({ ...this.options, protocolVersion: 5, reconnectPeriod: 0, clientId, ...more });
    this.clients.push(client);
    const got: string[] = [];
    client.on('message', (topic, payload) => got.push(`${topic} ${payload}`));
    return new Promise((resolve, reject) => {
      client.on('connect', ({ sessionPresent }) => resolve({ client, sessionPresent, got })).on('error', reject);
    });
  }

  get delays(): boolean {
    return this.kind.conf.includes('delayed');
  }

  /** Leaves a session with a queue, a retained message, a delayed will with its receiver, and a delayed message. */
  async leave(): Promise<void> {
    for (const name of ['queue', 'will', 'late']) {
      const { client } = await this.enter(name);
      await client.subscribeAsync(`d/${name}`, { qos: 2 });
      await client.endAsync();
    }
    const properties = { willDelayInterval: FOR_EVER - 1 };
    const will = { topic: 'd/will', payload: Buffer.from('bye'), qos: 1, properties } as const;
    await (await this.enter('dying', { ...KEEP, will })).client.endAsync(true);
    const { client } = await this.enter('publisher', {});
    await client.publishAsync('d/queue', 'one', { qos: 1 });
    await client.publishAsync('d/queue', 'two', { qos: 2 });
    await client.publishAsync('d/retained', '21', { qos: 1, retain: true });
    if (this.delays) await client.publishAsync('$delayed/2/d/late', 'now', { qos: 1 });
  }

  async remove(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.endAsync(true)));
    await this.gateway.remove();
  }
}
