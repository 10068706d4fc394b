import { afterAll, afterEach, expect, test } from 'vitest';
import { DRAFTS } from '../../src/tools/cli/init/drafts.ts';
import { Firehose } from '../harness/firehose.ts';
import { tempFolder } from '../harness/folders.ts';
import { type TestGateway, testGateway } from '../harness/gateway.ts';
import { NngPeers } from '../harness/nng-peer.ts';

const folder = tempFolder();
const url = `ipc://${folder}/tidegate-work.ipc`;
const workers = new NngPeers('rep-worker.c');
const noNng = workers.missing !== null;
let gateway: TestGateway;
let client: Firehose;

afterEach(async () => {
  await workers.clear();
  client.end();
  await gateway.stop();
});
afterAll(async () => {
  await workers.remove();
});

/** Starts the gateway and queues the payloads. */
async function queued(payloads: readonly string[]): Promise<void> {
  const here = DRAFTS.worker.text.replaceAll('ipc:///tmp', `ipc://${folder}`).replace(':1883', ':0');
  gateway = await testGateway(here.replace(/^http_server.*$/m, '').replace('data/', `${tempFolder()}/`));
  client = await Firehose.connect(gateway.port);
  await client.subscribe('result/kitchen', 0);
  await client.publish('sensor/kitchen', 1, payloads.length, (i) => Buffer.from(payloads[i]));
  await client.until(() => client.acknowledged === payloads.length);
}

test.skipIf(noNng)(
  'only the message that crashes workers becomes a dead letter (needs gcc and libnng-dev)',
  async () => {
    const good = Array.from({ length: 20 }, (_, i) => `good ${i}`);
    await queued([...good.slice(0, 10), 'poison', ...good.slice(10)]);
    let supervised = true;
    const supervise = (): void => void workers.run(url).ended.then(() => supervised && supervise());
    supervise();
    await client.until(() => client.received.length === good.length);
    supervised = false;
    expect(client.received.map(String)).toEqual(good);
    const dead = gateway.messages.filter(({ id }) => id === 'QUE-DEAD-LETTER');
    expect(dead).toMatchObject([{ fields: { queue: 'nng:req:worker', bytes: 6 } }]);
  },
);
