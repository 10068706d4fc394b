// Drawn stories of the main job, judged by the delivery ledger. A process and two devices publish, and a `pub` peer
// comes late, pauses and resumes, while reloads change the priorities and the conflation of its rules.

import { writeFileSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import type { Qos } from '../../../src/core/mqtt/packet.ts';
import { type Debt, DeliveryLedger } from '../../harness/delivery-ledger.ts';
import { testGateway } from '../../harness/gateway.ts';
import { Random } from '../../harness/random.ts';
import { SP_DEFAULTS, sendText } from '../../harness/sp-sockets.ts';
import { poll, until } from '../../harness/wait.ts';

const RULES = ['cam', 'tag', 'alarm'] as const;
const SIZES = { cam: 30_000, tag: 100, alarm: 100 };
const SOURCES = ['process', 'device', 'sensor'];
const STEPS = 14;

interface Owed extends Debt {
  readonly lines: string[];
  readonly topic: string;
  readonly conflated: boolean;
}

function drawRules(random: Random) {
  return RULES.map((name) => ({
    local_topic: `${name}/#`,
    nng_delimiter: '|',
    qos: 1,
    retain: 'retained',
    priority: name === 'alarm' ? random.pick([5, 5, 9]) : random.pick([0, 5, 5]),
    conflate: name !== 'alarm' && random.below(4) === 0,
  }));
}

function configurationOf(forwards: unknown): string {
  const subscription = [{ remote_topic: 'in/', nng_delimiter: '|', local_topic: '{suffix}', qos: 1 }];
  const nng = {
    pull: { in: { enable: true, pull_url: 'inproc://in', mode: 'listen', subscription } },
    pub: { out: { enable: true, pub_url: 'inproc://out', send_buffer: '128KB', replay_rate: 20_000, forwards } },
  };
  return JSON.stringify({
    listeners: { tcp: { bind: '127.0.0.1:0' } },
    persistence: { enable: false },
    bridges: { nng },
  });
}

export async function playStory(seed: number): Promise<{ faults: string[]; dropped: number }> {
  const random = new Random(seed);
  let rules = drawRules(random);
  const made = await testGateway(configurationOf(rules));
  const { broker, native, metrics, bridges } = made.gateway;
  const ledger = new DeliveryLedger<Owed>();
  const [source, peer] = [
    native.open('push0', { ...SP_DEFAULTS, sendBuffer: 1 << 26 }),
    native.open('sub0', SP_DEFAULTS),
  ];
  const clients = SOURCES.map((clientId) =>
    broker.attach({ clientId, username: null, kind: 'api', bridge: null, trusted: true }),
  );
  const counts = { sent: 0, fromProcess: 0, arrived: 0, dropped: 0 };

  const publish = (from: number, rule: number, level: number, retain = false): void => {
    const { priority, conflate } = rules[rule];
    // The retained values for a new peer are never conflated.
    const conflated = conflate && !retain;
    const [id, topic] = [String(counts.sent++), `${RULES[rule]}/${level}`];
    const lines = conflated || retain ? [topic] : [topic, `priority ${priority}`];
    const text = id.padEnd(retain ? 10 : SIZES[RULES[rule]]);
    ledger.owe({ receiver: 'the peer', id, topic, conflated, lines });
    if (from === 0) counts.fromProcess += Number(sendText(source, `in/${topic}|${text}`));
    else clients[from].publish(topic, Buffer.from(text), 0, text.length, random.below(2) as Qos, retain);
  };
  const report = metrics.drops.report.bind(metrics.drops);
  peer.subscribe(new Uint8Array(0));
  peer.onMessage((bytes, start) => {
    counts.arrived++;
    ledger.arrived(ledger.debts(/\|(\d+)/.exec(Buffer.from(bytes.subarray(start, start + 24)).toString())?.[1] ?? ''));
  });

  try {
    for (let level = random.pick([0, 4, 400]); level > 0; level--) publish(1, 1, level - 1, true);
    metrics.drops.report = (reason, topic, origin, receiver, count = 1) => {
      const isAllowed = (debt: Owed): boolean =>
        debt.conflated ? reason === 'conflated' : reason === 'overflow' && !topic.startsWith('alarm');
      ledger.dropped(
        reason,
        count,
        ledger.debts().filter((debt) => debt.topic === topic),
        isAllowed,
      );
      counts.dropped += count;
      report(reason, topic, origin, receiver, count);
    };
    source.dial('inproc://in');
    peer.dial('inproc://out');
    await until(() => source.pipes().length > 0 && bridges.get('pub', 'out')?.peers.length === 1);
    for (let step = 0; step < STEPS; step++) {
      if (random.below(4) === 0) peer.resume();
      else peer.pause();
      if (random.below(5) === 0) {
        rules = drawRules(random);
        writeFileSync(`${made.folder}/test.conf`, configurationOf(rules));
        await made.gateway.reload();
        // What waits may have another priority now, but each topic keeps its order.
        for (const { lines } of ledger.debts()) lines.length = 1;
      }
      const [from, topics] = [random.below(2), random.pick([1, 4, 400])];
      for (let left = random.pick([2, 10, 100]); left > 0; left--)
        publish(from, Math.min(1, random.below(5)), random.below(topics));
      await until(() => bridges.get('pull', 'in')?.rules[0].forwarded === counts.fromProcess);
      publish(2, 2, 0);
      await turn();
    }
    peer.resume();
    // The ledger names what does not come.
    await poll(() => counts.arrived + counts.dropped >= counts.sent, { patienceMs: 20_000, everyMs: 2 });
    return { faults: [...ledger.losses(), ...ledger.disorders], dropped: counts.dropped };
  } finally {
    await Promise.all([source.stop(0), peer.stop(0), made.stop()]);
  }
}
