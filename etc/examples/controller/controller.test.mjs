// Tests controller.py with a real gateway. Run it in this folder with: node --test
import assert from 'node:assert';
import { spawn } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { test } from 'node:test';
import { createGateway } from 'tidegate';

test('the battery keeps its limit, and rests when the meter falls silent', { timeout: 60_000 }, async (t) => {
  const folder = mkdtempSync('/tmp/controller-');
  const env = {
    TIDEGATE__listeners__tcp__bind: '127.0.0.1:0',
    TIDEGATE__http_server__port: '0',
    TIDEGATE__persistence__path: `${folder}/store.db`,
    TIDEGATE__bridges__nng__req__controller__req_url: `ipc://${folder}/socket`,
  };
  const gateway = createGateway({ file: 'tidegate.conf' }, { env });
  await gateway.start();
  const worker = spawn('python3', ['controller.py', `ipc://${folder}/socket`], { stdio: 'inherit' });
  const meter = setInterval(() => gateway.publish('meter/grid', '5000'), 200);
  t.after(() => Promise.all([clearInterval(meter), worker.kill(), gateway.stop()]));
  const setpointAfter = (old) =>
    new Promise((resolve) =>
      gateway.subscribe('battery/set', ({ payload }) => {
        const { watts } = JSON.parse(Buffer.from(payload));
        if (watts !== old) resolve(watts);
      }),
    );

  await gateway.publish('limits/battery', '1000');
  assert.equal(await setpointAfter(0), -1000);
  clearInterval(meter);
  assert.equal(await setpointAfter(-1000), 0);
});
