// Builds the core sections from the checked tree, with cross-key checks. These are MqttConfig, PersistenceConfig,
// HttpServerConfig, MetricsConfig, LogConfig and BrokerConfig. Pure: problems go to the sink.

import { isLoopback } from '../../../core/base/net/networks.ts';
import { isPostgresUrl } from '../../../core/base/net/postgres-url.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type {
  BrokerConfig,
  HttpServerConfig,
  LogConfig,
  MetricsConfig,
  PersistenceConfig,
  PresetSession,
} from '../config.ts';
import { BROKER } from '../schema/broker.ts';
import { effective } from '../schema/effective.ts';
import { HTTP_SERVER } from '../schema/http-server.ts';
import { LOG } from '../schema/log.ts';
import { PERSISTENCE } from '../schema/persistence.ts';
import type { CheckedRoot } from '../schema/schema.ts';
import type { Sink } from '../sink.ts';
import { buildWebUsers } from '../web-users.ts';
import { warnOfNoAudience } from './auth.ts';
import { address, checkAuthorities, qos, tlsServer } from './values.ts';

export function buildPersistence(root: CheckedRoot, sink: Sink): PersistenceConfig {
  const { persistence, sqlite } = root;
  const settings = effective(PERSISTENCE, persistence);
  const named = persistence.path !== '' || persistence.url !== '';
  const given = named || persistence.enable !== null;
  if (!given && sqlite?.enable) {
    const path = `${sqlite.mounted_file_path.replace(/\/+$/, '')}/tidegate.db`;
    return { ...settings, enable: true, path, origin: 'sqlite', source: sink.at(sqlite) };
  }
  const enable = persistence.enable ?? named;
  if (enable && !named) sink.refuse(persistence, 'path', 'is missing: the path of the database is required');
  const origin = given ? 'persistence' : 'default';
  if (isPostgresUrl(persistence.path)) sink.refuse(persistence, 'path', 'is a file; PostgreSQL goes into url');
  const url = enable ? settings.url : '';
  // With PostgreSQL no such file is made, but accounts, logins and recordings lie beside it.
  const path = settings.path || (url === '' ? '' : 'data/tidegate.db');
  return { ...settings, url, path, enable, origin, source: sink.at(persistence) };
}

export function buildPresets({ preset }: CheckedRoot, sink: Sink): PresetSession[] {
  const presets: PresetSession[] = [];
  const known = new Set<string>();
  for (const [name, session] of preset?.session ?? []) {
    if (known.has(session.clientid)) sink.refuse(session, 'clientid', 'another preset session has this client id');
    known.add(session.clientid);
    const subscriptions = session.topic.map((topic) => ({
      topicFilter: topic.remote_topic,
      qos: qos(topic.qos),
      retainAsPublished: topic.retain_as_published,
      retainHandling: qos(topic.retain_handling),
    }));
    presets.push({ name, clientId: session.clientid, subscriptions, source: sink.at(session) });
  }
  return presets;
}

export function buildHttpServer(root: CheckedRoot, sink: Sink): HttpServerConfig | null {
  const http = root.http_server;
  if (http === null || !http.enable) return null;
  const users = buildWebUsers(http, sink);
  const hasCredentials = users.some((user) => user.password !== '');
  if ((http.username === null) !== (http.password === null)) {
    const missing = http.username === null ? 'username' : 'password';
    sink.refuse(http, missing, 'username and password must be set together');
  }
  const jwtPublicKeyfile = http.jwt?.public?.keyfile ?? null;
  if (http.auth_type === 'jwt' && jwtPublicKeyfile === null)
    sink.refuse(http, 'jwt', 'auth_type = jwt needs jwt.public.keyfile');
  if (http.auth_type === 'jwt' && http.jwt !== null) warnOfNoAudience(http.jwt, sink);
  if (http.jwt !== null && users.length === 0 && !sink.written(http, 'auth_type'))
    sink.refuseUnlessStored(
      http,
      'auth_type',
      'is missing, so no token would be asked for; write auth_type = jwt',
      'jwt',
    );
  if (http.tls?.enable) checkAuthorities(http.tls, false, sink);
  const guarded = http.auth_type === 'jwt' || (http.auth_type === 'basic' && hasCredentials);
  const host = http.ip_addr === '*' ? '0.0.0.0' : http.ip_addr.replace(/^\[(.*)\]$/, '$1');
  const local = isLoopback(host);
  if (!guarded && !local) {
    sink.doubt(http, 'ip_addr', 'without username and password the server listens on 127.0.0.1 only');
  }
  if (guarded && !local && !http.tls?.enable) {
    sink.expose(http, 'ip_addr', PHRASES.httpInClear);
  }
  const { jwt, ...own } = effective(HTTP_SERVER, http);
  return {
    ...own,
    ipAddr: guarded || local ? host : '127.0.0.1',
    users,
    namesUsers: http.username !== null || http.users.size > 0,
    jwtPublicKeyfile,
    jwtIssuer: jwt?.issuer ?? null,
    jwtAudience: jwt?.audience ?? null,
    tls: http.tls?.enable ? tlsServer(http.tls, sink) : null,
    source: sink.at(http),
  };
}

export function buildMetrics(root: CheckedRoot, sink: Sink): MetricsConfig | null {
  const { metrics } = root;
  if (metrics === null) return null;
  const { host, port } = address(metrics.bind);
  const http = root.http_server;
  const hasUsers = http !== null && (http.username !== null || [...http.users.values()].some((user) => user?.enable));
  if (metrics.auth === 'basic' && !hasUsers) {
    sink.refuse(metrics, 'auth', 'basic needs username and password of http_server, or its users');
  }
  if (metrics.auth === 'none' && !isLoopback(host)) {
    sink.expose(metrics, 'bind', PHRASES.openMetrics);
  }
  return { bind: metrics.bind, auth: metrics.auth, host, port, source: sink.at(metrics) };
}

export function buildLog(root: CheckedRoot, sink: Sink): LogConfig {
  const { log } = root;
  const to: ('console' | 'file')[] = [];
  for (const target of log.to) {
    if (target === 'console' || target === 'file') {
      if (!to.includes(target)) to.push(target);
    } else if (target !== 'none') sink.doubt(log, 'to', `${target} is not supported; console and file are`);
  }
  if (to.length === 0 && !log.to.includes('none')) to.push('console');
  return { ...effective(LOG, log), to };
}

export function buildBroker(root: CheckedRoot, sink: Sink): BrokerConfig {
  const { broker } = root;
  if (broker.redis !== null) {
    if (broker.engine !== 'aedes') sink.refuse(broker, 'redis', 'only engine = aedes can share a broker through Redis');
    else if (!/^rediss?:\/\/[^\s/]+/.test(broker.redis))
      sink.refuse(broker, 'redis', 'a redis:// or rediss:// URL expected');
  }
  return { ...effective(BROKER, broker), source: sink.at(broker) };
}
