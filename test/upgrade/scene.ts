// A gateway with every kind of data in its store, and its data folder as one file of test/vectors/upgrade. Used by
// record.ts, which plays the scene with an earlier version, and by data.test.ts, which takes over from it.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { gunzipSync, gzipSync } from 'node:zlib';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import type { KillGateway } from '../harness/kill-gateway.ts';

export const PROPERTIES = { contentType: 'text/plain', userProperties: { k: 'v' } };

/** Valid in every version. Nothing expires, however old the folder is. */
export function sceneConf(remotePort: number): string {
  return `
listeners.tcp { bind = "127.0.0.1:0" }
persistence { path = "{dir}/data/t.db", sync = ack }
mqtt { max_session_expiry = 0 }
auth {
  allow_anonymous = false, no_match = deny
  password { alice : "alice-Pw", bob : "bob-Pw" }
  acl.rules = [ { permit = allow, username = alice }, { permit = allow, action = subscribe, topics = ["#"] } ]
}
bridges.mqtt.up {
  enable = true, server = "mqtt-tcp://127.0.0.1:${remotePort}", proto_ver = 4, clientid = "gw", clean_start = false
  forwards = [ { local_topic = "up/#", remote_topic = "", qos = 1 } ]
}
bridges.nng.pub.kept {
  enable = true, mode = listen, pub_url = "ipc://{dir}/nng.ipc", spool = 1MB
  forwards = [ { local_topic = "nng/#", remote_topic = "", nng_delimiter = ":", qos = 1 } ]
}`;
}

/** The options of a user whose session never ends. */
export function login({ port }: KillGateway, name: string): IClientOptions {
  const session = { clientId: name, clean: false, properties: { sessionExpiryInterval: 0xffffffff } };
  return {
    host: '127.0.0.1',
    port,
    protocolVersion: 5,
    username: name,
    password: `${name}-Pw`,
    reconnectPeriod: 0,
    ...session,
  };
}

/** Leaves messages for an absent client, a shared subscription and both bridges, and a retained one. */
export async function play(gateway: KillGateway): Promise<void> {
  const enter = (name: string): Promise<MqttClient> => mqtt.connectAsync(login(gateway, name));
  const bob = await enter('bob');
  await bob.subscribeAsync(['q/#', '$share/g/s'], { qos: 2 });
  await bob.endAsync();
  const alice = await enter('alice');
  for (const topic of ['q/a', 's', 'up/a', 'nng/a'])
    for (const qos of [1, 2] as const) await alice.publishAsync(topic, `m${qos}`, { qos, properties: PROPERTIES });
  await alice.publishAsync('r', 'value', { qos: 1, retain: true, properties: PROPERTIES });
  await alice.endAsync();
}

export function vector(name: string): string {
  return path.join(import.meta.dirname, `../vectors/upgrade/${name}.json.gz`);
}

export function readVector<T>(name: string): T {
  return JSON.parse(gunzipSync(readFileSync(vector(name))).toString()) as T;
}

/** The files of its data folder, one character for each byte. */
export function dataOf({ folder }: KillGateway): Record<string, string> {
  const files = readdirSync(path.join(folder, 'data'), { withFileTypes: true }).filter((entry) => entry.isFile());
  return Object.fromEntries(files.map(({ name }) => [name, readFileSync(path.join(folder, 'data', name), 'latin1')]));
}

export function saveData(data: Record<string, string>, format: number): void {
  writeFileSync(vector(`data-${format}`), gzipSync(JSON.stringify(data), { level: 9 }));
}

export function restoreData({ folder }: KillGateway, name: string): void {
  mkdirSync(path.join(folder, 'data'));
  for (const [file, bytes] of Object.entries(readVector<Record<string, string>>(name)))
    writeFileSync(path.join(folder, 'data', file), bytes, 'latin1');
}
