// What record.ts asks NanoMQ and verdicts.test.ts asks this gateway: drawn `auth` blocks, clients and an HTTP service.
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import path from 'node:path';
import { Random } from '../../../harness/random.ts';

export const FACTS_FILE = path.join(import.meta.dirname, '../../../vectors/nanomq-auth.json');
export const TOPICS = ['a/1', 'a/1/2', 'b/1', 'dev/c1', 'dev/ann'];
export const FILTERS = ['#', 'a/#', 'a/+', 'a/1', '+/1', 'dev/+', 'dev/c1', '$share/g/a/1'];
/** Sees and sends everything, so that what others may do shows. */
export const OBSERVER = { clientId: 'observer', username: 'observer', password: 'pw', address: '127.0.0.9' };

export interface Visitor {
  readonly clientId: string;
  readonly username?: string;
  readonly password?: string;
  readonly address: string;
}

export interface Verdicts {
  readonly connects: boolean;
  /** The topics that it could publish to. */
  readonly publishes: readonly string[];
  /** "filter>topic" for each message that it received. */
  readonly receives: readonly string[];
}

export interface Fact {
  readonly seed: number;
  /** <service> stands for the address of the HTTP service. */
  readonly auth: string;
  readonly visitors: readonly (Visitor & Verdicts)[];
}

/** The last part of a request's path says whom it allows. */
export async function openService(): Promise<Server> {
  const server = createServer(async (request, response) => {
    const fields = new URLSearchParams(Buffer.concat(await request.toArray()).toString());
    const allows: Record<string, boolean> = {
      '/all': true,
      '/ann': fields.get('username') === 'ann',
      '/c1': fields.get('clientid') === 'c1',
      '/a': fields.get('topic')?.startsWith('a/') === true,
    };
    response.writeHead(allows[request.url ?? ''] || fields.get('clientid') === 'observer' ? 200 : 403).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server;
}

function drawRule(random: Random): string {
  const plain = ['username = "ann"', 'username = "#"', 'clientid = "c1"', 'ipaddr = "127.0.0.2"'];
  const rare = ['ipaddr = "127.0.0.0/30"', 'ipaddrs = ["127.0.0.1"]', 'username = "ann", clientid = "c1"'];
  const one = (): string => random.pick(random.below(8) === 0 ? rare : plain);
  const who = random.pick([
    one,
    one,
    one,
    () => '',
    () => `${random.pick(['and', 'or'])} = [{ ${one()} }, { ${one()} }]`,
  ])();
  const filters = [...FILTERS, 'b/#', '@#', '@a/+', `dev/\${clientid}`, `dev/\${username}`];
  const topic = (): string => JSON.stringify(random.pick(filters));
  const topics = random.pick([
    `[${topic()}]`,
    `[${topic()}]`,
    `[${topic()}, ${topic()}]`,
    `[${topic()} ${topic()}]`,
    '',
    random.below(4) ? '' : topic(),
  ]);
  const action = random.pick(['', 'action = "publish"', 'action = "subscribe"', 'action = "pubsub"']);
  const keys = [`permit = "${random.pick(['allow', 'deny'])}"`, who, action, topics && `topics = ${topics}`];
  return `{ ${keys.filter(Boolean).join(', ')} }`;
}

export function drawAuth(seed: number): { auth: string; visitors: Visitor[] } {
  const random = new Random(seed);
  const maybe = (text: string): string[] => (random.below(2) === 0 ? [text] : []);
  const request = (name: string, ...allows: string[]): string =>
    `${name} { url = "<service>/${random.pick(allows)}", method = "POST", headers.content-type = "application/x-www-form-urlencoded", ` +
    'params = { clientid = "%c", username = "%u", topic = "%t" } }';
  const requests = [
    ...maybe(request('auth_req', 'all', 'none', 'ann', 'c1')),
    ...maybe(request('acl_req', 'all', 'none', 'a', 'ann')),
    ...(random.below(4) === 0 ? [request('super_req', 'none', 'c1')] : []),
  ];
  const rules = [
    '{ permit = "allow", clientid = "observer" }',
    ...Array.from({ length: 1 + random.below(3) }, () => drawRule(random)),
  ];
  const keys = [
    `allow_anonymous = ${random.below(3) > 0}`,
    ...maybe(`no_match = ${random.pick(['allow', 'deny'])}`),
    ...maybe('password { "ann" : "pw", "observer" : "pw" }'),
    ...(random.below(4) > 0 ? [`acl { rules = [${rules.join(', ')}] }`] : []),
    ...(requests.length > 0 ? maybe(`http_auth { ${requests.join(', ')} }`) : []),
  ];
  const visitors = Array.from({ length: 4 }, () => {
    const username = random.pick([undefined, undefined, 'ann', 'ann', 'bob', 'a/b']);
    const password = username && random.pick(['pw', 'pw', 'pw', 'wrong', undefined]);
    return {
      clientId: random.pick(['c1', 'c1', 'c2', 'x/y']),
      username,
      password,
      address: random.pick(['127.0.0.1', '127.0.0.2']),
    };
  });
  return { auth: `auth { ${keys.join(', ')} }`, visitors };
}
