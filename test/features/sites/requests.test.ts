// A site whose clock says 1970 gets requests from a client of its broker. Each asks it to publish a message, and only a
// genuine one may have that effect.
import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { expect, test } from 'vitest';
import { randomId } from '../../../src/features/sites/cli/call.ts';
import { signRequest } from '../../../src/features/sites/cli/desk.ts';
import {
  decodeReply,
  type SiteReply,
  type SiteRequest,
  signingKey,
  TICKET_MS,
} from '../../../src/features/sites/protocol.ts';
import type { AuditEntry } from '../../../src/tools/admin/access/audit.ts';
import { FakeClock } from '../../harness/clock.ts';
import { Fleet, KEYS, PATIENT, publicText } from './fleet.ts';

const ROOT = 'tidegate/sites/a';
const BODY = JSON.stringify({ topic: 'effect', payload: 'x', clientid: 'desk' });
const PUBLISH = { kind: 'call', method: 'POST', target: '/api/v4/mqtt/publish', body: BODY } as const;
const OWN =
  'http_server.port = 0\nbridges.mqtt.up { keepalive = 1h, subscription = [{ remote_topic = "tidegate/+/a/reply" }] }';

async function given(more = '') {
  const fleet = await Fleet.start();
  const clock = new FakeClock(0);
  const site = await fleet.site('a', `${OWN}\n${more}`, clock);
  const client = await fleet.client();
  const replies: SiteReply[] = [];
  client.on('message', (_, payload) => replies.push(decodeReply(payload) as SiteReply));
  await client.subscribeAsync(`${ROOT}/reply`);
  /** The topics that local subscribers have seen. */
  const effects: string[] = [];
  const watch = (): void =>
    site.gateway.broker
      .attach({ clientId: 'watch', username: null, kind: 'api', bridge: null, trusted: true })
      .subscribe({
        topicFilter: '#',
        qos: 0,
        retainHandling: 2,
        receiver: { receive: ({ topic }) => effects.push(topic) },
      });
  watch();
  const send = (text: string | Buffer) => client.publishAsync(`${ROOT}/request`, text);
  const ticket = async (): Promise<string> => {
    const id = randomId();
    const find = () => replies.find(({ exchange }) => exchange === id);
    await send(id);
    await expect.poll(find, { ...PATIENT, interval: 5 }).toBeDefined();
    return find()?.ticket ?? '';
  };
  const signed = async (changes: Partial<SiteRequest> = {}, key: KeyObject = KEYS.anna.privateKey): Promise<string> => {
    const request = { aud: ROOT, jti: randomId(), exchange: randomId(), action: PUBLISH, ...changes };
    return signRequest({ ...request, ticket: changes.ticket ?? (await ticket()) }, await signingKey(key));
  };
  const audit = async (): Promise<string[]> => {
    const entries: AuditEntry[] = (await site.call('GET', '/audit')).data;
    return entries.map(({ user, status, path }) => `${user} ${status} ${path.replace(PUBLISH.target, '')}`.trim());
  };
  const audited = (...entries: string[]) => expect.poll(audit, PATIENT).toEqual(entries);
  return { fleet, site, clock, replies, effects, watch, send, ticket, signed, audit, audited };
}

test('a request works once: not at once again, not later, and not after a restart', async () => {
  const { fleet, site, clock, effects, watch, send, signed, audited } = await given();
  const exchange = randomId();
  const request = await signed({ exchange });
  await Promise.all([send(request), send(request)]);
  await audited('anna 200', 'anna 409 (repeated)');
  await send(await signed({ exchange, action: { kind: 'cancel' } }));
  await send(request);
  await audited('anna 200', 'anna 409 (repeated)', 'anna 409 (repeated)');
  // The clock moves only for the logins with which the bridge discards its old session, so the ticket would still be
  // valid.
  await site.start();
  const isRedialling = (): boolean => {
    if (clock.now() < TICKET_MS / 2) clock.advance(10);
    return site.gateway.bridges.list()[0].state !== 'connected';
  };
  await expect.poll(isRedialling, PATIENT).toBe(false);
  await fleet.untilOnline('a');
  watch();
  await send(request);
  await audited('anna 408 (late)');
  expect([effects, clock.now() < TICKET_MS]).toEqual([['effect'], true]);
});

test('a request that was held back has no effect, even with a ticket that was dated ahead', async () => {
  const { clock, effects, send, ticket, signed, audited } = await given();
  const held = [await signed(), await signed({ ticket: (await ticket()).replace(/^\d+/, String(TICKET_MS)) })];
  clock.advance(TICKET_MS + 1);
  for (const request of held) await send(request);
  await audited('anna 408 (late)', 'anna 408 (late)');
  expect(effects).toEqual([]);
});

test('a request for another site has no effect, even with the ticket of this one', async () => {
  const { effects, send, signed, audited } = await given();
  for (const aud of ['tidegate/sites/b', 'other/fleet/a']) await send(await signed({ aud }));
  await audited('anna 421 (redirected)', 'anna 421 (redirected)');
  expect(effects).toEqual([]);
});

test('a forged request has no effect', async () => {
  const { effects, send, signed, audited } = await given();
  const [header, payload, signature] = (await signed()).split('.');
  const foreign = await signed({}, KEYS.stranger.privateKey);
  const none = Buffer.from(Buffer.from(header, 'base64url').toString().replace('EdDSA', 'none')).toString('base64url');
  await send(foreign);
  await send(foreign.replace(/^[^.]+/, header));
  await send(`${header}.${foreign.split('.')[1]}.${signature}`);
  await send(`${none}.${payload}.`);
  await audited('401 (unknown-key)', '401 (forged)', '401 (forged)', '401 (forged)');
  expect(effects).toEqual([]);
});

test('a request that is cut or changed at any place has no effect, and does not use up the genuine one', async () => {
  const { effects, send, signed, audit } = await given();
  const request = await signed();
  let count = 0;
  for (let at = 0; at < request.length - 1; at += 3, count += 2) {
    await send(`${request.slice(0, at)}${request[at] === 'A' ? 'B' : 'A'}${request.slice(at + 1)}`);
    await send(`${request.slice(0, at)}.`);
  }
  await expect.poll(audit, PATIENT).toHaveLength(count);
  expect(effects).toEqual([]);
  await send(request);
  await expect.poll(() => effects, PATIENT).toEqual(['effect']);
});

test('a request above its role has no effect, and reads are audited too', async () => {
  const { effects, send, signed, audited } = await given();
  const get = (target: string) => signed({ action: { kind: 'call', method: 'GET', target } }, KEYS.vic.privateKey);
  await send(await signed({}, KEYS.vic.privateKey));
  await audited('vic 403');
  await send(await get('/api/v4/nodes'));
  await send(await get('/ HTTP/1.1\r\n\r\nGET /api/v4/log'));
  await audited('vic 200 /api/v4/nodes', 'vic 403', '400 (malformed)');
  expect(effects).toEqual([]);
});

test('a reload adds and revokes keys, and refuses those that are unfit', async () => {
  const { fleet, site, effects, send, signed, audited } = await given();
  const reload = (key: string) => site.reload(fleet.conf('a', `${OWN}\nsite.operators.anna.public_key = ${key}`));
  const unfit = {
    'private key': `"${fleet.hub.folder}/anna"`,
    'same key': publicText(KEYS.vic),
    Ed25519: publicText(generateKeyPairSync('ed448')),
  };
  for (const [why, key] of Object.entries(unfit)) expect(JSON.stringify(await reload(key))).toContain(why);
  const rsa = generateKeyPairSync('rsa', { modulusLength: 2048 });
  expect(await reload(publicText(rsa))).toMatchObject({ ok: true, report: { changed: ['site'], restarts: [] } });
  await send(await signed());
  await send(await signed({}, rsa.privateKey));
  await audited('anna 200', '401 (unknown-key)');
  expect(effects).toEqual(['effect']);
});

test('requests are limited in size and rate', async () => {
  const { replies, effects, send, ticket, signed, audit, audited } = await given();
  await send(await signed({ action: { ...PUBLISH, body: BODY + ' '.repeat(1024 * 1024) } }));
  await audited('413 (too-large)');
  const one = await ticket();
  for (let count = 1; count <= 101; count++) {
    const before = replies.length;
    await send(await signed({ ticket: one }));
    await expect.poll(() => replies.length, { ...PATIENT, interval: 1 }).toBeGreaterThan(before);
  }
  expect(effects).toHaveLength(100);
  expect(await audit()).toContain('anna 429 (busy)');
});

test('a part of a response is sent again on request, but only to its own operator', async () => {
  const { replies, send, signed } = await given();
  const exchange = randomId();
  const own = () => replies.filter((reply) => reply.exchange === exchange);
  await send(await signed({ exchange }));
  await expect.poll(own, PATIENT).toHaveLength(1);
  const again = { exchange, action: { kind: 'poll', part: 0, again: true } } as const;
  await send(await signed(again, KEYS.vic.privateKey));
  await send(await signed(again));
  await expect.poll(own, PATIENT).toMatchObject([{ last: true }, { refused: 'lost' }, { part: own()[0].part }]);
});

test.each([
  ['site.bridge = other', 'must exist'],
  ['site.name = "a/b"', 'a name of up to'],
  ['site.topic_prefix = "a/#"', 'without wildcards'],
  ['bridges.mqtt.up.will.topic = gone', 'only one will'],
  ['bridges.mqtt.up.notifications {}', 'only one will'],
])('a site with %s is refused', async (line, why) => {
  await expect(given(line)).rejects.toThrow(why);
});
