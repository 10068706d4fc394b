// Tries to get into a running gateway by each of its ways, for lock-logins.test.ts. Every function returns what has
// succeeded, as phrases that can be compared between two gateways.
import { once } from 'node:events';
import { get } from 'node:http';
import { connect, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { type IClientOptions, MqttClient } from 'mqtt';
import { frameHex, HELLO, RawSp } from '../../harness/raw-sp.ts';

export interface Visitor {
  readonly login?: IClientOptions;
  readonly tls?: ConnectionOptions;
  /** The address that it dials; 127.0.0.1 by default. */
  readonly host?: string;
  /** The user and group id of its process. Needs root. */
  readonly uid?: number;
  /** A PROXY header. */
  readonly header?: string | Buffer;
  /** The web page that it runs in. */
  readonly origin?: string;
  readonly token?: string;
}

const TOPICS = ['a', 'b'];

function connectAs(path: string, uid: number | undefined): Socket {
  if (uid === undefined) return connect(path);
  process.setegid?.(uid);
  process.seteuid?.(uid);
  try {
    return connect(path);
  } finally {
    process.seteuid?.(0);
    process.setegid?.(0);
  }
}

function open(url: string, { host = '127.0.0.1', uid, header, tls }: Visitor): Socket {
  const path = /^(?:unix|ipc):\/\/(.*)/.exec(url)?.[1];
  const socket = path ? connectAs(path, uid) : connect(Number(/:(\d+)(?:\/|$)/.exec(url)?.[1]), host);
  socket.setNoDelay();
  if (header !== undefined) socket.write(header);
  return /^(?:ssl|tls|https)/.test(url) ? connectTls({ socket, rejectUnauthorized: false, ...tls }) : socket;
}

export async function visitBroker(url: string, name: string, visitor: Visitor): Promise<string[]> {
  if (url.startsWith('ws')) return visitWebSocket(url, name, visitor, 'mqtt');
  const options = { protocolVersion: 5, clientId: name, reconnectPeriod: 0, ...visitor.login } as const;
  const client = new MqttClient(() => open(url, visitor), options).on('error', () => {});
  const isIn = await new Promise((done) => client.on('connect', () => done(true)).on('close', () => done(false)));
  const allowed = isIn ? [name] : [];
  const attempt = (what: string, act: Promise<unknown>) =>
    act.then(
      () => allowed.push(`${name} ${what}`),
      () => {},
    );
  for (const topic of isIn ? TOPICS : []) {
    await attempt(`on ${topic}`, client.publishAsync(topic, '', { qos: 1 }));
    await attempt(`reads ${topic}`, client.subscribeAsync(topic));
  }
  client.end(true);
  return allowed;
}

/** Reads and publishes through a rep bridge. */
export async function visitBridge(url: string, name: string, visitor: Visitor): Promise<string[]> {
  if (url.startsWith('ws')) return visitWebSocket(url, name, visitor, 'rep.sp.nanomsg.org');
  const [peer, isIpc] = [new RawSp(open(url, visitor)), url.startsWith('ipc')];
  peer.write(HELLO.req);
  const allowed = (await peer.take(8)) === HELLO.rep ? [name] : [];
  for (const request of TOPICS.flatMap((topic) => [{ topic }, { topic, payload: 'x' }])) {
    if (peer.ended) break;
    peer.write(frameHex(`\x80\0\0\x01${JSON.stringify(request)}`, isIpc));
    const length = Number.parseInt((await peer.take(isIpc ? 9 : 8)).slice(-8), 16);
    const reply = Buffer.from(await peer.take(length), 'hex');
    if (reply.length > 0 && !reply.includes('error')) allowed.push(`${name} asks ${JSON.stringify(request)}`);
  }
  peer.destroy();
  return allowed;
}

export async function visitWeb(url: string, name: string, visitor: Visitor): Promise<string[]> {
  const { token, login: { username, password } = {} } = visitor;
  const authorization = token ? `Bearer ${token}` : username && `Basic ${btoa(`${username}:${password}`)}`;
  const status = await statusOf(url, visitor, authorization ? { authorization } : {});
  return status === 200 ? [`${name} reads ${new URL(url).pathname}`] : [];
}

async function visitWebSocket(url: string, name: string, visitor: Visitor, protocol: string): Promise<string[]> {
  const status = await statusOf(url, visitor, {
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': btoa('k'.repeat(16)),
    'sec-websocket-protocol': protocol,
    ...(visitor.origin && { origin: visitor.origin }),
  });
  return status === 101 ? [name] : [];
}

async function statusOf(url: string, visitor: Visitor, headers: Record<string, string>): Promise<number | undefined> {
  const [socket, { pathname: path, port }] = [open(url, visitor), new URL(url)];
  const request = get({ host: '127.0.0.1', port, path, headers, createConnection: () => socket });
  const [response] = await Promise.race([once(request, 'response'), once(request, 'upgrade')]).catch(() => []);
  socket.destroy();
  return response?.statusCode;
}
