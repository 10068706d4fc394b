// A retained command that an MQTT bridge fetches again after each break of the line is one job. A process behind a
// `push` may have restarted meanwhile, so it gets the value again, as any subscriber does, unless the
// subscription has `retain_handling`.
import { expect, onTestFinished, test } from 'vitest';
import { Site } from '../../../gateway/site.ts';
import { untilCount } from '../../../harness/wait.ts';

const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0"';
/** A plain pub keeps nothing, so it gets every copy. */
const PLAIN =
  'bridges.nng.pub.all { enable = true, pub_url = "ipc://{dir}/a", forwards = [{ local_topic = "cmd/#" }] }';
const RECEIVERS = {
  'nng:req:w': 'bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/r", work = [{ local_topic = "cmd/#" }] }',
  'nng:push:w':
    'bridges.nng.push.w { enable = true, push_url = "ipc://{dir}/p", forwards = [{ local_topic = "cmd/#" }] }',
};

test.for([
  [4, 0, 4],
  [5, 0, 4],
  [4, 1, 1],
  [5, 1, 1],
  [4, 2, 1],
])(
  'with protocol version %i and retain_handling = %i, four fetches are one job and %i frames',
  async ([version, handling, frames]) => {
    const [centre, box] = [new Site(), new Site()];
    onTestFinished(() => box.remove().then(() => centre.remove()));
    await centre.start(`${LISTENER}, persistence.enable = false`);
    const operator = centre.wire();
    await operator.connect('operator');
    await operator.publish('cmd/valve', 'open', true);
    const conf = `${LISTENER}, persistence.path = "{dir}/t.db", ${PLAIN}, ${Object.values(RECEIVERS).join('\n')}
    bridges.mqtt.down { server = "mqtt-tcp://127.0.0.1:${centre.gateway.bound[0].port}", proto_ver = ${version}
      clean_start = true, subscription = [{ remote_topic = "cmd/#", qos = 1, retain_handling = ${handling} }] }`;
    const fetched = (): number | undefined => box.gateway.bridges.get('pub', 'all')?.rules[0].matched;
    const jobs = () => Object.keys(RECEIVERS).map((name) => box.gateway.broker.queues.find(name)?.depth);
    for (let fetch = 0; fetch < 4; fetch++) {
      await box.start(conf);
      await untilCount(fetched, 1);
    }
    expect(jobs()).toEqual([1, frames]);
    await operator.publish('cmd/valve', 'open', true);
    await untilCount(fetched, 2);
    expect(jobs()).toEqual([2, frames + 1]);
    await box.stop();
    await operator.publish('cmd/valve', 'closed', true);
    await box.start(conf);
    await untilCount(fetched, 1);
    expect(jobs()).toEqual([3, frames + 2]);
  },
);

test.for([0, 1])(
  'with retain_handling = %i, a rule that is added later gets a value that was retained here before',
  async (handling) => {
    const [centre, box] = [new Site(), new Site()];
    onTestFinished(() => box.remove().then(() => centre.remove()));
    await centre.start(`${LISTENER}, persistence.enable = false`);
    const operator = centre.wire();
    await operator.connect('operator');
    await operator.publish('cmd/valve', 'open', true);
    const jobsWith = async (receivers: readonly string[]): Promise<number[]> => {
      await box.start(`${LISTENER}, persistence.path = "{dir}/t.db", ${PLAIN}, ${receivers.join('\n')}
      bridges.mqtt.down { server = "mqtt-tcp://127.0.0.1:${centre.gateway.bound[0].port}"
        clean_start = true, subscription = [{ remote_topic = "cmd/#", qos = 1, retain_handling = ${handling} }] }`);
      await untilCount(() => box.gateway.bridges.get('pub', 'all')?.rules[0].matched, 1);
      return Object.keys(RECEIVERS).map((name) => box.gateway.broker.queues.find(name)?.depth ?? 0);
    };
    const both = Object.values(RECEIVERS);
    expect(await jobsWith([])).toEqual([0, 0]);
    expect(await jobsWith(both.slice(0, 1))).toEqual([1, 0]);
    expect(await jobsWith(both)).toEqual([1, 1]);
    expect(await jobsWith(both)).toEqual([1, handling === 0 ? 2 : 1]);
  },
);
