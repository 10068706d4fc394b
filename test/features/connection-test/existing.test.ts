// What the connection of a running bridge proves, and what the test must still try.
import { statSync } from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { existingUplink, provingLink } from '../../../src/features/connection-test/existing.ts';
import { probeMqttBridge } from '../../../src/features/connection-test/probe.ts';
import { readMqttBridge } from '../../../src/gateway/config/documents.ts';
import { mqttBridgeOptions } from '../../../src/gateway/options.ts';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { freePort } from '../../harness/port.ts';

function optionsOf(document: Parameters<typeof readMqttBridge>[1]) {
  const read = readMqttBridge('central', document, null);
  if (!read.ok) throw new Error(JSON.stringify(read.problems));
  return mqttBridgeOptions(read.value);
}

test('a connection proves nothing about a certificate that was renewed after it began', () => {
  const file = path.join(tempFolder({ 'site.pem': '' }), 'site.pem');
  const options = optionsOf({ server: 'tls+mqtt-tcp://localhost:8883', ssl: { certfile: file, keyfile: file } });
  const proves = (connectedAt: number): boolean => {
    const status = { clientId: 'c', endpoints: [{ state: 'connected' }], remote: { fetching: [], connectedAt } };
    return provingLink(options, [existingUplink(options, status)]) !== null;
  };
  const { ctimeMs } = statSync(file);
  expect([proves(ctimeMs - 1000), proves(ctimeMs + 1000)]).toEqual([false, true]);
});

test('a changed mode of the key is no renewal', () => {
  const keyfile = path.join(tempFolder({ 'site.key': '' }), 'site.key');
  const options = optionsOf({ server: 'tls+mqtt-tcp://localhost:8883', ssl: { certfile: 'none.pem', keyfile } });
  const status = { clientId: 'c', endpoints: [{ state: 'connected' }], remote: { fetching: [], connectedAt: 1 } };
  expect(provingLink(options, [existingUplink(options, status)])).not.toBeNull();
});

test('a first server that answers, but that the bridge could not use, is reported without a login', async () => {
  const hubs = [await testGateway(), await testGateway()];
  const [server, other] = hubs.map(({ port }) => `mqtt-tcp://127.0.0.1:${port}`);
  let logins = 0;
  for (const { gateway } of hubs) gateway.broker.onEvent(({ kind }) => void (logins += Number(kind === 'connected')));
  const options = optionsOf({ server, hybrid_bridging: true, hybrid_servers: [other] });
  const running = existingUplink(options, { clientId: 'c', endpoints: [{ state: 'waiting' }, { state: 'connected' }] });
  const steps = await probeMqttBridge(options, null, [running]).finally(() =>
    Promise.all(hubs.map((hub) => hub.stop())),
  );
  expect(steps.filter(({ step }) => step === 'mqtt')).toMatchObject([
    { outcome: 'warning', pointer: '/server' },
    { outcome: 'ok', about: 'c' },
  ]);
  expect(logins).toBe(0);
});

test('a dead first server is reported while the bridge runs on the second', async () => {
  const second = await testGateway();
  const [server, other] = [await freePort(), second.port].map((port) => `mqtt-tcp://127.0.0.1:${port}`);
  const options = optionsOf({ server, hybrid_bridging: true, hybrid_servers: [other] });
  const running = existingUplink(options, { clientId: 'c', endpoints: [{ state: 'waiting' }, { state: 'connected' }] });
  const steps = await probeMqttBridge(options, null, [running]).finally(() => second.stop());
  expect(steps).toMatchObject([
    { step: 'connect', outcome: 'warning', pointer: '/server' },
    { step: 'connect', outcome: 'ok' },
    { step: 'mqtt', outcome: 'ok', about: 'c' },
  ]);
});

test('a connection proves nothing about a filter to which its bridge has not subscribed', () => {
  const withFilters = (...filters: string[]) =>
    optionsOf({ server: 'mqtt-tcp://localhost:1883', subscription: filters.map((one) => ({ remote_topic: one })) });
  const running = existingUplink(withFilters('a', 'b'), { clientId: 'c', endpoints: [{ state: 'connected' }] });
  const proves = (...filters: string[]): boolean => provingLink(withFilters(...filters), [running]) !== null;
  expect([proves('b'), proves('b', 'a'), proves('a', 'new')]).toEqual([true, true, false]);
});
