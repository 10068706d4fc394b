// What a client has stored stays its own when files move and listeners are renamed, across a reload and a restart, and
// never passes to another set of users (gateway/logins/lineage.ts).
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { Folder, line7 } from '../core/auth/support.ts';
import { Authority, hasOpenssl } from '../harness/certificates.ts';
import { gatewayProgram, KillGateway, type Program } from '../harness/kill-gateway.ts';
import { freePort } from '../harness/port.ts';
import { noRedis, startRedis } from '../harness/redis.ts';

const KEEP = { clean: false, properties: { sessionExpiryInterval: 3600 } };
const ANN = { username: 'ann', password: 'p' };
const REFUSED = 'refused';

let program: Program;
let folder: Folder;
let gateway: KillGateway | null;
let clients: MqttClient[];
let ports: number[];
let common: string;
beforeAll(async () => {
  program = await gatewayProgram();
});
afterAll(() => program?.remove());
beforeEach(async () => {
  folder = new Folder();
  [gateway, clients, ports] = [null, [], [await freePort(), await freePort(), await freePort()]];
  common = 'persistence.path = "{dir}/data/t.db"\n';
});
afterEach(async () => {
  await Promise.all(clients.map((client) => client.endAsync(true)));
  await gateway?.remove();
  folder.done();
});

async function apply(how: string, ...listeners: string[]): Promise<void> {
  const conf = common + listeners.join('\n');
  gateway ??= new KillGateway(program, conf);
  if (how === 'reload') return gateway.reload(conf);
  await gateway.stop();
  if (how === 'restart without history') rmSync(path.join(gateway.folder, 'data/t-realms.json'));
  gateway.conf = conf;
  await gateway.start();
}

const tcp = (name: string, at: number, keys: string): string =>
  `listeners.tcp.${name} { bind = "127.0.0.1:${ports[at]}", ${keys} }`;
const users = (file: string): string => `password_file = "${file}"`;
const moved = (file: string): string => {
  renameSync(file, `${file}.moved`);
  return `${file}.moved`;
};

/** Resolves with the client and Session Present. */
function enter(at: number, options: IClientOptions): Promise<[MqttClient, boolean]> {
  const protocolVersion = common.includes('aedes') ? 4 : 5;
  const client = mqtt.connect({
    host: '127.0.0.1',
    port: ports[at],
    protocolVersion,
    reconnectPeriod: 0,
    clientId: 'dev',
    ...KEEP,
    ...options,
  });
  clients.push(client);
  return new Promise((resolve, reject) => {
    client.on('connect', ({ sessionPresent }) => resolve([client, sessionPresent])).on('error', reject);
  });
}

/** Whether the client finds its session, which it leaves with a subscription; REFUSED if that is another user's. */
async function visit(at: number, options: IClientOptions = ANN): Promise<boolean | string> {
  try {
    const [client, present] = await enter(at, options);
    await client.subscribeAsync(['t', 'u'], { qos: 1 });
    await client.endAsync();
    return present;
  } catch (error) {
    return /identifier (not valid|rejected)/i.test(String(error)) ? REFUSED : String(error);
  }
}

describe.each(['reload', 'restart', 'restart without history'])('after a %s', (how) => {
  it('a session follows its moved password file, and the namesake in another file cannot take it', async () => {
    const [a, b] = ['a', 'b'].map((name) => folder.put(name, `${line7('ann', 'p')}\n${line7(name, name)}\n`));
    await apply('start', tcp('a', 0, users(a)), tcp('b', 1, users(b)));
    expect(await visit(0)).toBe(false);
    await apply(how, tcp('a', 0, users(moved(a))), tcp('b', 1, users(moved(b))));
    expect([await visit(1), await visit(0), await visit(1)]).toEqual([REFUSED, true, REFUSED]);
  });

  it('a listener that is given other users does not pass sessions on to them', async () => {
    const [a, b] = ['p', 'q'].map((password) => folder.put(password, line7('ann', password)));
    await apply('start', tcp('a', 0, users(a)));
    await visit(0);
    await apply(how, tcp('a', 0, users(b)));
    expect(await visit(0, { ...ANN, password: 'q' })).toBe(REFUSED);
    await apply(how, tcp('a', 0, users(a)));
    expect(await visit(0)).toBe(true);
  });

  describe('a will on a listener with a mount point', () => {
    async function landing(next: (file: string) => string[]): Promise<string[]> {
      const file = folder.put('a', line7('ann', 'p'));
      const open = tcp('open', 2, 'allow_anonymous = true');
      common += `auth.password_file = "${file}"\n`;
      await apply(
        'start',
        tcp('old', 0, `${users(folder.put('own', line7('ann', 'q')))}, mount_point = "tenants/%u/"`),
        open,
      );
      const will = {
        topic: 'status',
        payload: Buffer.from('gone'),
        qos: 1,
        retain: true,
        properties: { willDelayInterval: 3000 },
      } as const;
      await (await enter(0, { ...ANN, password: 'q', will }))[0].endAsync(true);
      await apply(
        how,
        ...next(path.join(path.dirname(file), 'own')),
        tcp('open', 2, 'allow_anonymous = true'),
        'auth.session_owner = client_id',
      );
      // A clean start makes the will due.
      const [client] = await enter(2, { clean: true });
      const topics: string[] = [];
      client.on('message', (topic) => topics.push(topic));
      await client.subscribeAsync('#', { qos: 1 });
      await client.publishAsync('last', '', { qos: 1 });
      await expect.poll(() => topics).toContain('last');
      return topics;
    }

    it('stays below it when the listener is renamed and moved to another port', async () => {
      const topics = await landing((own) => [tcp('new', 1, `${users(own)}, mount_point = "tenants/%u/"`)]);
      expect(topics).toEqual(['tenants/ann/status', 'last']);
    });

    it('does not land outside it when the listener is removed', async () => {
      expect(await landing(() => [])).toEqual(['last']);
    });
  });
});

it('the will of a client that is connected while its listener is renamed stays below the mount point', async () => {
  const tenants = `${users(folder.put('a', line7('ann', 'p')))}, mount_point = "tenants/%u/"`;
  const open = tcp('open', 1, 'allow_anonymous = true');
  await apply('start', tcp('old', 0, tenants), open);
  const [tenant] = await enter(0, { ...ANN, will: { topic: 'status', payload: Buffer.from('gone'), qos: 1 } });
  const [watcher] = await enter(1, { clientId: 'watcher' });
  const topic = new Promise((resolve) => watcher.on('message', resolve));
  await watcher.subscribeAsync('#');
  await apply('reload', tcp('new', 0, tenants), open);
  await tenant.endAsync(true);
  expect(await topic).toBe('tenants/ann/status');
});

it('sessions follow their users when two files swap paths and their listeners swap names', async () => {
  const [a, b] = ['p', 'q'].map((password) => folder.put(password, line7('ann', password)));
  await apply('start', tcp('a', 0, users(a)), tcp('b', 1, users(b)));
  await visit(0);
  const aside = moved(a);
  renameSync(b, a);
  renameSync(aside, b);
  await apply('restart', tcp('b', 0, users(b)), tcp('a', 1, users(a)));
  expect([await visit(1, { ...ANN, password: 'q' }), await visit(0)]).toEqual([REFUSED, true]);
});

it("a session follows its users from the global file to the listener's own, through a link and back", async () => {
  const file = folder.put('a', line7('ann', 'p'));
  await apply('start', tcp('a', 0, ''), `auth.${users(file)}`);
  await visit(0);
  await apply('restart', tcp('a', 0, users(file)));
  expect(await visit(0)).toBe(true);
  symlinkSync(file, `${file}.link`);
  await apply('restart', tcp('a', 0, users(file)), tcp('b', 1, users(`${file}.link`)));
  expect(await visit(1)).toBe(true);
  await apply('restart', tcp('b', 1, ''), `auth.${users(file)}`);
  expect(await visit(1)).toBe(true);
});

it.each([
  ['damaged', (file: string) => writeFileSync(file, '{"version":1,"realms":[7]')],
  ['of a later version', (file: string) => writeFileSync(file, '{"version":2}')],
  [
    'not writable',
    (file: string) => mkdirSync(path.join(path.dirname(file), `.${path.basename(file)}.new/x`), { recursive: true }),
  ],
])('a history that is %s costs a warning and no session', async (name, spoil) => {
  const file = folder.put('a', line7('ann', 'p'));
  await apply('start', tcp('a', 0, users(file)));
  await visit(0);
  const history = path.join(gateway?.folder ?? '', 'data/t-realms.json');
  spoil(history);
  const before = readFileSync(history, 'utf8');
  await apply('restart', tcp('a', 0, users(moved(file))));
  expect(await visit(0)).toBe(true);
  expect(gateway?.log).toMatch(/AUTH-WARNING.*t-realms/);
  expect(readFileSync(history, 'utf8') === before).toBe(name !== 'damaged');
});

it('no history is written without a file of users, while all listeners are alike', async () => {
  await apply('start', tcp('a', 0, 'allow_anonymous = true'));
  await visit(0, {});
  expect(existsSync(path.join(gateway?.folder ?? '', 'data/t-realms.json'))).toBe(false);
});

it.skipIf(noRedis() !== null)(
  'a session in Redis follows its moved password file (redis-server)',
  async ({ onTestFinished }) => {
    const redis = await startRedis();
    onTestFinished(() => redis.stop());
    common = `broker { engine = aedes, redis = "${redis.url}" }\n`;
    const [a, b] = ['a', 'b'].map((name) => folder.put(name, `${line7('ann', 'p')}\n${line7(name, name)}\n`));
    await apply('start', tcp('a', 0, users(a)), tcp('b', 1, users(b)));
    await visit(0);
    await apply('restart', tcp('a', 0, users(moved(a))), tcp('b', 1, users(b)));
    expect([await visit(1), await visit(0)]).toEqual([REFUSED, true]);
  },
);

describe.skipIf(!hasOpenssl())('a session of a certificate (openssl)', () => {
  let old: Authority;
  let next: Authority;
  let ssl: (name: string, at: number, ca: string) => string;
  let cats: IClientOptions[];
  beforeAll(() => {
    [old, next] = [new Authority('old'), new Authority('next')];
    const { cert, key } = old.issue({ name: 'gateway', alt: ['IP:127.0.0.1'] });
    ssl = (
      name,
      at,
      ca,
    ) => `listeners.ssl.${name} { bind = "127.0.0.1:${ports[at]}", certfile = "${cert}", keyfile = "${key}"
      cacertfile = "${ca}", verify_peer = true, fail_if_no_peer_cert = true, use_identity_as_username = true }`;
    cats = [old, next].map((authority) => {
      const pair = authority.issue({ name: 'cat' });
      return {
        protocol: 'mqtts',
        ca: readFileSync(old.ca),
        cert: readFileSync(pair.cert),
        key: readFileSync(pair.key),
      };
    });
  });
  afterAll(() => {
    old.remove();
    next.remove();
  });

  it.each(['reload', 'restart'])(
    'lasts through a change of authority that its device sleeps through, by %s',
    async (how) => {
      await apply('start', ssl('a', 0, old.ca));
      await visit(0, cats[0]);
      await apply(how, ssl('a', 0, old.together(next)));
      await apply(how, ssl('a', 0, next.ca));
      expect(await visit(0, cats[1])).toBe(true);
    },
  );

  it('is found under a bundle without a history', async () => {
    await apply('start', ssl('a', 0, old.ca));
    await visit(0, cats[0]);
    await apply('restart without history', ssl('b', 0, next.together(old)));
    expect(await visit(0, cats[0])).toBe(true);
  });

  it('does not pass to the same name from an unrelated authority', async () => {
    await apply('start', ssl('a', 0, old.ca), ssl('b', 1, next.ca));
    await visit(0, cats[0]);
    expect(await visit(1, cats[1])).toBe(REFUSED);
    await apply('restart', ssl('a', 0, next.ca));
    expect(await visit(0, cats[1])).toBe(REFUSED);
  });

  it('is shared by copies of a CA file, and stays with its listener when only one gets a bundle', async () => {
    const copy = folder.put('copy.pem', '');
    copyFileSync(old.ca, copy);
    const other = { ...cats[0], clientId: 'other' };
    await apply('start', ssl('a', 0, old.ca), ssl('b', 1, copy));
    expect([await visit(0, cats[0]), await visit(1, cats[0]), await visit(0, other)]).toEqual([false, true, false]);
    await apply('restart', ssl('a', 0, old.ca), ssl('b', 1, old.together(next)));
    const intruder = { ...cats[1], clientId: 'other' };
    expect([await visit(1, cats[0]), await visit(1, intruder), await visit(0, other)]).toEqual([true, REFUSED, true]);
  });
});
