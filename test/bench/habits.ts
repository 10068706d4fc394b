// The publishers that sites have besides devices with a connection each, played with mqtt.js for wear.ts.
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import mqtt, { type IClientOptions, type MqttClient } from 'mqtt';
import { Mosquitto } from '../harness/mosquitto.ts';

/**
 * poll: one connection sends during the first half of each second and does not wait. bridged: devices behind the bridge
 * of a mosquitto. visits: each message has a connection of its own. waits: one connection waits for each PUBACK.
 */
export type Habit = 'poll' | 'bridged' | 'visits' | 'stored visits' | 'waits';

export interface HabitOptions {
  readonly port: number;
  readonly devices: number;
  readonly rate: number;
  readonly payloadBytes: number;
  readonly acknowledged: (afterMs: number) => void;
}

/** Publishes until `signal` is aborted. */
export async function playHabit(habit: Habit, options: HabitOptions, signal: AbortSignal): Promise<void> {
  const { port, devices, rate, payloadBytes, acknowledged } = options;
  const bridge = ['allow_anonymous true', 'connection up', `address 127.0.0.1:${port}`, 'topic plant/# out 1'];
  const front = habit === 'bridged' ? await Mosquitto.start(bridge) : null;
  const connect = (more: IClientOptions): Promise<MqttClient> =>
    mqtt.connectAsync({ host: '127.0.0.1', port: front?.port ?? port, reconnectPeriod: 0, ...more });
  const publish = async (client: MqttClient, device: string): Promise<void> => {
    const sentMs = performance.now();
    await client.publishAsync(`plant/${device}`, randomBytes(payloadBytes / 2).toString('hex'), { qos: 1 });
    if (front === null) acknowledged(performance.now() - sentMs);
  };
  const visit = async (clientId: string): Promise<void> => {
    const will = { topic: `state/${clientId}`, payload: Buffer.from('offline'), qos: 1, retain: true } as const;
    const client = await connect(habit === 'visits' ? { clientId } : { clientId, clean: false, will });
    await publish(client, clientId);
    await client.endAsync();
  };
  const client = await connect({ clientId: 'poller' });
  // The acknowledgements of a bridge cannot be seen here, so its messages are counted as the gateway delivers them.
  const witness = front === null ? null : await connect({ port });
  await witness?.on('message', () => acknowledged(0)).subscribeAsync('plant/#');
  // Each device has its own moment in the period, as devices do that were switched on one by one.
  const moments = Array.from({ length: devices }, Math.random).sort((a, b) => a - b);
  const dueSeconds = (n: number): number => {
    if (habit === 'poll') return Math.floor(n / rate) + (n % rate) / rate / 2;
    return habit === 'waits' ? n / rate : ((Math.floor(n / devices) + moments[n % devices]) * devices) / rate;
  };
  const pending = new Set<Promise<unknown>>();
  for (let n = 0, startMs = performance.now(); !signal.aborted; n++) {
    const earlyMs = startMs + 1000 * dueSeconds(n) - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    const device = `dev${n % devices}`;
    const sent = habit.endsWith('visits') ? visit(device) : publish(client, device);
    pending.add(sent);
    void sent.then(() => pending.delete(sent));
    if (habit === 'waits') await sent;
  }
  await Promise.race([Promise.all(pending), sleep(2000)]);
  await Promise.all([client.endAsync(true), witness?.endAsync(true)]);
  await front?.stop();
}
