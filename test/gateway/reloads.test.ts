// Many reloads under QoS 1 load lose no message and leak neither descriptors nor memory.
// More of them: RELOADS=1000 npx vitest run test/gateway/reloads.test.ts
import { readdirSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { collect } from '../harness/live-bytes.ts';
import { freePort } from '../harness/port.ts';
import { Site } from './site.ts';

const RELOADS = Number(process.env.RELOADS ?? 60);
/** Rounds in which code is loaded and compiled, and caches fill. */
const WARM_UP = 45;
/** What compilation adds over a run, and what a reload may add: a configuration that stayed would be 40 KB. */
const SLACK_BYTES = 1_500_000;
const BYTES_A_RELOAD = 2000;

function heapBytes(): number {
  return collect().heapUsed;
}

test.skipIf(process.platform !== 'linux')(
  `${RELOADS} reloads under load lose nothing and leak nothing (Linux)`,
  async () => {
    const [main, one, two, three] = [await freePort(), await freePort(), await freePort(), await freePort()];
    const site = new Site();
    onTestFinished(() => site.remove());
    /** Ports change hands, a listener is reopened, and every optional part comes and goes. */
    const conf = (i: number): string => {
      const [listener, bridge, proxy] = i % 2 === 0 ? [one, two, three] : [two, three, one];
      const more = `proxy.edge { bind = "127.0.0.1:${proxy}", default = local }
        rules.copy { from = "other/${i % 2}", to = copy }
        quotas.all { per = client, subscriptions = 100 }
        topics.rewrite = [{ from = "old/#", to = "new/{1}" }]
        webhook { enable = true, url = "http://127.0.0.1:${three}/", events = [{ event = on_message_publish, topic = no }] }`;
      return `persistence.path = "{dir}/site.db", mqtt.sys_interval = 0
        listeners.tcp { bind = "127.0.0.1:${main}", max_connections = ${100 + (i % 2)} }
        listeners.tcp.second.bind = "127.0.0.1:${listener}"
        auth.password { ann = pw-ann, other = "pw-${i}" }
        bridges.nng.pub.out { enable = true, pub_url = "tcp://127.0.0.1:${bridge}", forwards = [{ local_topic = load }] }
        ${i % 3 === 0 ? '' : more}`;
    };
    await site.start(conf(0));
    const [reader, writer] = [site.wire(), site.wire()];
    await reader.connect('reader', 'ann', true);
    await reader.subscribe('load');
    await writer.connect('writer', 'ann');
    let [sent, received, isOver] = [0, 0, false];
    const count = (messages: readonly string[]): void => {
      for (const message of messages)
        if (message !== `load ${received++} 1`) throw new Error(`out of turn: ${message}`);
    };
    const load = (async () => {
      while (!isOver) if ((await writer.publish('load', String(sent++))) !== 'puback 0') throw new Error('refused');
    })();
    const reload = async (from: number, rounds: number) => {
      for (let i = from; i < from + rounds; i++) {
        // A client that comes in the middle of a reload must get in.
        const [reloading, visitor] = [site.reload(conf(i)), site.wire(main)];
        const [result, connack] = await Promise.all([reloading, visitor.connect('visitor', 'ann')]);
        if (!result.ok || !connack.startsWith('0 ')) throw new Error(`${i}: ${JSON.stringify(result)} ${connack}`);
        await visitor.end();
        count(reader.messages.splice(0));
        site.logged.length = 0;
      }
      await site.reload(conf(0));
      await reader.ping();
      return { descriptors: readdirSync('/proc/self/fd').length, heap: heapBytes() };
    };
    const warm = await reload(1, WARM_UP);
    const end = await reload(WARM_UP + 1, RELOADS);
    isOver = true;
    await load;
    count(await site.drain(reader, 'reader'));
    expect([received, sent > RELOADS / 2]).toEqual([sent, true]);
    expect(end.descriptors).toBeLessThanOrEqual(warm.descriptors);
    expect(end.heap - warm.heap).toBeLessThan(SLACK_BYTES + RELOADS * BYTES_A_RELOAD);
    if (process.env.RELOADS !== undefined) console.log({ reloads: RELOADS, messages: sent, warm, end });
  },
  180_000 + RELOADS * 500,
);
