// The rule of docs/delivery/queues.md for sizing a store, against the size of real files.
import { statSync } from 'node:fs';
import { expect, test } from 'vitest';
import { createGateway } from '../../../src/tools/library/library.ts';
import { tempFolder } from '../../harness/folders.ts';

const [COUNT, TOPIC] = [5000, 'sensor/k1'];

test.for([
  [10, ''],
  [10, '{job_id} {topic}'],
  [200, '{job_id} {time} {topic}'],
] as const)('jobs of %i bytes with the remote_topic "%s" fit the rule', async ([bytes, remoteTopic]) => {
  const [path, topics] = [`${tempFolder()}/t.db`, ['sensor/#', remoteTopic, 'result/{1}']];
  const gateway = createGateway({
    hocon: `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "${path}"
      bridges.nng.req.w { enable = true, req_url = "inproc://sizing", work = [
        { local_topic = "${topics[0]}", frame = topic, remote_topic = "${topics[1]}", result_topic = "${topics[2]}" }] }`,
  });
  await gateway.start();
  await Promise.all(Array.from({ length: COUNT }, () => gateway.publish(TOPIC, 'x'.repeat(bytes), { qos: 1 })));
  await gateway.stop(0);
  const planned = TOPIC.length + bytes + 60 + (remoteTopic === '' ? 0 : 100 + topics.join('').length);
  expect(statSync(path).size / COUNT).toBeLessThan(planned);
  expect(statSync(path).size / COUNT).toBeGreaterThan(TOPIC.length + bytes);
});
