// Probes a broker from outside: open addresses, who may log in, publish and receive permissions. One list of lines for
// each broker, so that two can be compared. Used by move-in.test.ts for mosquitto and for the gateway with the
// converted file.
import { connect as connectTcp, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
import type { IConnackPacket, Packet, QoS } from 'mqtt-packet';
import { TestClient } from '../harness/client.ts';

export interface ProbeTls {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

interface Login {
  readonly name: string;
  readonly version: 4 | 5;
  readonly clientId: string;
  readonly username?: string;
  readonly password?: string;
  readonly certificate?: boolean;
}

const LOGINS: readonly Login[] = [
  { name: 'anonymous', version: 5, clientId: 'dev-a' },
  { name: 'u1', version: 5, clientId: 'dev-b', username: 'u1', password: 'p1' },
  { name: 'u1 wrong', version: 4, clientId: 'dev-c', username: 'u1', password: 'no' },
  { name: 'nobody', version: 4, clientId: 'dev-d', username: 'nobody', password: 'x' },
  { name: 'u2 without password', version: 4, clientId: 'dev-e', username: 'u2' },
  { name: 'no client id', version: 4, clientId: '' },
  { name: 'no client id, 5.0', version: 5, clientId: '' },
  { name: 'other client id', version: 5, clientId: 'other', username: 'u1', password: 'p1' },
  { name: 'certificate', version: 5, clientId: 'dev-f', certificate: true },
];

function open(host: string, port: number, tls: ProbeTls | null, who: Login): Promise<TestClient | null> {
  return new Promise((resolve) => {
    const opened = (): void => resolve(new TestClient(socket, { version: who.version }));
    const mine = who.certificate === true ? tls : { ca: tls?.ca };
    const socket =
      tls === null
        ? connectTcp({ host, port }, opened)
        : connectTls({ host, port, ...mine, checkServerIdentity: () => undefined }, opened);
    socket.once('error', () => resolve(null));
  });
}

/** CONNACK properties that both brokers send. */
function told({ properties = {} }: IConnackPacket): string {
  const { receiveMaximum, serverKeepAlive, maximumPacketSize, maximumQoS, retainAvailable } = properties;
  const id = properties.assignedClientIdentifier?.replace(/^(auto-|x-|gw).*$/, '$1');
  return JSON.stringify({ serverKeepAlive, receiveMaximum, maximumQoS, retainAvailable, maximumPacketSize, id });
}

/** A refusal or "in", plus the connection if the client was accepted. */
async function login(
  host: string,
  port: number,
  tls: ProbeTls | null,
  who: Login,
): Promise<[string, TestClient | null]> {
  const client = await open(host, port, tls, who);
  if (client === null) return ['no connection', null];
  const { version: protocolVersion, clientId, username } = who;
  const password = who.password === undefined ? undefined : Buffer.from(who.password);
  const connack = await client.ask({ cmd: 'connect', protocolVersion, clientId, username, password, keepalive: 120 });
  if (connack?.cmd !== 'connack') {
    client.destroy();
    return ['closed', null];
  }
  const code = connack.reasonCode ?? connack.returnCode;
  if (code === 0) return [`in ${told(connack)}`, client];
  client.destroy();
  // For an empty client id, mosquitto returns "unspecified error" and this gateway "client id not valid".
  return [`refused ${code === 0x80 && who.clientId === '' ? 0x85 : code}`, null];
}

const TOPICS = ['a/1', 'b/2', 'c/u1', 'dev/dev-b/x'];

function publish(topic: string, messageId: number, qos: QoS, retain: boolean, size: number): Packet {
  return { cmd: 'publish', topic, messageId, qos, retain, dup: false, payload: 'a'.repeat(size) };
}

/** The code of the SUBACK, or "closed". */
async function subscribe(client: TestClient, topic: string, qos: QoS): Promise<string> {
  client.send({ cmd: 'subscribe', messageId: client.newId(), subscriptions: [{ topic, qos }] });
  return String((await client.next('suback'))?.granted ?? 'closed');
}

/** The capabilities of a connected 5.0 client. */
async function rights(client: TestClient): Promise<string[]> {
  const granted = await subscribe(client, '#', 2);
  const lines = [`subscribe ${granted}`];
  if (granted === 'closed') return lines;
  for (const [i, topic] of TOPICS.entries()) {
    client.send(publish(topic, 10 + i, 0, false, 3));
    await client.ping();
    lines.push(`${topic} came ${client.messages.splice(0).length}`);
  }
  return lines;
}

/** The outcome of sending one packet. */
async function answer(client: TestClient, packet: Packet): Promise<string> {
  client.send(packet);
  client.send({ cmd: 'pingreq' });
  const last = await client.next('pingresp', 'disconnect');
  if (last?.cmd === 'pingresp') return 'stays';
  // On an oversized packet, mosquitto 2.0 closes silently; 2.1 sends a reason.
  return last === undefined || last.reasonCode === 0x95 ? 'closed' : `disconnected ${last.reasonCode ?? 0}`;
}

export interface ProbePlace {
  readonly host: string;
  readonly port: number;
  readonly tls: ProbeTls | null;
}

/** All observations at one address. */
export async function probe({ host, port, tls }: ProbePlace): Promise<string[]> {
  const where = isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`;
  const lines: string[] = [];
  for (const who of LOGINS) {
    if (who.certificate === true && tls === null) continue;
    const [outcome, client] = await login(host, port, tls, who);
    lines.push(`${where} ${who.name}: ${outcome}`);
    if (outcome === 'no connection' && who === LOGINS[0] && tls === null) return lines;
    if (client === null) continue;
    if (who.version === 5 && who.clientId !== '')
      for (const line of await rights(client)) lines.push(`${where} ${who.name}: ${line}`);
    client.destroy();
  }
  for (const [what, qos, retain, size] of [
    ['QoS 2', 2, false, 1],
    ['retained', 0, true, 1],
    ['100 bytes', 0, false, 100],
    ['1000 bytes', 0, false, 1000],
  ] as const) {
    const [, client] = await login(host, port, tls, { ...LOGINS[1], clientId: `dev-${qos}${size}` });
    if (client === null) continue;
    lines.push(`${where} ${what}: ${await answer(client, publish('a/1', 7, qos, retain, size))}`);
    client.destroy();
  }
  return lines;
}

/** The verdicts of one user at one address: its login, each filter it subscribes to, each topic it publishes to. */
export async function verdicts(
  port: number,
  user: { readonly username?: string; readonly password?: string },
  filters: readonly string[],
  topics: readonly string[],
): Promise<string[]> {
  const who: Login = {
    name: user.username ?? 'anonymous',
    version: 5,
    clientId: `dev-${user.username ?? ''}`,
    ...user,
  };
  const [outcome, client] = await login('127.0.0.1', port, null, who);
  const lines = [`${who.name}: ${outcome.split(' ')[0]}`];
  if (client === null) return lines;
  for (const filter of filters)
    lines.push(`${who.name} subscribes to ${filter}: ${await subscribe(client, filter, 0)}`);
  for (const [i, topic] of topics.entries()) {
    client.send(publish(topic, 50 + i, 1, false, 1));
    const code = (await client.next('puback'))?.reasonCode ?? 'closed';
    // 0x10: nobody has subscribed.
    lines.push(`${who.name} publishes to ${topic}: ${code === 0x10 ? 0 : code}`);
  }
  client.destroy();
  return lines;
}
