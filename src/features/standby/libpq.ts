// What libpq would make of a URL on this machine: its service file, PG* variables, defaults, password file and TLS
// files. Everything is read again for each connection, and whatever is thrown needs a person.
// Source: PostgreSQL manual, libpq, "Environment Variables" to "SSL Support".
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, statSync } from 'node:fs';
import { isIP } from 'node:net';
import { userInfo } from 'node:os';
import { join } from 'node:path';
import { type ConnectionOptions, createSecureContext, type SecureVersion } from 'node:tls';
import { checkParameters, POSTGRES_PARAMETERS, parsePostgresUrl } from '../../core/base/net/postgres-url.ts';
import { systemAuthorities } from '../../core/base/net/system-cas.ts';
import { ciphersFor } from '../../core/base/net/weak-keys.ts';
import { readRegularFile } from '../../core/base/system/regular-file.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { decodeSecret, decodeText } from '../../core/base/text/user-text.ts';

export type PostgresEnv = Readonly<Record<string, string | undefined>>;

export interface PostgresHost {
  /** For the certificate and the password file. */
  readonly name: string;
  /** What is dialled: a name, an address, or the folder of a Unix socket. */
  readonly address: string;
  readonly port: number;
}

/** The other variables are PG and the parameter's name without underscores. */
const VARIABLES: Readonly<Record<string, string>> = {
  dbname: 'PGDATABASE',
  application_name: 'PGAPPNAME',
  connect_timeout: 'PGCONNECT_TIMEOUT',
};
/** Where the distributions' builds have the server's socket; others have it in /tmp. */
const SOCKETS = '/var/run/postgresql';

export class Libpq {
  readonly hosts: readonly PostgresHost[];
  readonly user: string;
  readonly database: string;
  readonly sslMode: string;
  private readonly url: ReadonlyMap<string, string>;
  private readonly parameters: Map<string, string>;
  private readonly home: string;

  constructor(url: string, env: PostgresEnv) {
    const parsed = parsePostgresUrl(url);
    if (typeof parsed === 'string') throw new Error(parsed);
    this.url = parsed;
    this.home = env.HOME || account().homedir;
    const variables = POSTGRES_PARAMETERS.flatMap((name): [string, string][] => {
      const value = env[VARIABLES[name] ?? `PG${name.replaceAll('_', '').toUpperCase()}`];
      return value ? [[name, value]] : [];
    });
    const service = parsed.get('service') ?? env.PGSERVICE;
    this.parameters = new Map([...variables, ...(service ? this.service(service, env) : []), ...parsed]);
    const problem = checkParameters(this.parameters);
    if (problem !== null) throw new Error(`${problem} (in a PG* variable or the service file)`);
    this.user = this.get('user') ?? account().username;
    this.database = this.get('dbname') ?? this.user;
    // Stricter than libpq: a URL that names an authority means that the server is verified.
    const verifies = (parsed.get('sslrootcert') && !parsed.has('sslmode')) || this.get('sslrootcert') === 'system';
    const fallback = this.get('requiressl')?.startsWith('1') ? 'require' : 'prefer';
    this.sslMode = verifies ? 'verify-full' : (this.get('sslmode') ?? fallback);
    const [names, addresses, ports] = ['host', 'hostaddr', 'port'].map((name) => this.get(name)?.split(',') ?? []);
    const length = addresses.length || names.length || 1;
    if ((names.length > 0 && names.length !== length) || (ports.length > 1 && ports.length !== length))
      throw new Error('host, hostaddr and port must list the same number of servers');
    this.hosts = Array.from({ length }, (_, i) => {
      const address = addresses[i] || names[i] || socketFolder();
      return { name: names[i] || address, address, port: Number((ports[i] ?? ports[0]) || 5432) };
    });
  }

  /** undefined also for an empty value. */
  get(name: string): string | undefined {
    return this.parameters.get(name) || undefined;
  }

  /** Whether to use TLS, for each attempt in turn. */
  attempts({ address }: PostgresHost): readonly boolean[] {
    if (isSocket(address) && this.get('requirepeer')) throw new Error('requirepeer is not supported');
    if (isSocket(address) || this.sslMode === 'disable') return [false];
    return { allow: [false, true], prefer: [true, false] }[this.sslMode] ?? [true];
  }

  /**
   * The package pgpass would take the last line that matches instead of the first, and skip short ones.
   * @param file has only the password, and overrides all of libpq's sources
   */
  password({ name, port }: PostgresHost, file: string | null): string {
    const given = (file !== null && decodeSecret(read(file))) || this.get('password');
    if (given !== undefined) return given;
    const passfile = this.get('passfile') ?? join(this.home, '.pgpass');
    const missing = 'it asks for a password, and none is set';
    if (!existsSync(passfile)) throw new Error(missing);
    if ((statSync(passfile).mode & 0o077) !== 0) throw new Error(`${missing}: ${passfile} needs mode 0600`);
    const wanted = [name === socketFolder() ? 'localhost' : name, String(port), this.database, this.user];
    const pattern = new RegExp(`^${wanted.map(fieldPattern).join('')}((?:\\\\.|[^:])*)`);
    for (const line of decodeText(read(passfile)).split('\n')) {
      const password = pattern.exec(line)?.[1];
      if (password !== undefined) return password.replace(/\\(.)/g, '$1');
    }
    throw new Error(`${missing}: no line of ${passfile} matches`);
  }

  /** With an authority, every mode verifies the chain. */
  tls({ name }: PostgresHost): ConnectionOptions {
    const { sslMode } = this;
    const isSystem = this.get('sslrootcert') === 'system';
    const ca = isSystem ? undefined : this.file('sslrootcert', 'root.crt');
    // Unlike libpq, verify-full in the URL itself falls back on the system's authorities.
    const system = isSystem || (ca === undefined && this.url.get('sslmode') === 'verify-full');
    const rejectUnauthorized = system || ca !== undefined;
    if (!rejectUnauthorized && sslMode.startsWith('verify'))
      throw new Error(`sslmode=${sslMode} needs sslrootcert: the file of the server's authority, or "system"`);
    const cert = this.get('sslcertmode') === 'disable' ? undefined : this.file('sslcert', 'postgresql.crt');
    const key = cert && this.file('sslkey', 'postgresql.key');
    if (cert !== undefined && key === undefined) throw new Error('the client certificate needs sslkey');
    const secureContext = createSecureContext({
      ca,
      cert,
      key: key && asPem(key, this.get('sslpassword')),
      ciphers: ciphersFor(undefined, cert, ca),
      crl: this.revocations(),
      passphrase: this.get('sslpassword'),
      minVersion: this.get('ssl_min_protocol_version') as SecureVersion | undefined,
      maxVersion: this.get('ssl_max_protocol_version') as SecureVersion | undefined,
    });
    for (const pem of system ? systemAuthorities() : []) secureContext.context.addCACert(pem);
    const checkServerIdentity: ConnectionOptions['checkServerIdentity'] = (_, { raw }) =>
      sslMode !== 'verify-full' || isFor(new X509Certificate(raw), name)
        ? undefined
        : Object.assign(new Error(`its certificate is not for "${name}"`), { code: 'CERT_NAME' });
    return { secureContext, rejectUnauthorized, checkServerIdentity };
  }

  /** One list each, since Node.js reads only the first of a file. */
  private revocations(): string[] {
    const folder = this.get('sslcrldir');
    const hashed = folder ? readdirSync(folder).filter((name) => /\.r\d+$/.test(name)) : [];
    if (folder && hashed.length === 0) throw new Error(`${folder} has no revocation list under a hashed name`);
    const files = [this.file('sslcrl', 'root.crl'), ...hashed.map((name) => read(join(folder ?? '', name)))];
    return files.join('\n').match(/-----BEGIN X509 CRL-----[^-]+-----END X509 CRL-----/g) ?? [];
  }

  /** libpq does without a file that is missing; here, one that the URL names must exist. */
  private file(parameter: string, fallback: string): Buffer | undefined {
    const file = this.get(parameter) ?? join(this.home, '.postgresql', fallback);
    return this.url.get(parameter) || existsSync(file) ? read(file) : undefined;
  }

  private service(name: string, env: PostgresEnv): [string, string][] {
    const own = env.PGSERVICEFILE || join(this.home, '.pg_service.conf');
    for (const file of [own, join(env.PGSYSCONFDIR || '/etc/postgresql-common', 'pg_service.conf')]) {
      const sections = existsSync(file) ? decodeText(read(file)).split(/^\s*\[/m) : [];
      const section = sections.find((one) => one.startsWith(`${name}]`));
      const lines = section?.matchAll(/^[ \t]*([^#=\s][^=\n]*)=(.*?)[ \t]*$/gm);
      // The first of two lines counts.
      if (lines !== undefined) return Array.from(lines, ([, key, value]): [string, string] => [key, value]).reverse();
    }
    throw new Error(`no service file defines the service "${name}"`);
  }
}

export function isSocket(address: string): boolean {
  return address.startsWith('/');
}

/** A field of the password file that matches `value`. Any character may be escaped; a colon, as in ::1, need not be. */
function fieldPattern(value: string): string {
  const characters = value.split('').map((one) => `\\\\?\\u${one.charCodeAt(0).toString(16).padStart(4, '0')}`);
  return `(?:\\*|${characters.join('')}):`;
}

/** libpq also reads a key in DER, which Node.js takes for TLS only as PEM. Anything else is returned as it is. */
function asPem(key: Buffer, passphrase: string | undefined): Buffer | string {
  for (const type of ['pkcs8', 'pkcs1', 'sec1'] as const) {
    try {
      return createPrivateKey({ key, format: 'der', type, passphrase }).export({ format: 'pem', type: 'pkcs8' });
    } catch {
      // It is not of this type.
    }
  }
  return key;
}

function socketFolder(): string {
  return existsSync(SOCKETS) ? SOCKETS : '/tmp';
}

/** A container's user may have no entry in /etc/passwd. */
function account(): { readonly username: string; readonly homedir: string } {
  try {
    return userInfo();
  } catch {
    return { username: process.env.USER ?? '', homedir: '/' };
  }
}

/** An address may also stand among the DNS names or, if the certificate lists no addresses, in the common name. */
function isFor(certificate: X509Certificate, name: string): boolean {
  if (isIP(name) === 0) return certificate.checkHost(name, { partialWildcards: false }) !== undefined;
  const subject = certificate.subjectAltName?.includes('IP Address:') ? 'never' : 'always';
  return (certificate.checkIP(name) ?? certificate.checkHost(name, { subject, wildcards: false })) !== undefined;
}

function read(file: string): Buffer {
  try {
    return readRegularFile(file);
  } catch (cause) {
    throw new Error(`cannot read ${file}: ${systemErrorText(cause)}`, { cause });
  }
}
