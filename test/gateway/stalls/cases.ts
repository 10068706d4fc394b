// Each kind of part with a far end that can hang. The gateway runs on a fake clock and real sockets.
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { expect, onTestFinished, vi } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { FakeClock } from '../../harness/clock.ts';
import { testGateway } from '../../harness/gateway.ts';
import { fakeIo } from '../../harness/io.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { Site } from '../site.ts';

export const PATIENT = { timeout: 60_000, interval: 5 };
const BASE = 'listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false, http_server.port = 0';
const MODEL = 'bridges.nng.req.b { enable = true, req_url = "ipc://{dir}/b"';
export const WORK = `${MODEL}, work = [{ local_topic = "s/#" }] }`;

export class StallRig {
  readonly clock = new FakeClock();
  readonly site = new Site(this.clock);

  get http(): string {
    return `http://${this.site.logged.find(({ id }) => id === 'GW-READY')?.fields?.http}`;
  }

  start(conf: string): Promise<void> {
    onTestFinished(async () => {
      // A stop waits for deadlines.
      const ticking = setInterval(() => this.clock.advance(100), 5);
      await this.site.remove().finally(() => clearInterval(ticking));
    });
    return this.site.start(this.withBase(conf));
  }

  reload(conf: string): Promise<unknown> {
    return this.site.reload(this.withBase(conf));
  }

  withBase(conf: string): string {
    return `${BASE}\n${conf}`;
  }

  /** The exit code, and what it prints. */
  async ctl(words: string): Promise<string> {
    const io = fakeIo();
    return `${await runCli(['ctl', '--url', this.http, ...words.split(' ')], io)} ${io.stdout.text()}${io.stderr.text()}`;
  }

  publish(count: number, bytes = 10): void {
    this.send('s/alarm', '\0'.repeat(bytes), 1, count);
  }

  send(topic: string, text: string, qos: 0 | 1, count = 1): void {
    const { broker, turn } = this.site.gateway;
    const client = broker.attach({ clientId: 'c', username: null, kind: 'api', bridge: null, trusted: true });
    turn.enter();
    for (let i = 0; i < count; i++) client.publish(topic, Buffer.from(text), 0, text.length, qos, true);
    turn.leave();
    client.close();
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      await this.clock.advanceAsync(1000);
      await new Promise(setImmediate);
    }
  }

  connected(): Promise<void> {
    return expect.poll(() => this.site.gateway.bridges.list()[0].state, PATIENT).toBe('connected');
  }

  /** It reads the greeting and then hangs. */
  async peer(hello: string): Promise<Socket> {
    const socket = connect(`${this.site.folder}/b`).on('error', () => {});
    onTestFinished(() => void socket.destroy());
    socket.write(Buffer.from(hello, 'hex'));
    await once(socket, 'readable');
    socket.read(8);
    await this.connected();
    return socket;
  }
}

/** A request is its own reply. */
export function echo(socket: Socket): void {
  socket.pipe(socket);
}

async function portOf(server: Server): Promise<number> {
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

interface StallCase {
  readonly name: string;
  readonly part: string;
  readonly seconds: number;
  /** Starts the gateway, makes messages wait, and returns what ends the stall. */
  stall(rig: StallRig): Promise<() => unknown>;
}

export const CASES: readonly StallCase[] = [
  {
    name: 'a model that hangs',
    part: 'bridges.nng.req.b',
    seconds: 60,
    async stall(rig) {
      await rig.start(WORK);
      const model = await rig.peer(HELLO.rep);
      rig.publish(100);
      return () => echo(model);
    },
  },
  {
    name: 'work without a worker',
    part: 'bridges.nng.req.b',
    seconds: 30,
    async stall(rig) {
      await rig.start(WORK);
      rig.publish(100);
      return async () => echo(await rig.peer(HELLO.rep));
    },
  },
  {
    name: 'requests that all time out',
    part: 'bridges.nng.req.b',
    seconds: 30,
    async stall(rig) {
      await rig.start(`${MODEL}, requests = [{ local_topic = "s/#", response_topic = r }] }`);
      const model = await rig.peer(HELLO.rep);
      const asking = rig.clock.every(500, () => rig.publish(1));
      return () => [echo(model), asking.cancel()];
    },
  },
  ...Object.entries({ pub: HELLO.sub, push: HELLO.pull, pair: '0053500000100000' }).map(
    ([type, hello]): StallCase => ({
      name: `a peer of ${type} that does not read`,
      part: `bridges.nng.${type}.b`,
      seconds: 30,
      async stall(rig) {
        await rig.start(
          `bridges.nng.${type}.b { enable = true, ${type}_url = "ipc://{dir}/b", forwards = [{ local_topic = "s/#" }] }`,
        );
        const peer = await rig.peer(hello);
        await rig.pass(2);
        rig.publish(100, 30_000);
        return () => peer.resume();
      },
    }),
  ),
  ...['', 'batch { topic = b, max_delay = 1s }'].map(
    (more): StallCase => ({
      name: `an uplink that gets no acknowledgement ${more}`,
      part: 'bridges.mqtt.b',
      seconds: 40,
      async stall(rig) {
        const hub = await testGateway();
        onTestFinished(() => hub.stop());
        const ends: Socket[] = [];
        const line = createServer((near) => {
          ends.push(near.on('error', () => {}));
          near.pipe(connect(hub.port, '127.0.0.1').on('error', () => {})).pipe(near);
        });
        await rig.start(`bridges.mqtt.b { server = "mqtt-tcp://127.0.0.1:${await portOf(line)}", ack_timeout = 40s
        cancel_timeout = 5m, forwards = [{ local_topic = "s/#", qos = 1 }], ${more} }`);
        await rig.connected();
        ends[0].pause();
        rig.publish(3);
        return () => ends[0].resume();
      },
    }),
  ),
  {
    name: 'a webhook that does not answer',
    part: 'webhook',
    seconds: 30,
    async stall(rig) {
      let answers = false;
      const port = await portOf(createHttpServer((_, response) => answers && response.end()));
      await rig.start(
        `webhook { url = "http://127.0.0.1:${port}", events = [{ event = on_message_publish, topic = "s/#" }] }`,
      );
      rig.publish(3);
      return () => {
        answers = true;
      };
    },
  },
  {
    name: 'a commit that hangs',
    part: 'store',
    seconds: 30,
    async stall(rig) {
      await rig.start('persistence { enable = true, path = "{dir}/site.db" }');
      await expect.poll(() => rig.site.gateway.metrics.value('tidegate_store_batches_underway'), PATIENT).toBe(0);
      const posting = vi.spyOn(Worker.prototype, 'postMessage').mockImplementation(() => {});
      onTestFinished(() => posting.mockRestore());
      rig.publish(1);
      return () => {
        const held = posting.mock.calls.map((call, i) => [posting.mock.contexts[i] as Worker, call] as const);
        posting.mockRestore();
        for (const [worker, call] of held) worker.postMessage(...call);
      };
    },
  },
];
