// Each kind of receiver: the keys that it needs, and its far end. All but the holders take the topics in/#, or
// those below another `root`.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { openDatabase } from '../../../src/core/store/sqlite/driver.ts';
import { dial, type NngSocket } from '../../../src/tools/library/nng/nng.ts';
import { TestClient } from '../../harness/client.ts';
import type { ReceiverKind } from './scene.ts';

/** The gateway, once it runs. */
export interface Place {
  readonly port: number;
  readonly folder: string;
}

export interface FarEnd {
  readonly conf: string;
  /** It is owed nothing while it is away, and loses what waits for it when its connection ends. */
  readonly isVolatile?: boolean;
  /** It loses the frames in its socket when it leaves. */
  readonly leavesLossy?: boolean;
  readonly isUnordered?: boolean;
  /** Connects unless it is connected, and reads on. */
  arrive(place: Place): Promise<void>;
  leave(): Promise<void>;
  /** Stays connected, but reads nothing. */
  pause?(): void;
  /** Fetches what has arrived, if it does not learn that by itself. */
  look?(place: Place): void;
  close?(): void;
}

const CRAWL_MS = 50;

type Got = (payload: string) => void;

export async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

/** @param crawls while it is paused, it still reads now and then */
function subscriber(
  got: Got,
  clientId: string,
  filter: string,
  version: 4 | 5,
  isKept: boolean,
  crawls = false,
): FarEnd {
  let client: TestClient | null = null;
  let crawling: NodeJS.Timeout | undefined;
  return {
    conf: '',
    isVolatile: !isKept,
    async arrive({ port }) {
      clearInterval(crawling);
      client?.stream.resume();
      if (client?.open && (await client.ping())) return;
      client = new TestClient(port, {
        version,
        onPacket: (packet) => packet.cmd === 'publish' && got(`${packet.payload}`),
      });
      // The window of mosquitto_sub.
      const properties = { receiveMaximum: 20, sessionExpiryInterval: isKept ? 3600 : 0 };
      const answer = await client.connect(clientId, null, isKept, { properties });
      if (answer.includes('new')) await client.subscribe(filter);
    },
    leave: async () => client?.destroy(),
    pause() {
      client?.stream.pause();
      if (crawls) crawling = setInterval(() => client?.stream.read(), CRAWL_MS);
    },
    close: () => clearInterval(crawling),
  };
}

async function uplink(got: Got): Promise<FarEnd> {
  const sockets = new Set<Socket>();
  let isThere = true;
  const server = createServer((socket) => {
    if (!isThere) return void socket.destroy();
    sockets.add(socket.on('close', () => sockets.delete(socket)));
    const remote: TestClient = new TestClient(socket, {
      onPacket(packet) {
        if (packet.cmd === 'connect')
          remote.send({ cmd: 'connack', sessionPresent: false, returnCode: 0, reasonCode: 0 });
        else if (packet.cmd === 'pingreq') remote.send({ cmd: 'pingresp' });
        else if (packet.cmd === 'publish') got(`${packet.payload}`);
      },
    });
  });
  const port = await portOf(server);
  return {
    conf: `bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:${port}", forwards = [{ local_topic = "in/#" }] }`,
    async arrive() {
      isThere = true;
      for (const socket of sockets) socket.resume();
    },
    async leave() {
      isThere = false;
      for (const socket of sockets) socket.destroy();
    },
    pause() {
      for (const socket of sockets) socket.pause();
    },
    close: () => server.close(),
  };
}

/** A remote that denies the topic of its holder, and takes another. */
async function denying(): Promise<FarEnd> {
  const server = createServer((socket) => {
    const remote: TestClient = new TestClient(socket, {
      manual: true,
      onPacket(packet) {
        if (packet.cmd === 'connect') remote.send({ cmd: 'connack', sessionPresent: false, reasonCode: 0 });
        else if (packet.cmd === 'pingreq') remote.send({ cmd: 'pingresp' });
        else if (packet.cmd === 'publish')
          remote.send({
            cmd: 'puback',
            messageId: packet.messageId,
            reasonCode: packet.topic.endsWith('denied') ? 0x87 : 0,
          });
      },
    });
  });
  return {
    conf: `bridges.mqtt.denying { server = "mqtt-tcp://127.0.0.1:${await portOf(server)}", proto_ver = 5
      forwards = [{ local_topic = "side/denied" }, { local_topic = "side/allowed" }] }`,
    arrive: async () => {},
    leave: async () => {},
    close: () => server.close(),
  };
}

function nngPeer<P extends 'rep0' | 'pull0'>(
  pattern: P,
  conf: string,
  read: (socket: NngSocket<P>) => Promise<void>,
  file: string = pattern,
): FarEnd {
  let socket: NngSocket<P> | null = null;
  return {
    conf,
    leavesLossy: pattern === 'pull0',
    isUnordered: pattern === 'rep0',
    async arrive({ folder }) {
      if (socket !== null) return;
      socket = await dial(pattern, `ipc://${folder}/${file}`);
      void read(socket);
    },
    async leave() {
      await socket?.close();
      socket = null;
    },
  };
}

async function webhook(got: Got): Promise<FarEnd> {
  let isThere = true;
  const server = createHttpServer(async (request, response) => {
    const body = await text(request).catch(() => null);
    if (isThere && body !== null) got(JSON.parse(body).payload);
    response.writeHead(isThere ? 200 : 503).end();
  });
  const port = await portOf(server);
  return {
    conf: `webhook { url = "http://127.0.0.1:${port}/", events = [{ event = on_message_publish, topic = "in/#" }] }`,
    arrive: async () => void (isThere = true),
    leave: async () => void (isThere = false),
    close: () => server.close().closeAllConnections(),
  };
}

function table(got: Got, root = 'in'): FarEnd {
  let last = 0;
  return {
    conf: `tables.t.path = "{dir}/rows.db", rules.store { from = ["${root}/#"], to_table = t }`,
    arrive: async () => {},
    leave: async () => {},
    look({ folder }) {
      if (!existsSync(`${folder}/rows.db`)) return;
      const db = openDatabase(`${folder}/rows.db`);
      try {
        for (const [rowid, payload] of db.prepare('SELECT rowid, payload FROM t WHERE rowid > ?', true).all([last])) {
          last = Number(rowid);
          got(String(payload));
        }
      } catch {
        // The table is locked, or is not there before its first row.
      } finally {
        db.close();
      }
    },
  };
}

const work = (root: string): string =>
  `bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/rep0", work = [{ local_topic = "${root}/#" }] }`;
const SPOOL = `bridges.nng.push.p { enable = true, push_url = "ipc://{dir}/pull0", spool = 1GB
  forwards = [{ local_topic = "in/#", frame = payload }] }`;

const push = (root: string): string => `bridges.nng.push.plain { enable = true, push_url = "ipc://{dir}/plain"
  forwards = [{ local_topic = "${root}/#", frame = payload }] }`;

function reading(got: Got): (socket: NngSocket<'pull0'>) => Promise<void> {
  return async (socket) => {
    for await (const frame of socket) got(`${frame}`);
  };
}

export const FAR_ENDS: Readonly<Record<ReceiverKind, (got: Got, root?: string) => FarEnd | Promise<FarEnd>>> = {
  subscriber: (got) => subscriber(got, 'subscriber', 'in/#', 5, false),
  session: (got, root = 'in') => subscriber(got, `session of ${root}`, `${root}/#`, 4, true),
  group: (got) => subscriber(got, 'member', '$share/g/in/#', 5, true),
  uplink,
  worker: (got, root = 'in') => nngPeer('rep0', work(root), (socket) => socket.serve((frame) => got(`${frame}`))),
  spool: (got) => nngPeer('pull0', SPOOL, reading(got)),
  push: (got, root = 'in') => nngPeer('pull0', push(root), reading(got), 'plain'),
  slow: (got) => subscriber(got, 'slow', 'side/slow', 5, true, true),
  abandoned: (got) => subscriber(got, 'abandoned', 'side/abandoned', 4, true),
  denied: denying,
  webhook,
  table,
};
