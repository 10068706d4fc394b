// auth.ldap against OpenLDAP's slapd, and against servers that misbehave: logins, groups and transports.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { BerWriter, Client } from 'ldapts';
import { connectAsync, type IClientOptions } from 'mqtt';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { parseFilter } from '../../../src/features/logins/ldap/filter.ts';
import { UserLookup } from '../../../src/features/logins/ldap/lookup.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { AccessControl } from '../../../src/gateway/logins/chain.ts';
import { authOptions } from '../../../src/gateway/options.ts';
import { credentials, deps, Folder, identity as identityOf, line7, word } from '../../core/auth/support.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';
import { hasSlapd, SIZE_LIMIT, Slapd } from '../../harness/slapd.ts';

const LISTEN = 'listeners.tcp { bind = "127.0.0.1:0" }\npersistence.enable = false\n';
const folder = new Folder();
afterAll(() => folder.done());

async function source(text: string) {
  const reasons: unknown[] = [];
  const { config } = loadConfig({ file: folder.put('a.conf', LISTEN + text), env: {} });
  const control = await AccessControl.build(
    authOptions(config),
    deps({ log: (_, id, fields) => reasons.push(fields?.reason ?? id) }),
  );
  onTestFinished(() => control.close());
  const { authenticator, authorizer } = control.access('tcp');
  const result = async (name: string, password: string | Uint8Array) =>
    authenticator.authenticate(credentials(name, password));
  const identity = async (name: string) => {
    const answer = await result(name, 'secret');
    if (!answer.accepted) throw new Error(answer.why);
    return answer.identity;
  };
  const login = (name = 'ann', password: string | Uint8Array = 'secret') => word(result(name, password));
  return { control, authorizer, result, identity, login, reasons };
}

/** A fake server that records the data it receives. */
async function serve(onSocket: (socket: Socket) => void) {
  const seen = { url: '', text: '', sockets: [] as Socket[] };
  const server = createServer((socket) => {
    seen.sockets.push(socket);
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk) => {
      seen.text += chunk.toString('latin1');
    });
    onSocket(socket);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  seen.url = `ldap://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return seen;
}

function relayTo({ port }: Slapd) {
  return serve((socket) => socket.pipe(connect(port, '127.0.0.1').on('error', () => socket.destroy())).pipe(socket));
}

describe.skipIf(!hasSlapd || !hasOpenssl())('a directory (slapd)', () => {
  let authority: Authority;
  let slapd: Slapd;
  let secure: string;
  beforeAll(async () => {
    authority = new Authority();
    secure = `start_tls = true, cacertfile = "${authority.ca}"`;
    slapd = await Slapd.create(authority.issue({ name: 'ldap', alt: ['IP:127.0.0.1'] }));
    await slapd.group('Operators', await slapd.user('ann', 'secret'));
    await slapd.user('bob', 'secret');
    await slapd.add('cn=viewers,ou=groups,o=plant', { objectClass: 'posixGroup', gidNumber: '7', memberUid: 'bob' });
  });
  afterAll(async () => {
    await slapd.remove();
    authority.remove();
  });

  async function another(tls: Parameters<typeof Slapd.create>[0]): Promise<Slapd> {
    const server = await Slapd.create(tls);
    onTestFinished(() => server.remove());
    await server.user('ann', 'secret');
    return server;
  }

  it("accepts only the right password, regardless of the connection's previous user", async () => {
    const { login } = await source(slapd.conf('pool_size = 1'));
    const answers = await Promise.all([login(), login('ann', 'wrong'), login('nobody'), login('bob')]);
    expect(answers).toEqual(['ok', 'bad-password', 'unknown-user', 'ok']);
  });

  it('refuses an empty password, which the server accepts', async () => {
    const client = new Client({ url: slapd.url });
    await client.bind('cn=ann,ou=people,o=plant', '');
    await client.unbind();
    const { login, control } = await source(slapd.conf());
    expect(await login('ann', '')).toBe('no-password');
    expect(await control.directory?.check(credentials('ann', ''))).toMatchObject({ why: 'bad-password' });
  });

  it('does not mistake invalid UTF-8 for the replacement character', async () => {
    await slapd.user('zoë', 'p\ufffd');
    const { login } = await source(slapd.conf());
    expect(await login('zoë', 'p\ufffd')).toBe('ok');
    expect(await login('zoë', Uint8Array.of(0x70, 0xff))).toBe('bad-password');
  });

  it.each(['*', 'an*', 'ann)(uid=*', '\\61nn', 'ANN', ' ann', 'ann ', 'ａnn', 'cn=ann,ou=people,o=plant', 'EXTERNAL'])(
    'does not mistake "%s" for another user',
    async (name) => {
      expect(await (await source(slapd.conf())).login(name)).toBe('unknown-user');
    },
  );

  it('gives a user with filter syntax in its name and DN only its own groups', async () => {
    await slapd.group('odd', await slapd.user('x)(cn=*', 'secret', 'Doe\\, J (%u*)'));
    const { identity } = await source(slapd.conf());
    expect((await identity('x)(cn=*')).claims?.get('groups')).toEqual(['odd']);
  });

  it('refuses a name that several entries have', async () => {
    for (const cn of ['twin1', 'twin2', 'twin3']) await slapd.user('twin', 'secret', cn);
    expect(await (await source(slapd.conf())).login('twin')).toBe('ldap-ambiguous');
  });

  it('refuses a user whose groups the server returns in part', async () => {
    const dn = await slapd.user('joiner', 'secret');
    for (let i = 0; i <= SIZE_LIMIT; i++) await slapd.group(`club${i}`, dn);
    expect(await (await source(slapd.conf())).login('joiner')).toBe('ldap-groups-incomplete');
  });

  it.each([
    ['require_groups = OPERATORS', 'ldap-group'],
    ['user_filter = "(!(cn=bob))"', 'unknown-user'],
  ])('keeps users out by %s', async (key, why) => {
    const { login } = await source(slapd.conf(key));
    expect([await login('ann'), await login('bob')]).toEqual(['ok', why]);
  });

  describe('a filter', () => {
    beforeAll(async () => {
      const user = { objectClass: 'inetOrgPerson', sn: 'user', uid: 'guest', userPassword: 'secret' };
      const more = { ou: 'Gäste', 'title;lang-de': 'Besuch', description: '温度 (1*)' };
      await slapd.group('Prüfer', await slapd.add('cn=Jürgen,ou=people,o=plant', { ...user, ...more }));
    });

    it.each([
      '(ou=G\\c3\\a4ste)',
      '(ou=G\\C3\\A4*)',
      '(ou=*\\c3\\a4*e)',
      '(ou=Gäste)',
      '(ou:caseExactMatch:=G\\c3\\a4ste)',
      '(description=\\e6\\b8\\a9度 \\281\\2a\\29)',
      '(2.5.4.11=G\\c3\\a4ste)',
      '(&(sn=user)(title;lang-de=Besuch))',
    ])('%s selects its user, and excludes it when negated', async (filter) => {
      const logins = async (text: string): Promise<string[]> => {
        const { login } = await source(slapd.conf(`user_filter = ${JSON.stringify(text)}`));
        return [await login('guest'), await login('ann')];
      };
      expect(await logins(filter)).toEqual(['ok', 'unknown-user']);
      expect(await logins(`(!${filter})`)).toEqual(['unknown-user', 'ok']);
    });

    it('for groups takes escapes beside a DN that is not ASCII', async () => {
      const filter = JSON.stringify('(&(member=%d)(cn=Pr\\c3\\bcfer))');
      const { identity } = await source(slapd.conf(`group_filter = ${filter}`));
      expect((await identity('guest')).claims?.get('groups')).toEqual(['prüfer']);
    });
  });

  it('gives permissions by group, but not to a namesake of another source', async () => {
    const { identity, authorizer } = await source(`${slapd.conf()} auth { no_match = deny, acl.rules = [
      { permit = deny, group = viewers, topics = "a/set" }
      { permit = allow, or = [{ group = operators }, { group = Viewers }], topics = "a/#" } ] }`);
    const [ann, bob] = [await identity('ann'), await identity('bob')];
    const may = (topic: string) =>
      [ann, bob, { ...ann, via: 'token' as const }].map((who) => authorizer.publish(who, topic, 0, false));
    expect(may('a/set')).toEqual([true, false, false]);
    expect(may('a/get')).toEqual([true, true, false]);
  });

  it('is not asked about local users, nor on a listener with its own', async () => {
    const { login } = await source(`${slapd.conf()} auth.password.ann = local`);
    expect([await login(), await login('ann', 'local'), await login('bob')]).toEqual(['bad-password', 'ok', 'ok']);
    const own = await source(`${slapd.conf()} listeners.tcp.password_file = "${folder.put('pw', line7('u', 'p'))}"`);
    expect(await own.login()).toBe('unknown-user');
  });

  it('serves many clients over pool_size connections and refuses those that overflow the queue', async () => {
    const relay = await relayTo(slapd);
    const { login } = await source(slapd.conf(`url = "${relay.url}", pool_size = 2`));
    const answers = await Promise.all(Array.from({ length: 260 }, () => login()));
    expect(answers.filter((answer) => answer !== 'ok')).toEqual(['source-busy', 'source-busy']);
    expect(relay.sockets).toHaveLength(2);
  });

  it('sends no password in clear with StartTLS, also after a lost connection', async () => {
    const relay = await relayTo(slapd);
    const { login } = await source(slapd.conf(`url = "${relay.url}", ${secure}`));
    expect(await login()).toBe('ok');
    relay.sockets[0].destroy();
    expect(await login()).toBe('ok');
    expect(relay.sockets).toHaveLength(2);
    expect(relay.text).not.toMatch(/secret|service/);
  });

  it('does not continue with a server that lacks StartTLS', async () => {
    const relay = await relayTo(await another(null));
    const { login, reasons } = await source(slapd.conf(`url = "${relay.url}", ${secure}`));
    expect(await login()).toBe('source-down');
    expect(reasons).toEqual([expect.stringContaining('refuses StartTLS')]);
    expect(relay.text).not.toMatch(/secret|service/);
  });

  it.each(['ldap', 'ldaps'])('verifies authority and name of the server over %s', async (scheme) => {
    const port = scheme === 'ldap' ? slapd.port : slapd.tlsPort;
    const outcome = async (host: string, keys: string) => {
      const { login, reasons } = await source(slapd.conf(`url = "${scheme}://${host}:${port}", ${keys}`));
      return [await login(), ...reasons].join(': ');
    };
    expect(await outcome('127.0.0.1', secure)).toBe('ok');
    expect(await outcome('localhost', secure)).toMatch(/^source-down: .*does not match/);
    expect(await outcome('127.0.0.1', 'start_tls = true')).toMatch(/^source-down: .*certificate/);
  });

  it('presents its certificate to a server that requires one', async () => {
    const pair = authority.issue({ name: 'both', alt: ['IP:127.0.0.1'] });
    const strict = await another({ ...pair, ca: authority.ca });
    expect(await (await source(strict.conf(secure))).login()).toBe('source-down');
    const { login } = await source(strict.conf(`${secure}, certfile = "${pair.cert}", keyfile = "${pair.key}"`));
    expect(await login()).toBe('ok');
  });

  it.each([
    ['bind_password = wrong', 'bind as bind_dn: InvalidCredentials'],
    ['base_dn = "ou=no,o=plant"', 'search below base_dn: NoSuchObject'],
    ['group_base_dn = "ou=no,o=plant"', 'search below group_base_dn: NoSuchObject'],
  ])('is unavailable with %s, and names the step', async (key, reason) => {
    const { result, reasons } = await source(slapd.conf(key));
    expect(await result('ann', 'secret')).toEqual({ accepted: false, reasonCode: 0x88, why: 'source-down' });
    expect(reasons).toEqual([expect.stringContaining(reason)]);
  });

  it('skips a silent and a dead server, and stays with the one that answered', async () => {
    const silent = await serve(() => {});
    const urls = [silent.url, `ldap://127.0.0.1:${await freePort()}`, slapd.url];
    const { login } = await source(slapd.conf(`url = ${JSON.stringify(urls)}, timeout = 4s`));
    expect([await login(), await login()]).toEqual(['ok', 'ok']);
    expect(silent.sockets).toHaveLength(1);
  });

  it('refuses while the server is down and recovers by itself', async () => {
    const { login, reasons } = await source(slapd.conf());
    expect(await login()).toBe('ok');
    await slapd.stop();
    const down = await login();
    await slapd.start();
    expect([down, await login(), reasons.at(-1)]).toEqual(['source-down', 'ok', 'AUTH-SOURCE-UP']);
  });

  it.each([1, 7])('rechecks a user behind %i whose lookups always fail', async (count) => {
    const find = vi.spyOn(UserLookup.prototype, 'find').mockImplementation(async (_, name) => {
      if (name !== 'gone') throw new Error('adminLimitExceeded');
      return 'unknown';
    });
    onTestFinished(() => find.mockRestore());
    const { directory } = (await source(slapd.conf('recheck = 50ms'))).control;
    const names = [...Array.from({ length: count }, (_, i) => `failing${i}`), 'gone'];
    directory?.follow({ identities: () => names.map((name) => identityOf(name, { via: 'ldap' })), changed() {} });
    await expect.poll(() => names.filter((name) => directory?.bars(name))).toEqual(['gone']);
  });

  async function gatewayWith(text: string) {
    const running = await testGateway(`${LISTEN}${text}\nauth.password.local = secret`);
    onTestFinished(() => running.stop());
    const client = async (username: string, more: IClientOptions = {}) => {
      const options = { username, password: 'secret', clientId: username, reconnectPeriod: 0, ...more };
      const made = await connectAsync(`mqtt://127.0.0.1:${running.port}`, options);
      onTestFinished(() => void made.end(true));
      return made;
    };
    return { ...running, client, broker: running.gateway.broker };
  }

  it.each(['native', 'aedes'])('disconnects a removed user without its will, engine %s', async (engine) => {
    const dn = await slapd.user('leaver', 'secret');
    const { client } = await gatewayWith(`${slapd.conf('recheck = 50ms')} broker.engine = ${engine}`);
    const watcher = await client('ann');
    const topics: string[] = [];
    await watcher.on('message', (topic) => topics.push(topic)).subscribeAsync('#');
    const leaver = await client('leaver', { will: { topic: 'will', payload: Buffer.from('x') } });
    await slapd.delete(dn);
    await expect.poll(() => leaver.connected).toBe(false);
    await watcher.publishAsync('after', '');
    await expect.poll(() => topics).toEqual(['after']);
  });

  it('judges a restored session by its stored groups until the directory answers', async () => {
    const group = await slapd.group('night', await slapd.user('owl', 'secret'));
    const conf = `${slapd.conf('recheck = 50ms')} persistence { enable = true, path = "${folder.at('owl.db')}" }
      auth { no_match = deny, acl.rules = [{ permit = allow, or = [{ group = night }, { username = local }] }] }`;
    const first = await gatewayWith(conf);
    await (await first.client('owl', { clean: false })).subscribeAsync('a', { qos: 1 });
    await first.stop();
    await slapd.delete(group);
    await slapd.stop();
    const { client, broker } = await gatewayWith(conf);
    await (await client('local')).publishAsync('a', 'x', { qos: 1 });
    expect(broker.client('owl')).toMatchObject({ queued: 1, subscriptions: 1 });
    await slapd.start();
    await expect.poll(() => broker.client('owl')?.subscriptions).toBe(0);
  });

  it('keeps clients across a reload, which looks their users up at once', async () => {
    const dn = await slapd.user('temp', 'secret');
    const { client, gateway, broker } = await gatewayWith(slapd.conf());
    const [temp] = [await client('temp'), await client('ann')];
    await slapd.delete(dn);
    await gateway.reload();
    await expect.poll(() => temp.connected).toBe(false);
    expect(broker.client('ann')?.connected).toBe(true);
  });
});

describe('a server that misbehaves', () => {
  const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');
  it.each([
    ['another protocol', Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n'), 'not valid LDAP'],
    ['an entry that ends early', hex('3009 020102 6404 0400 307f'), 'not valid LDAP'],
    ['an attribute that ends early', hex('300a 020102 6405 0400 3001 30'), 'not valid LDAP'],
    ['an endless message', Buffer.concat([hex('3084 7fffffff'), Buffer.alloc(2 << 20)]), 'larger than'],
    ['endless entries', hex('3009 020102 6404 0400 3000'.repeat(100_000)), 'larger than'],
  ])('refuses everyone with %s', async (_, answer, reason) => {
    const { url } = await serve((socket) => socket.once('data', () => socket.write(answer)));
    const { login, reasons } = await source(`auth.ldap { url = "${url}", base_dn = "o=x", timeout = 30s }`);
    expect(await login()).toBe('source-down');
    expect(reasons).toEqual([expect.stringContaining(reason)]);
  });
});

describe('the keys of auth.ldap', () => {
  it.each([
    ['ldap.url = "http://a"', 'ldaps://host'],
    ['ldap { bind_dn = "cn=a", bind_password = "" }', 'must be set together'],
    ['ldap.require_groups = a', 'needs group_base_dn'],
    ['ldap.group_filter = "(cn=*)"', 'every group'],
    ['ldap.user_filter = "(a=b"', 'not an LDAP filter'],
    [`ldap.cacertfile = "${folder.put('empty.pem', '')}"`, 'holds no certificate'],
    ['acl.rules = [{ permit = deny, group = a }]', 'group_base_dn is required'],
  ])('prevent startup when invalid, case %#', async (keys, message) => {
    await expect(source(`auth.ldap { url = "ldap://a", base_dn = "o=x" }\nauth.${keys}`)).rejects.toThrow(message);
  });
});

it('escapes in a filter that are not UTF-8 reach the server as bytes', () => {
  const writer = new BerWriter();
  parseFilter('(id=\\ff\\00\\80)').write(writer);
  writer.writeString('ä');
  expect(writer.buffer.toString('hex')).toBe('a309040269640403ff00800402c3a4');
});
