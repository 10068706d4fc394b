// The warning about results that reach an uplink at QoS 2.
import { expect, test } from 'vitest';
import { warnings } from '../harness/config-files.ts';

const STORE = 'persistence.path = "x.db"';

function said(forward: string, work = '', more = STORE): string[] {
  return warnings(`bridges.nng.req.w { enable = true, req_url = "inproc://w"
      work = [{ local_topic = "sensor/+", result_topic = "result/{1}", ${work} }] }
    bridges.mqtt.up { enable = true, server = "mqtt-tcp://127.0.0.1:1"
      forwards = [{ local_topic = "sensor/#" }, { ${forward} }] }
    ${more}`).filter((line) => line.includes('wears'));
}

test.each(['result/#', '#', '+/kitchen', 'result/+/#'])('a rule for %s without qos is named', (filter) => {
  expect(said(`local_topic = "${filter}"`)).toEqual([
    expect.stringMatching(/ bridges.mqtt.up.forwards\[1\].qos: .*bridges.nng.req.w.work\[0\].*result_qos.*set qos = 1/),
  ]);
});

test.each([
  ['local_topic = "result/a/b"', '', STORE],
  ['local_topic = "result/#", qos = 1', '', STORE],
  ['local_topic = "result/#", qos = 2', '', STORE],
  ['local_topic = "result/#", qos = 2', 'result_qos = 2', STORE],
  ['local_topic = "result/#", max_qos = 1', '', STORE],
  ['local_topic = "result/#", conflate = true', '', STORE],
  ['local_topic = "result/#"', 'result_qos = 1', STORE],
  ['local_topic = "result/#"', 'enable = false', STORE],
  ['local_topic = "result/#"', '', `${STORE}, bridges.mqtt.up.max_qos = 1`],
  ['local_topic = "result/#"', '', `${STORE}, bridges.mqtt.up.enable = false`],
  ['local_topic = "result/#"', '', ''],
])('there is no warning for { %s } and { %s } with "%s"', (forward, work, more) => {
  expect(said(forward, work, more)).toEqual([]);
});
