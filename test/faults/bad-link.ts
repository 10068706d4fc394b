// Two gateways, a bridge between them and clients of both, all connected over the link of bad-link.c, which also goes
// down until the bridge has given up its connection. Started by bad-link.test.ts in its own network namespace.
// Argument: the number of outages. Throws unless every message arrives in order, QoS 2 once; prints the counts as JSON.
import assert from 'node:assert/strict';
import { execFileSync, execSync, spawn } from 'node:child_process';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { KillClient } from '../harness/kill-client.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { until } from '../harness/wait.ts';

/** Packets sent to FAR arrive at NEAR. */
const NEAR = '10.0.0.1';
const FAR = '10.0.0.2';
const PORTS = { edge: 1883, hub: 1884 };
const PATIENCE_MS = 120_000;
const BRIDGE = `bridges.mqtt.hub {
  server = "mqtt-tcp://${FAR}:${PORTS.hub}", proto_ver = 5, clientid = edge, clean_start = false
  keepalive = 2s, backoff_max = 1s, max_send_queue_len = 0, conn_properties.session_expiry_interval = 3600
  forwards = [{ local_topic = "edge/#" }], subscription = [{ remote_topic = "hub/#", qos = 2 }]
}`;

const program = await gatewayProgram();

function site(name: keyof typeof PORTS, other: string, more = '') {
  const conf = `${more}
    listeners.tcp { local.bind = "127.0.0.1:0", link.bind = "${NEAR}:${PORTS[name]}" }
    log.level = info, auth.allow_anonymous = true, persistence.path = "{dir}/t.db", mqtt.max_mqueue_len = 0`;
  const publishers = ([1, 2] as const).map((qos) => {
    const body = (n: number): string => 'x'.repeat(n % 8 === 0 ? 3000 : 20);
    const publishes = { topic: () => `${name}/${qos}`, body, qos, retain: false, window: 10, everyMs: 25 };
    return new KillClient({ clientId: `${name}${qos}`, version: 4, publishes });
  });
  const subscriptions = [{ topicFilter: `${other}/#`, qos: 2 }] as const;
  const receiver = new KillClient({ clientId: 'receiver', version: 5, subscriptions });
  return { port: PORTS[name], gateway: new KillGateway(program, conf), publishers, receiver };
}

const hub = site('hub', 'edge');
const edge = site('edge', 'hub', BRIDGE);
const clients = [hub, edge].flatMap(({ port, publishers, receiver }) =>
  [...publishers, receiver].map((client) => ({ client, port })),
);
const flows = [
  ...edge.publishers.map((from) => ({ from, to: hub.receiver })),
  ...hub.publishers.map((from) => ({ from, to: edge.receiver })),
];
const arrived = ({ from, to }: (typeof flows)[number]): number[] =>
  to.received.filter((message) => message.from === from.options.clientId).map(({ n }) => n);
const bridgeIsUp = (): boolean => /"state":"connected"/.test(edge.gateway.log.match(/MQB-STATE.*/g)?.at(-1) ?? '');

async function reconnectUntil(done: () => boolean): Promise<void> {
  const look = (): boolean => {
    if (done()) return true;
    for (const { client, port } of clients) if (!client.connected) client.connect(port, FAR);
    return false;
  };
  await until(look, () => `${done}\n${edge.gateway.log}`, { patienceMs: PATIENCE_MS, everyMs: 50 });
}

/** Until `more` messages beyond those sent so far have arrived in each flow. */
function progress(more: number): Promise<void> {
  const goals = flows.map(({ from }) => from.last + more);
  return reconnectUntil(() => flows.every((flow, i) => arrived(flow).includes(goals[i])));
}

const relay = path.join(hub.gateway.folder, 'badlink');
execFileSync('gcc', ['-O1', '-o', relay, path.join(import.meta.dirname, 'bad-link.c')]);
execSync(`ip link set lo up && ip tuntap add bad mode tun && ip address add ${NEAR}/24 dev bad && ip link set bad up`);
const link = spawn(relay, ['1'], { stdio: ['pipe', 'pipe', 'inherit'] });
try {
  for (const { gateway } of [hub, edge]) await gateway.start();
  await reconnectUntil(() => clients.every(({ client }) => client.online));
  // The bridge subscribes before it forwards anything.
  for (const publisher of edge.publishers) publisher.publish(true);
  await reconnectUntil(() => hub.receiver.received.length > 0);
  for (const publisher of hub.publishers) publisher.publish(true);
  for (let outage = 0; outage < Number(process.argv[2]); outage++) {
    await progress(50);
    await reconnectUntil(bridgeIsUp);
    link.stdin.write('0');
    await reconnectUntil(() => !bridgeIsUp());
    // Half of the clients give up too, unknown to their gateway; the others wait for TCP.
    for (const [i, { client }] of clients.entries()) if ((i + outage) % 2 === 0) client.cut();
    await pause(100);
    link.stdin.write('1');
  }
  await progress(50);
  for (const { from } of flows) from.publish(false);
  await progress(0);
  for (const flow of flows) {
    const numbers = flow.from.options.publishes?.qos === 2 ? arrived(flow) : [...new Set(arrived(flow))];
    assert.deepEqual(
      numbers,
      Array.from({ length: flow.from.last }, (_, i) => i + 1),
    );
  }
  assert.deepEqual(
    clients.flatMap(({ client }) => client.complaints),
    [],
  );
  link.stdin.end();
  const messages = flows.reduce((sum, { from }) => sum + from.last, 0);
  console.log(JSON.stringify({ messages, ...((await json(link.stdout)) as object) }));
} finally {
  link.kill();
  for (const { client } of clients) client.cut();
  for (const { gateway } of [hub, edge]) await gateway.remove();
  program.remove();
}
