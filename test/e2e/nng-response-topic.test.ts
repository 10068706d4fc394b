// Where a requester may have a req bridge publish if there is no response_filter: src/core/broker/response-topic.ts.
// No peer is connected, so an accepted request is answered with a timeout.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import mqtt from 'mqtt';
import { expect, onTestFinished, test } from 'vitest';
import { testGateway } from '../harness/gateway.ts';
import { HEAD } from '../harness/nng-gateway.ts';

const BRIDGE = `bridges.nng.req.r { enable = true, req_url = "tcp://127.0.0.1:0",
  requests = [{ local_topic = "rpc/+", timeout = 10ms, response_topic = "answers/{1}" }] }\n`;
const RIGHTS = `auth.no_match = deny
  auth.acl.rules = [
    { permit = allow, username = nngproxy_bridge }
    { permit = allow, action = publish, topics = ["rpc/#", "in", "open/#", "$delayed/#"] }
    { permit = allow, action = subscribe, topics = ["valve", "response/#"] } ]\n`;

/** The reason for which the request of client `me` ends. */
async function outcome(conf: string, responseTopic: string, topic = 'rpc/k'): Promise<string> {
  const { gateway, port, stop } = await testGateway(HEAD + conf);
  const client = await mqtt.connectAsync(`mqtt://127.0.0.1:${port}`, { protocolVersion: 5, clientId: 'me' });
  onTestFinished(() => client.endAsync(true).then(stop));
  await client.publishAsync(topic, 'x', { qos: 1, properties: { responseTopic } });
  const reasons = (): string => Object.keys(gateway.bridges.get('req', 'r')?.rules[0].dropped ?? {}).join();
  await expect.poll(reasons, { interval: 5 }).not.toBe('');
  return reasons();
}

test.each([
  ['that the requester may write', 'open/x', 'timeout'],
  ['below its Response Information', 'response/me/1', 'timeout'],
  ["that is the rule's own", 'answers/k', 'timeout'],
  ['that it may only read', 'valve', 'denied'],
  ["below another client's Response Information", 'response/you/1', 'denied'],
  ['that it has no right to', 'secret', 'denied'],
  ['that names another topic', '$delayed/1/valve', 'denied'],
])('a Response Topic %s (%s) ends in %s', async (_what, topic, expected) => {
  expect(await outcome(BRIDGE + RIGHTS, topic)).toBe(expected);
});
test('Response Information needs the right to receive', async () => {
  expect(await outcome(BRIDGE + RIGHTS.replace('response/#', 'x'), 'response/me/1')).toBe('denied');
});
test('response_filter replaces the permissions of the requester', async () => {
  expect(await outcome(BRIDGE.replace('timeout', 'response_filter = valve, timeout') + RIGHTS, 'valve')).toBe(
    'timeout',
  );
});
test('a rule does not lend its permissions to a Response Topic', async () => {
  expect(await outcome(`${BRIDGE}${RIGHTS}rules.r { from = in, to = "rpc/k" }`, 'valve', 'in')).toBe('denied');
});
test('a Response Topic cannot leave the mount point', async () => {
  const conf = `${BRIDGE}listeners.tcp.mount_point = "rpc/"`;
  expect([await outcome(conf, 'valve', 'k'), await outcome(conf, 'rpc/a/b', 'k')]).toEqual(['denied', 'timeout']);
});
test('a request waits for the verdict of a web server', async () => {
  const server = createServer((request, response) =>
    response.writeHead(request.url?.includes('valve') ? 403 : 200).end(),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const conf = `${BRIDGE}auth.http_auth.acl_req { url = "${url}", method = get, params { topic = "%t" } }`;
  expect([await outcome(conf, 'valve'), await outcome(conf, 'open')]).toEqual(['denied', 'timeout']);
});
