// The warnings about messages that reach an uplink, or a rule with {job_id}, at QoS 2.
import { expect, test } from 'vitest';
import { warnings } from '../../harness/config-files.ts';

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

const WORKER =
  'req.w { enable = true, req_url = "inproc://w", work = [{ local_topic = "s/+", result_topic = "in/{1}", @ }] }';
const FRAMES =
  'pull.p { enable = true, pull_url = "inproc://p", subscription = [{ remote_topic = in, nng_delimiter = ":", @ }] }';

function saidOfJobs(source: string, keys: string, rule = 'remote_topic = "{job_id}"', more = STORE): string[] {
  return warnings(`bridges.nng.${source.replace('@', keys)}
    bridges.nng.req.db { enable = true, req_url = "inproc://db", work = [{ local_topic = "in/#", frame = topic, ${rule} }] }
    ${more}`).filter((line) => line.includes('wears'));
}

test.each([
  [WORKER, '', /db.work\[0\].remote_topic: .*results of bridges.nng.req.w.work\[0\].*set result_qos = 1/],
  [FRAMES, 'qos = 2', /db.work\[0\].remote_topic: .*frames of bridges.nng.pull.p.subscription\[0\].*set qos = 1/],
])('a rule with {job_id} is named if %s with { %s } feeds it', (source, keys, text) => {
  expect(saidOfJobs(source, keys)).toEqual([expect.stringMatching(text)]);
});

test.each([
  [WORKER, 'result_qos = 1', undefined, STORE],
  [WORKER, 'result_topic = "out/{1}"', undefined, STORE],
  [WORKER, '', 'remote_topic = "{time}"', STORE],
  [WORKER, '', 'remote_topic = "{job_id}", from = mqtt', STORE],
  [WORKER, '', undefined, ''],
  [WORKER, 'result_qos = 1', 'remote_topic = "{job_id}", result_topic = "in/again"', STORE],
  [FRAMES, 'qos = 1', undefined, STORE],
  [FRAMES, 'qos = 2, local_topic = out', undefined, STORE],
])('there is no warning for %s with { %s } before { %s } with "%s"', (source, keys, rule, more) => {
  expect(saidOfJobs(source, keys, rule, more)).toEqual([]);
});
