// The way by which a message leaves, for every kind of bridge, rule and state of its peers: src/core/bridge/nng/way.ts.
import { expect, test } from 'vitest';
import { keepingOf, wayOf } from '../../../../src/core/bridge/nng/way.ts';
import { pubBridge } from '../../../harness/bridges.ts';

const MESSAGES = {
  'QoS 1': [{ qos: 1 }, 1],
  'QoS 0 under a rule of QoS 1': [{ qos: 1 }, 0],
  'QoS 0': [{ qos: 0 }, 0],
  'QoS 1 as published': [{ qos: 2, asPublished: true }, 1],
  'QoS 0 as published': [{ qos: 2, asPublished: true }, 0],
  'QoS 1 under a rule without qos': [{ qos: 0, asPublished: true }, 1],
  'QoS 0 under a rule without qos': [{ qos: 0, asPublished: true }, 0],
  'QoS 1 under a rule of QoS 0': [{ qos: 0 }, 1],
  conflated: [{ qos: 1, conflate: true }, 1],
} as const;

test.for([
  ['plain', 'QoS 1', 'direct backlog dropped'],
  ['plain', 'QoS 0 under a rule of QoS 1', 'direct backlog dropped'],
  ['plain', 'QoS 0', 'direct backlog dropped'],
  ['plain', 'conflated', 'direct backlog dropped'],
  ['paced', 'QoS 1', 'direct transient dropped'],
  ['paced', 'QoS 0 under a rule of QoS 1', 'direct backlog dropped'],
  ['paced', 'QoS 0', 'direct backlog dropped'],
  ['paced', 'conflated', 'direct backlog dropped'],
  ['blocking', 'QoS 1', 'direct transient transient'],
  ['blocking', 'QoS 0 under a rule of QoS 1', 'direct backlog backlog'],
  ['blocking', 'QoS 0', 'direct backlog backlog'],
  ['blocking', 'conflated', 'direct backlog backlog'],
  ['blocking', 'QoS 1 under a rule without qos', 'direct backlog backlog'],
  ['spool', 'QoS 1 under a rule without qos', 'spooled spooled spooled'],
  ['spool', 'QoS 0 under a rule without qos', 'direct backlog backlog'],
  ['full spool', 'QoS 1 under a rule without qos', 'transient transient transient'],
  ['spool', 'QoS 1', 'spooled spooled spooled'],
  ['spool', 'QoS 0 under a rule of QoS 1', 'direct spooled spooled'],
  ['spool', 'QoS 1 as published', 'spooled spooled spooled'],
  ['spool', 'QoS 0 as published', 'direct backlog backlog'],
  ['spool', 'QoS 0', 'direct backlog backlog'],
  ['spool', 'conflated', 'direct backlog backlog'],
  ['full spool', 'QoS 1', 'transient transient transient'],
  ['full spool', 'QoS 0 under a rule of QoS 1', 'direct backlog backlog'],
  ['full spool', 'QoS 0', 'direct backlog backlog'],
  ['full spool', 'conflated', 'direct backlog backlog'],
] as const)('%s: %s for a ready, a busy and an absent peer is %s', ([keeping, message, ways]) => {
  const [rule, qos] = MESSAGES[message];
  expect((['ready', 'busy', 'away'] as const).map((peers) => wayOf(keeping, rule, qos, peers))).toEqual(
    ways.split(' '),
  );
});

const UNSET = { maxCount: null, maxSize: null, maxAgeMs: null, overflow: null, deadLetters: null };

test.for([
  [{ type: 'pub', overflow: 'drop_oldest' }, 'plain'],
  [{ type: 'push', overflow: 'drop_newest' }, 'plain'],
  [{ type: 'pub', overflow: 'block' }, 'paced'],
  [{ type: 'push', overflow: 'block', queue: { ...UNSET, overflow: 'drop_oldest' } }, 'paced'],
  [{ type: 'push', overflow: 'block' }, 'blocking'],
  [{ type: 'push', overflow: 'drop_oldest', queue: { ...UNSET, overflow: 'block' } }, 'blocking'],
  [{ type: 'pub', spool: 1 }, 'spool'],
  [{ type: 'push', queue: { ...UNSET, maxAgeMs: 0 } }, 'spool'],
] as const)('a bridge with %j is %s', ([more, keeping]) => {
  expect(keepingOf(pubBridge('p', [], more))).toBe(keeping);
});
