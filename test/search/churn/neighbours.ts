// Everything around a gateway except its MQTT clients: a remote broker and NNG peers that come and go, a webhook's
// server, and an operator with the console open. Used by churn.ts; also has the matching configuration.
import { once } from 'node:events';
import http from 'node:http';
import { connect, createServer, type Socket } from 'node:net';
import { PacketCutter } from '../../../src/core/mqtt/codec/cutter.ts';
import { PUBLISH } from '../../../src/core/mqtt/packet-type.ts';
import { freePort } from '../../harness/port.ts';
import { frameHex, HELLO } from '../../harness/raw-sp.ts';

const PORTS = ['remote', 'console', 'hook', 'pub', 'sub'] as const;
/** Calls that the pages of the console make, one for each turn. */
const PAGES = [
  'clients',
  'topics?limit=50',
  'subscriptions',
  'retained',
  'nng/bridges',
  'mqtt/bridges',
  'rules',
  'history',
  'happenings',
  'recording/messages?topic=t/3/%23&limit=20',
  'log',
];
const STREAMS = ['events?kinds=connected,disconnected,dropped,bridges,stats,log', 'mqtt/messages?topic=t/4/%23'];
/** Turns between two reloads of the page, and between two reloads of the configuration. */
const PAGE_TURNS = 15;
const RELOAD_TURNS = 40;
const AUTHORIZATION = { authorization: `Basic ${Buffer.from('admin:soak-Pw-1').toString('base64')}` };

export class Neighbours {
  private readonly ports = { remote: 0, console: 0, hook: 0, pub: 0, sub: 0 };
  private readonly seen = { 'messages at the remote': 0, 'webhook calls': 0, 'console events': 0 };
  private readonly sockets: Socket[] = [];
  private readonly streams: http.ClientRequest[] = [];
  private readonly remote = createServer((socket) => this.serve(socket));
  private readonly hook = http.createServer((request, response) => {
    this.seen['webhook calls']++;
    request.resume().on('end', () => response.end());
  });
  private turns = 0;
  private readonly tries: number;

  /** @param tries for each call: on an accelerated clock, the server's time limits are milliseconds */
  constructor(tries: number) {
    this.tries = tries;
  }

  /** Returns the configuration of the gateway. */
  async start(): Promise<string> {
    const { ports } = this;
    for (const name of PORTS) ports[name] = await freePort();
    await once(this.remote.listen(ports.remote, '127.0.0.1'), 'listening');
    await once(this.hook.listen(ports.hook, '127.0.0.1'), 'listening');
    return `
      listeners.tcp { bind = "127.0.0.1:0" }
      http_server { ip_addr = "127.0.0.1", port = ${ports.console}, username = "admin", password = "soak-Pw-1" }
      persistence { path = "{dir}/data/t.db" }
      record { topics = ["t/3/#", "ruled/#", "will"], keep = 2min }
      mqtt { max_mqueue_len = 20, max_inflight_window = 20 }
      rules.shaped { from = ["t/5/+", "t/6/+"], where = "payload.v > 10", set { v = "payload.v * 2" }, to = "ruled/a" }
      rules.paced { from = "t/7/+", changed = "payload.v", throttle = 2s, to = "ruled/{1}" }
      webhook {
        enable = true, url = "http://127.0.0.1:${ports.hook}/"
        events = [ { event = on_message_publish, topic = "t/8/#" } ]
      }
      bridges.mqtt.flapping {
        server = "mqtt-tcp://127.0.0.1:${ports.remote}", proto_ver = 4, clientid = "churn"
        keepalive = 10s, backoff_max = 1s, max_send_queue_len = 200
        forwards = [ { local_topic = "t/1/#", qos = 1 } ]
      }
      bridges.nng.pub.out {
        enable = true, pub_url = "tcp://127.0.0.1:${ports.pub}", forwards = [ { local_topic = "t/2/#" } ]
      }
      bridges.nng.sub.in {
        enable = true, sub_url = "tcp://127.0.0.1:${ports.sub}"
        subscription = [ { remote_topic = "result", nng_delimiter = ":", local_topic = "t/9/9", qos = 1 } ]
      }`;
  }

  /** Cuts all bridge links, starts new NNG peers and requests the next console page. */
  async turn(): Promise<void> {
    const turn = this.turns++;
    for (const socket of this.sockets.splice(0)) socket.destroy();
    this.hold(connect(this.ports.pub, '127.0.0.1')).write(HELLO.sub, 'hex');
    // The last frame is cut short.
    const frames = frameHex('result:1').repeat(6).slice(0, -4);
    this.hold(connect(this.ports.sub, '127.0.0.1')).write(HELLO.pub + frames, 'hex');
    if (turn % PAGE_TURNS === 0) this.openStreams();
    if (turn % RELOAD_TURNS === 1) await this.call('api/v4/reload', 'POST');
    await this.call(`api/v4/${PAGES[turn % PAGES.length]}`);
  }

  /** How much each part has done. A part that did nothing cannot have shown a leak. */
  async work(): Promise<Record<string, number>> {
    const lines = (await this.call('metrics')).split('\n');
    const sum = (start: string): number =>
      lines.filter((line) => line.startsWith(start)).reduce((all, line) => all + Number(line.split(' ').at(-1)), 0);
    return {
      ...this.seen,
      'bridge connections': sum('tidegate_bridge_connects_total'),
      'messages to NNG': sum('tidegate_bridge_forwarded_total{bridge="out"'),
      'messages from NNG': sum('tidegate_bridge_forwarded_total{bridge="in"'),
      'results of rules': sum('tidegate_rule_passed_total'),
      'recorded messages': sum('tidegate_recorded_messages_total'),
    };
  }

  stop(): void {
    for (const open of [...this.sockets.splice(0), ...this.streams.splice(0)]) open.destroy();
    this.remote.close();
    this.hook.close().closeAllConnections();
  }

  private hold(socket: Socket): Socket {
    this.sockets.push(socket);
    // Resets are part of the load.
    return socket.on('error', () => {}).resume();
  }

  private openStreams(): void {
    for (const stream of this.streams.splice(0)) stream.destroy();
    for (const at of STREAMS) {
      const url = `http://127.0.0.1:${this.ports.console}/api/v4/${at}`;
      const stream = http.get(url, { headers: AUTHORIZATION, agent: false }, (response) => {
        if (response.statusCode === 200) response.on('data', () => this.seen['console events']++);
      });
      // Destroying a request that has no answer yet is reported as an error.
      this.streams.push(stream.on('error', () => {}));
    }
  }

  private call(at: string, method = 'GET', tries = this.tries): Promise<string> {
    const answer = this.callOnce(at, method);
    return tries > 1 ? answer.catch(() => this.call(at, method, tries - 1)) : answer;
  }

  private async callOnce(at: string, method: string): Promise<string> {
    const headers = { ...AUTHORIZATION, connection: 'close' };
    const response = await fetch(`http://127.0.0.1:${this.ports.console}/${at}`, { method, headers });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${at}: ${response.status} ${text}`);
    return text;
  }

  /** Accepts the bridge and answers PUBLISH of QoS 1. */
  private serve(socket: Socket): void {
    const cutter = new PacketCutter(1 << 20);
    this.hold(socket).write(Buffer.from([0x20, 2, 0, 0]));
    socket.on('data', (chunk) =>
      cutter.feed(chunk, (bytes) => {
        const { type, flags, bodyStart } = cutter.frame;
        if (type !== PUBLISH || (flags & 6) === 0) return true;
        this.seen['messages at the remote']++;
        const at = bodyStart + 2 + bytes.readUInt16BE(bodyStart);
        socket.write(Buffer.from([0x40, 2, bytes[at], bytes[at + 1]]));
        return true;
      }),
    );
  }
}
