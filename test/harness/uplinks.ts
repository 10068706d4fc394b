// An edge gateway in the test's process with a bridge to a real broker, over a line that can go down.
import { expect, onTestFinished } from 'vitest';
import { TestClient, type TestClientOptions } from './client.ts';
import { FlappyLink } from './flappy-link.ts';
import { type TestGateway, testGateway } from './gateway.ts';

export const LISTENER = 'listeners.tcp.bind = "127.0.0.1:0"\n';

let clients = 0;

/** A client of MQTT 3.1.1, which every broker takes. */
export async function clientAt(port: number, options: TestClientOptions = {}): Promise<TestClient> {
  const client = new TestClient(port, { version: 4, ...options });
  onTestFinished(() => client.destroy());
  await client.connect(`client-${++clients}`);
  return client;
}

/** The retained messages that a new subscriber gets, as "topic payload". */
export async function retainedAt(port: number, filter: string): Promise<string[]> {
  const late = await clientAt(port);
  await late.subscribe(filter);
  await late.ping();
  await late.end();
  return late.messages.map((text) => text.slice(0, -2));
}

/** While it is down, it accepts connections and closes them, as a load balancer without a backend does. */
export class UplinkLine extends FlappyLink {
  port = 0;

  static async to(target: number): Promise<UplinkLine> {
    const line = new UplinkLine(target);
    onTestFinished(() => line.stop());
    line.port = await line.start();
    return line;
  }

  set down(isDown: boolean) {
    this.cutsAt = () => isDown;
    if (isDown) this.cut();
  }
}

export function bridgeConf(port: number, keys: string, more = ''): string {
  return `${LISTENER}${more}\nbridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", backoff_max = 100ms\n${keys} }`;
}

export async function gatewayOf(conf: string): Promise<TestGateway> {
  const made = await testGateway(conf);
  onTestFinished(() => made.stop());
  return made;
}

export function untilState({ gateway }: TestGateway, state: string): Promise<void> {
  return expect.poll(() => gateway.bridges.list()[0].state).toBe(state);
}

/**
 * Resolves once the remote has the subscriptions of the bridge, which needs UP among its `forwards`. Its messages
 * follow them on the connection.
 */
export async function untilSubscribed(edgePort: number, remotePort: number): Promise<void> {
  const [far, near] = [await clientAt(remotePort), await clientAt(edgePort)];
  await far.subscribe('up/ready');
  await near.publish('up/ready', 'x');
  await expect.poll(() => far.messages.length).toBeGreaterThan(0);
  await Promise.all([far.end(), near.end()]);
}

export const UP = '{ local_topic = "up/#" }';
