// How the clients of a script log in and publish.
import type { IPublishPacket, Packet } from 'mqtt-packet';
import { TestClient } from '../../harness/client.ts';
import { PASSWORD } from './file.ts';

export type Qos = 0 | 1 | 2;

export interface Sent {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain: boolean;
  /** Whether it has some, if its client speaks 5.0. */
  readonly properties: boolean;
}

export interface Login {
  readonly user: string;
  readonly clientId: string;
  readonly version: 4 | 5;
  readonly kept?: boolean;
  readonly will?: Sent;
  /** Subscribed to unless the session is present. */
  readonly filters?: readonly string[];
  readonly qos?: Qos;
}

export interface PeerEvents {
  /** Any packet other than PINGRESP has arrived, or the connection has ended. */
  busy(): void;
  message(packet: IPublishPacket): void;
}

const PROPERTIES = { contentType: 'text/plain', responseTopic: 'a/answer', userProperties: { unit: 'mV' } };

/** Rejects if the login is refused. */
export async function logIn(port: number, login: Login, events: PeerEvents): Promise<TestClient> {
  const { user, clientId, version, kept, will, filters = [], qos = 0 } = login;
  const onPacket = (packet: Packet): void => {
    if (packet.cmd === 'publish') events.message(packet);
    if (packet.cmd !== 'pingresp') events.busy();
  };
  const client = new TestClient(port, { version, onPacket });
  client.stream.on('close', () => events.busy());
  const connack = await client.connect(clientId, user, kept, {
    keepalive: 600,
    password: Buffer.from(PASSWORD),
    will: will && { topic: will.topic, payload: Buffer.from(will.payload), qos: will.qos, retain: false },
  });
  if (!connack.startsWith('0 ')) throw new Error(`${user} is refused`);
  const subscriptions = filters.map((topic) => ({ topic, qos, rap: true }));
  if (filters.length > 0 && connack.startsWith('0 new'))
    await client.ask({ cmd: 'subscribe', messageId: client.newId(), subscriptions });
  return client;
}

export function publish(client: TestClient, { topic, payload, qos, retain, properties }: Sent): void {
  const message = { topic, payload, qos, retain, properties: properties ? PROPERTIES : {} };
  client.send({ cmd: 'publish', messageId: client.newId(), dup: false, ...message });
}

/** Passes over the acknowledgements, for which publish() does not wait. */
export async function roundTrip(client: TestClient): Promise<void> {
  client.send({ cmd: 'pingreq' });
  await client.next('pingresp');
}
