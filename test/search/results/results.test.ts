// A short run of the search: each receiver that would refuse a device, and those that must not.
import { expect, it } from 'vitest';
import { judged, type Scene } from './scene.ts';

const SMALL = { storeKb: 2048, payloadBytes: 20_000, window: 1 } as const;

it.each<Omit<Scene, keyof typeof SMALL>>([
  { receiver: 'session', overflow: '', chain: 'one rule', byKey: false, qos: 1 },
  { receiver: 'work', overflow: '', chain: 'three rules', byKey: false, qos: 2 },
  { receiver: 'uplink', overflow: 'block', chain: 'changed', byKey: false, qos: 1 },
  { receiver: 'spool', overflow: '', chain: 'each between rules', byKey: true, qos: 1 },
  { receiver: 'spool', overflow: 'block', chain: 'one rule', byKey: true, qos: 1 },
  { receiver: 'webhook', overflow: 'block', chain: 'one rule', byKey: true, qos: 2 },
  { receiver: 'table', overflow: 'block', chain: 'three rules', byKey: true, qos: 1 },
])('behind rules, nothing acknowledged is lost: %o', async (scene) => {
  expect(await judged({ ...scene, ...SMALL })).toMatchObject({ ruled: { lost: 0 }, complaints: [] });
});

it.each(['uplink', 'webhook', 'table'])('an absent %s with default keys refuses no device', async (receiver) => {
  const scene = { ...SMALL, storeKb: 4096, receiver, overflow: '', chain: 'each', byKey: true, qos: 1 } as const;
  expect(await judged(scene)).toMatchObject({ ruled: { refused: 0 }, complaints: [] });
});
