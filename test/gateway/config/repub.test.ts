// A republish rule of NanoMQ names a server, but here it can only publish on the gateway itself.
import { expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';

function warningsOf(server: string, keys: string): string[] {
  const rule = `server = "mqtt-tcp://${server}", topic = out, sql = "SELECT * FROM \\"in\\""`;
  const { warnings } = loadConfig({ text: { text: `${keys}\nrules.repub.rules = [{ ${rule} }]`, dialect: 'hocon' } });
  return warnings.flatMap(({ key, message }) => (key.endsWith('server') ? message : []));
}
const listener = (bind: string): string => `listeners.tcp.bind = "${bind}"`;

test.each([
  ['localhost', ''],
  ['localhost:9001', listener('127.0.0.1:9001')],
  ['127.0.0.1:9001', listener('0.0.0.0:9001')],
  ['127.0.0.1:9001', listener('localhost:9001')],
  ['[::1]:9001', listener('[::]:9001')],
  ['localhost:9001', 'proxy.front { bind = "127.0.0.1:9001", default = local }'],
])('%s is the gateway with %j', (server, keys) => {
  expect(warningsOf(server, keys)).toEqual([]);
});

test.each([
  ['central.example:1883', listener('0.0.0.0:1883')],
  ['localhost:9001', ''],
  ['localhost:9001', listener('192.0.2.1:9001')],
  ['127.0.0.2:9001', listener('127.0.0.1:9001')],
])('%s is refused as another broker with %j', (server, keys) => {
  expect(() => warningsOf(server, keys)).toThrow(/another broker needs a bridge/);
});

test('the default server is accepted with a warning if the listener has moved', () => {
  expect(warningsOf('localhost:1883', listener('127.0.0.1:1884'))).toEqual([expect.stringMatching(/publish here/)]);
});
