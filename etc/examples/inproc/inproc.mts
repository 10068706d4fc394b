// A gateway and its analytics in one process. Run it with: npx tsx inproc.mts
import { createGateway } from 'tidegate';
import { dial } from 'tidegate/nng';

const gateway = createGateway({
  toml: `
    listeners.tcp.bind = "127.0.0.1:0"

    [bridges.nng.req.fahrenheit]
    enable = true
    req_url = "inproc://fahrenheit"
    work = [{ local_topic = "sensor/+", frame = "payload", result_topic = "result/{1}" }]`,
});
await gateway.start();

const socket = await dial('rep0', 'inproc://fahrenheit');
const serving = socket.serve((celsius) => {
  const fahrenheit = Number(String(celsius).replace(/\0+$/, '').trim() || Number.NaN) * 1.8 + 32;
  return Number.isFinite(fahrenheit) ? String(fahrenheit) : '';
});

gateway.subscribe('result/#', ({ topic, payload }) => console.log(`${topic} ${Buffer.from(payload)}`));
await gateway.publish('sensor/kitchen', '25', { qos: 1 });

// The stop waits for the job, so this prints: result/kitchen 77
await gateway.stop();
await socket.close();
await serving;
