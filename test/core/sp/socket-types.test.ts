// A socket that refuses a peer of the wrong type names that type and the right one.
import { expect, onTestFinished, test } from 'vitest';
import type { Protocol } from '../../../src/core/sp/sp.ts';
import { GreetingReader } from '../../../src/core/sp/wire.ts';
import { SP_DEFAULTS, testDriver, Watch } from '../../harness/sp-sockets.ts';

const PARTNERS: Readonly<Record<Protocol, Protocol>> = {
  pair0: 'pair0',
  pair1: 'pair1',
  pub0: 'sub0',
  sub0: 'pub0',
  req0: 'rep0',
  rep0: 'req0',
  push0: 'pull0',
  pull0: 'push0',
  surveyor0: 'respondent0',
  respondent0: 'surveyor0',
  bus0: 'bus0',
};
const TYPES = Object.keys(PARTNERS) as Protocol[];

const sentence = (own: Protocol, peer: Protocol): string =>
  `the peer's socket type is ${peer}, but ${own} works only with ${PARTNERS[own]}`;

async function meet(url: string, listens: Protocol, dials: Protocol): Promise<{ listener: Watch; dialer: Watch }> {
  const driver = testDriver();
  const sockets = [listens, dials].map((type) => driver.open(type, SP_DEFAULTS));
  for (const socket of sockets) onTestFinished(() => socket.stop(0));
  const [listener, dialer] = sockets.map((socket) => new Watch(socket));
  sockets[0].listen(url);
  const bound = await listener.state(url, 'listening');
  sockets[1].dial(bound);
  await dialer.state(bound, 'retrying');
  await listener.until(() => listener.count('refused') > 0);
  return { listener, dialer };
}

const hintOf = ({ events }: Watch) => events.find((event) => event.kind === 'refused')?.hint;
const errorOf = ({ events }: Watch) => events.findLast((event) => event.kind === 'endpoint')?.endpoint.lastError;

test.each(TYPES)('a listening %s and a dialer of a wrong type both name the mistake', async (own) => {
  for (const url of ['tcp://127.0.0.1:0', 'inproc://types'])
    for (const peer of TYPES.filter((type) => type !== PARTNERS[own])) {
      const { listener, dialer } = await meet(url, own, peer);
      expect([hintOf(listener), hintOf(dialer)]).toEqual([sentence(own, peer), sentence(peer, own)]);
      expect(errorOf(dialer)).toBe(`wrong-protocol: ${sentence(peer, own)}`);
    }
});

test('a WebSocket listener names the type of the dialer, which names what it has asked for', async () => {
  const { listener, dialer } = await meet('ws://127.0.0.1:0/sp', 'pub0', 'pull0');
  expect(hintOf(listener)).toBe(sentence('pub0', 'pull0'));
  expect(errorOf(dialer)).toContain('may not speak push.sp.nanomsg.org');
});

test('a protocol number that arrives in two pieces is read whole', () => {
  const reader = new GreetingReader(0x20);
  expect(reader.push(Uint8Array.of(0, 0x53, 0x50, 0, 1), 0)).toBe('more');
  expect([reader.push(Uint8Array.of(0x21), 0), reader.announced]).toEqual(['wrong-protocol', 0x121]);
});
