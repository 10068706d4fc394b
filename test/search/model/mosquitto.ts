// A real mosquitto as a subject, over loopback, with the same users and rights. Its clock and disk are its own: waits,
// kills, reloads and faults of a script are left out, and so are limits, which are the gateway's.
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { generate } from 'mqtt-packet';
import { Mosquitto } from '../../harness/mosquitto.ts';
import { freePort } from '../../harness/port.ts';
import { judge } from './judge.ts';
import { play } from './play.ts';
import { type Access, LISTENERS, type Listener } from './script.ts';
import { accessFiles, type Subject, type Wire, type WireEvents } from './subject.ts';
import type { Trial } from './trial.ts';

const PINGREQ = generate({ cmd: 'pingreq' });
/** Rounds of mosquitto's loop without any output after which it is idle: it reads one packet of a client in each. */
const IDLE_ROUNDS = 2;

async function dial(port: number): Promise<Socket> {
  const socket = connect({ port, host: '127.0.0.1', noDelay: true });
  await once(socket, 'connect');
  // A reset is followed by 'close', which is handled.
  return socket.on('error', () => {});
}

class MosquittoSubject implements Subject {
  readonly machine = null;
  readonly nowMs = 0;
  readonly errors: string[] = [];
  private readonly broker: Mosquitto;
  private readonly ports: Map<Listener, number>;
  /** Each PINGREQ on it takes one round of mosquitto's loop. */
  private readonly probe: Socket;
  private rounds = 0;
  private answered = (): void => {};

  private constructor(broker: Mosquitto, ports: Map<Listener, number>, probe: Socket) {
    this.broker = broker;
    this.ports = ports;
    this.probe = probe.on('data', () => this.answered()).on('close', () => this.answered());
  }

  static async open(access: Access): Promise<Subject> {
    const ports = new Map<Listener, number>();
    const lines = ['allow_anonymous true', 'set_tcp_nodelay true'];
    lines.push('max_inflight_messages 1000', 'max_queued_messages 0');
    for (const name of LISTENERS) {
      ports.set(name, await freePort());
      lines.push(`listener ${ports.get(name)} 127.0.0.1`, `allow_anonymous ${!access.noAnonymous}`);
      lines.push(`password_file {dir}/${name === 'outer' ? name : 'main'}.passwd`, `acl_file {dir}/${name}.acl`);
    }
    const broker = await Mosquitto.start(lines, accessFiles(access), ['per_listener_settings true']);
    const subject = new MosquittoSubject(broker, ports, await dial(broker.port));
    await subject.ask(generate({ cmd: 'connect', clientId: 'probe', keepalive: 600 }));
    return subject;
  }

  async dial(listener: Listener, events: WireEvents): Promise<Wire> {
    const socket = await dial(this.ports.get(listener) ?? 0);
    const busy = (): void => {
      this.rounds = Math.max(this.rounds, IDLE_ROUNDS);
    };
    socket.on('data', events.onData).on('end', events.onClose).on('close', events.onClose);
    socket.on('data', busy).on('close', busy);
    const write = (bytes: Buffer, packets: number): void => {
      this.rounds = IDLE_ROUNDS + packets;
      socket.write(bytes);
    };
    return { write, drop: () => socket.destroy() };
  }

  async drain(): Promise<void> {
    for (this.rounds = Math.max(this.rounds, 2); this.rounds > 0; this.rounds--) await this.ask(PINGREQ);
  }

  async close(): Promise<void> {
    this.probe.destroy();
    await this.broker.stop();
  }

  private async ask(bytes: Buffer): Promise<void> {
    if (this.probe.destroyed) throw new Error(`mosquitto has ended: ${this.broker.log.slice(-300)}`);
    await new Promise<void>((resolve) => {
      this.answered = resolve;
      this.probe.write(bytes);
    });
  }
}

/** Keep alive and message expiry would run in real time, which the trace does not have. */
function timeless(this: object, key: string, value: unknown): unknown {
  if (key === 'keepAlive' || key === 'chunkBytes' || (key === 'expiry' && 'topic' in this)) return undefined;
  return (key === 'expiry' || key === 'delay') && value ? 86_400 : value;
}

export const tryMosquitto: Trial = async (script) => {
  const settings = { access: script.settings?.access ?? {}, anyOwner: true };
  const { trace } = await play(
    JSON.parse(JSON.stringify(script, timeless)),
    await MosquittoSubject.open(settings.access),
  );
  return { trace, finding: judge(settings, trace) };
};
