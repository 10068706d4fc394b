// OpenLDAP's server on loopback, with a small directory of its own. Used by the tests and the benchmark of auth.ldap.
// Like many servers in the field, it accepts a bind with a name and an empty password.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Client } from 'ldapts';
import type { KeyPair } from './certificates.ts';
import { tempFolder } from './folders.ts';
import { freePort } from './port.ts';

const PROGRAM = '/usr/sbin/slapd';
export const hasSlapd = existsSync(PROGRAM);
/** Entries that one search returns. */
export const SIZE_LIMIT = 5;

const SETTINGS = `include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
include /etc/ldap/schema/nis.schema
include /etc/ldap/schema/inetorgperson.schema
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
sizelimit ${SIZE_LIMIT}
database mdb
dbnosync
suffix o=plant
rootdn cn=root,o=plant
rootpw root
directory .
access to attrs=userPassword by * auth
access to * by dn.exact=cn=gateway,o=plant read by * auth
`;

export class Slapd {
  port = 0;
  tlsPort = 0;
  private readonly folder = tempFolder();
  private process: ChildProcess | null = null;

  /** @param tls with `ca`, clients must present a certificate from that authority */
  static async create(tls: (KeyPair & { ca?: string }) | null = null): Promise<Slapd> {
    const slapd = new Slapd();
    slapd.port = await freePort();
    if (tls !== null) slapd.tlsPort = await freePort();
    const own = tls === null ? '' : `TLSCertificateFile ${tls.cert}\nTLSCertificateKeyFile ${tls.key}\n`;
    const peers = tls?.ca === undefined ? '' : `TLSCACertificateFile ${tls.ca}\nTLSVerifyClient demand\n`;
    writeFileSync(join(slapd.folder, 'slapd.conf'), own + peers + SETTINGS);
    // Ubuntu's AppArmor profile keeps the program at its usual path out of temporary folders.
    copyFileSync(PROGRAM, join(slapd.folder, 'slapd'));
    await slapd.start();
    await slapd.add('o=plant', { objectClass: 'organization' });
    await slapd.add('cn=gateway,o=plant', { objectClass: 'person', sn: 'gateway', userPassword: 'service' });
    for (const ou of ['people', 'groups']) await slapd.add(`ou=${ou},o=plant`, { objectClass: 'organizationalUnit' });
    return slapd;
  }

  get url(): string {
    return `ldap://127.0.0.1:${this.port}`;
  }

  /** The block auth.ldap for this server, without TLS; keys in `more` override. */
  conf(more = ''): string {
    return `auth.ldap { url = "${this.url}", start_tls = false, timeout = 20s
      bind_dn = "cn=gateway,o=plant", bind_password = service
      base_dn = "ou=people,o=plant", group_base_dn = "ou=groups,o=plant" }\nauth.ldap { ${more} }\n`;
  }

  async start(): Promise<void> {
    const urls = this.tlsPort === 0 ? this.url : `${this.url} ldaps://127.0.0.1:${this.tlsPort}`;
    const child = spawn('./slapd', ['-f', 'slapd.conf', '-h', urls, '-d', '0'], { cwd: this.folder, stdio: 'ignore' });
    this.process = child;
    for (let tries = 0; ; tries++) {
      try {
        return await this.asRoot(async () => {});
      } catch (error) {
        if (child.exitCode !== null || tries > 1000) throw error;
        await sleep(20);
      }
    }
  }

  async stop(): Promise<void> {
    if (this.process?.kill('SIGKILL')) await once(this.process, 'exit');
    this.process = null;
  }

  async remove(): Promise<void> {
    await this.stop();
    rmSync(this.folder, { recursive: true, force: true });
  }

  /** Returns the DN. */
  async add(dn: string, attributes: Record<string, string | string[]>): Promise<string> {
    await this.asRoot((client) => client.add(dn, attributes));
    return dn;
  }

  user(uid: string, userPassword: string, cn = uid): Promise<string> {
    return this.add(`cn=${cn},ou=people,o=plant`, { objectClass: 'inetOrgPerson', sn: 'user', uid, userPassword });
  }

  group(cn: string, ...member: string[]): Promise<string> {
    return this.add(`cn=${cn},ou=groups,o=plant`, { objectClass: 'groupOfNames', member });
  }

  delete(dn: string): Promise<void> {
    return this.asRoot((client) => client.del(dn));
  }

  private async asRoot(work: (client: Client) => Promise<void>): Promise<void> {
    const client = new Client({ url: this.url });
    try {
      await client.bind('cn=root,o=plant', 'root');
      await work(client);
    } finally {
      await client.unbind();
    }
  }
}
