// Parses the URL of a PostgreSQL database into libpq's connection parameters, and checks their values. Pure. Errors
// never quote a value, since a misplaced password may be part of it. pg-connection-string cannot do this: it refuses
// several hosts with ports, and reads "+" as a space. Source: PostgreSQL manual, libpq, "Connection Strings".
import { unescape as decode } from 'node:querystring';

export type PostgresParameters = ReadonlyMap<string, string>;

const TLS_VERSIONS = ['TLSv1', 'TLSv1.1', 'TLSv1.2', 'TLSv1.3'];
/** A value that asks for what this client cannot do is left out, so it is refused rather than ignored. */
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  sslmode: ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'],
  sslnegotiation: ['postgres', 'direct'],
  sslcertmode: ['disable', 'allow'],
  ssl_min_protocol_version: TLS_VERSIONS,
  ssl_max_protocol_version: TLS_VERSIONS,
  channel_binding: ['disable', 'prefer', 'require'],
  target_session_attrs: ['any', 'read-write', 'primary', 'prefer-standby'],
  gssencmode: ['disable', 'prefer'],
  replication: ['false', 'off', 'no', '0'],
  require_auth: [],
};
const NUMBERS = [
  'connect_timeout',
  'tcp_user_timeout',
  ...['', '_idle', '_interval', '_count'].map((end) => `keepalives${end}`),
];
export const POSTGRES_PARAMETERS: readonly string[] = [
  ...['host', 'hostaddr', 'port', 'dbname', 'user', 'password', 'passfile', 'service', 'options', 'requirepeer'],
  ...['sslrootcert', 'sslcert', 'sslkey', 'sslpassword', 'sslcrl', 'sslcrldir', 'sslsni', 'requiressl'],
  ...['application_name', 'fallback_application_name', ...Object.keys(CHOICES), ...NUMBERS],
  // These have no effect here.
  ...['client_encoding', 'sslcompression', 'krbsrvname', 'gsslib', 'gssdelegation', 'load_balance_hosts'],
];

/** User, password, hosts, database, query. A password may hold a plain "@", which libpq does not allow. */
const FORM = /^postgres(?:ql)?:\/\/(?:([^:@/]*)(?::([^/]*?))?@)?([^@/?]*)(?:\/([^@?]*))?(?:\?(.*))?$/i;
const HOST = /^(?:\[([^\]]+)\]|([^:[\]\s]*))(?::(.*))?$/;
const EXPECTED =
  'postgres://[user[:password]@][host[:port][,...]][/database][?name=value&...] expected; ' +
  'in a password, write / as %2F and @ as %40';

export function isPostgresUrl(text: string): boolean {
  return /^postgres(?:ql)?:\/\//i.test(text);
}

/** The parameters that the URL sets, or what is wrong with it. */
export function parsePostgresUrl(text: string): PostgresParameters | string {
  const parts = text.includes('%00') ? null : FORM.exec(text);
  const hosts = parts?.[3].split(',').map((one) => HOST.exec(one)) ?? [];
  if (parts === null || hosts.includes(null)) return EXPECTED;
  const [, user, password, , dbname, query] = parts;
  const host = hosts.map((one) => one?.[1] ?? one?.[2]).join();
  const port = hosts.map((one) => one?.[3]).join();
  const parameters = new Map<string, string>();
  for (const [name, value] of Object.entries({ user, password, host, port, dbname }))
    if (value) parameters.set(name, decode(value));
  for (const pair of query ? query.replace(/&$/, '').split('&') : []) {
    const [, name, value] = /^(\w+)=(.*)$/.exec(pair === 'ssl=true' ? 'sslmode=require' : pair) ?? [];
    if (name === undefined) return EXPECTED;
    if (name === 'requiressl') parameters.set('sslmode', value.startsWith('1') ? 'require' : 'prefer');
    else parameters.set(name, decode(value));
  }
  return checkParameters(parameters) ?? parameters;
}

/** What is wrong; null if nothing. */
export function checkParameters(parameters: PostgresParameters): string | null {
  const isPort = (port: string): boolean => port === '' || (/^\d+$/.test(port) && +port > 0 && +port <= 65_535);
  for (const [name, value] of parameters) {
    if (!POSTGRES_PARAMETERS.includes(name)) return `${name} is not a connection parameter of PostgreSQL`;
    const choices = CHOICES[name];
    if (choices?.length === 0) return `${name} is not supported`;
    if (choices?.includes(value) === false) return `${name}: one of ${choices.join(', ')} expected`;
    if (NUMBERS.includes(name) && !/^\s*[-+]?\d+\s*$/.test(value)) return `${name}: a whole number expected`;
    if (name === 'port' && !value.split(',').every(isPort)) return 'port: a number from 1 to 65535 expected';
  }
  return null;
}
