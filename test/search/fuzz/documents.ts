// Fuzz targets for JSON: payloads, rep requests, accounts, bodies of the REST API, lists of servers, exports of a
// store. Each checks that only the reader's own error is thrown, plus the invariants in its comment.
import assert from 'node:assert/strict';
import { isRecord, parseJson } from '../../../src/core/base/text/json.ts';
import { publishOf } from '../../../src/core/bridge/nng/incoming.ts';
import { compileSchema } from '../../../src/core/broker/policy/json-schema.ts';
import { BookError, bookText, parseBook } from '../../../src/core/credentials/accounts-file.ts';
import { fillFromJson, parseTemplate } from '../../../src/core/mqtt/template.ts';
import { memoryJournal } from '../../../src/core/store/memory.ts';
import { answerAll } from '../../../src/features/accounts/commands.ts';
import { BookDraft } from '../../../src/features/accounts/draft.ts';
import { listedServers } from '../../../src/features/proxy/discovery/listed.ts';
import { numberIn } from '../../../src/features/recording/number.ts';
import { readMqttBridge, readNng, readRule } from '../../../src/gateway/config/documents.ts';
import { parseJson as parseBody } from '../../../src/tools/admin/http/body.ts';
import { finishImport, tellLine } from '../../../src/tools/cli/store/lines.ts';
import { taking } from '../../harness/bridges.ts';
import { type ByteTarget, unless } from '../../harness/fuzz.ts';
import { RepBench } from '../../harness/rep-bench.ts';

function texts(...documents: unknown[]): string[] {
  return documents.map((document) => JSON.stringify(document));
}

const TOPIC = parseTemplate('t/{json:a}', 0, ['json']);

/** A rep bridge answers each request once, and neither reads nor publishes outside its topics. */
function askRepBridge(request: string | Buffer): void {
  const rep = new RepBench();
  rep.broker.store('state/a', '1');
  rep.broker.store('other', 'hidden');
  rep.request(request);
  assert.equal(rep.replies.length, 1);
  assert.doesNotMatch(rep.replies[0], /hidden/);
  for (const { topic } of rep.broker.published) assert.match(topic, /^state(\/|$)/);
}

/** Both parsers accept the same texts; a field becomes a single topic level without wildcards. */
export const json: ByteTarget = {
  seeds: () => [
    '{"a":-1.25, "c":[true,{"d":null}], "b":"x"}',
    '{"a":"x/\\u002b","b":12345678901234567890}',
    '{"payload":"AA==","encoding":"base64"}',
    ' 1.5e3',
    '1e999',
    'state/a',
    '{"topic":"#"}',
    '{"topic":"state/a","payload":[1],"qos":1,"retain":true}',
  ],
  read(bytes) {
    const plain = parseJson(bytes.toString(), false);
    const exact = parseJson(bytes.toString());
    assert.equal(exact === undefined, plain === undefined);
    assert.match(fillFromJson(TOPIC, '', '', [], exact) ?? 't/none', /^t\/[^/+#\0]+$/);
    for (const field of ['', 'a']) assert(Number.isFinite(numberIn(bytes, field) ?? 0));
    for (const payload of ['json', 'base64'] as const)
      publishOf(taking('', 'l', '/', { frame: 'payload', payload, metadata: true }), 'documented', bytes, true);
    askRepBridge(`{"topic":"state/a","payload":"","properties":${bytes}}`);
    askRepBridge(bytes);
    askRepBridge(`{"topic":"state/a","payload":${bytes}}`);
  },
};

const RIGHT = { acltype: 'publishClientSend', topic: 'a/%u/#', allow: true, priority: 1 };
const USES = { roles: [{ rolename: 'r', priority: 2 }], groups: [{ groupname: 'g' }], clients: [{ username: 'u' }] };
const [BOOK] = texts({
  defaultACLAccess: { subscribe: true },
  clients: [{ username: 'u', clientid: 'c', textname: 't', disabled: false, roles: USES.roles }],
  groups: [{ groupname: 'g', roles: USES.roles, clients: USES.clients }],
  roles: [{ rolename: 'r', acls: [RIGHT] }],
  anonymousGroup: 'g',
});

/** Dynamic security files and commands. The resulting state must survive being written and read back. */
export const accounts: ByteTarget = {
  seeds: () => [
    BOOK,
    ...['create', 'modify', 'delete', 'get'].flatMap((verb) => {
      const [username, groupname, rolename] = verb === 'create' ? 'xyz' : 'ugr';
      return texts(
        [{ command: `${verb}Client`, username, clientid: 'd', textname: 'n', ...USES }],
        [
          { command: `${verb}Group`, groupname, ...USES },
          { command: 'listGroups', verbose: true, count: 1 },
        ],
        [
          { command: `${verb}Role`, rolename, acls: [RIGHT] },
          { command: 'addRoleACL', rolename, ...RIGHT },
        ],
      );
    }),
  ],
  async read(bytes) {
    const draft = new BookDraft((unless(BookError, () => parseBook(bytes.toString())) ?? parseBook(BOOK)).book);
    const requests = parseJson(bytes.toString(), false);
    if (Array.isArray(requests)) await answerAll(draft, requests, new Array(requests.length).fill(null));
    const written = bookText(draft.book, new WeakMap());
    assert.equal(bookText(parseBook(written).book, new WeakMap()), written);
  },
};

/** Bridges and rules over REST, schemas, and discovered servers, which must have a port that can be dialled. */
export const documents: ByteTarget = {
  seeds: () =>
    texts(
      { server: 'mqtt-tcp://h:1', password: '***', keepalive: '5s', forwards: [{ local_topic: 'a/#', qos: 1 }] },
      { pub_url: ['tcp://h:1'], mode: 'dial', forwards: [{ local_topic: 'a/+', remote_topic: 'b/{1}' }] },
      { sub_url: 'ipc:///a', subscription: [{ remote_topic: 'a', nng_delimiter: ':', local_topic: 'b/{topic}' }] },
      { from: ['a/+'], where: 'qos > 0', set: { a: 'topic' }, to: 'b/{1}', throttle: 100 },
      { type: 'object', properties: { type: { type: 'string', pattern: '^o' } }, required: ['type'] },
      [{ targets: ['h:1', '[::1]:2'], labels: { weight: '2' } }],
      { servers: ['h:1', { addr: 'i:2', weight: 3, backup: true, metadata: { a: 'b' } }] },
    ),
  read(bytes) {
    const body = parseBody(bytes);
    if (!('value' in body)) return;
    const servers = unless(Error, () => listedServers(body.value, { port: 1883, weightLabel: 'weight' }));
    for (const { port } of servers ?? []) assert(Number.isInteger(port) && port > 0 && port < 65_536);
    if (!isRecord(body.value)) return;
    const document = body.value as Parameters<typeof readRule>[1];
    readMqttBridge('n', document, null);
    readRule('n', document);
    for (const type of ['pub', 'sub', 'pair'] as const) readNng(type, 'n', document, 'documented', null);
    const check = 'properties' in document ? compileSchema(bytes.toString()) : '';
    if (typeof check !== 'string') check(document);
    assert.deepEqual(Object.keys(Object.prototype), []);
  },
};

/** Lines of `store import`. The corpus has grown from an export. */
export const storelines: ByteTarget = {
  seeds: () => texts({ type: 'spool', bridge: 'b', sequence: 1, bytes: 'AA==' }),
  read(bytes) {
    const now = { steadyMs: 0, wallMs: 0, boot: { id: null, uptimeMs: 0 } };
    const state = { known: new Set(['a']), sequences: new Map(), spools: new Map(), now, aheadMs: 0 };
    unless(SyntaxError, () => unless(Error, () => tellLine(memoryJournal(), bytes.toString(), state)));
    finishImport(memoryJournal(), state);
  },
};
