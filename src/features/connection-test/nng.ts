// "Test connection" for an NNG bridge: connect, TLS and peer greeting for each URL. For a listening bridge it tests the
// bind. Sends no greeting itself, so the other side does not treat it as a peer and send it work. Sources:
// sp-tcp-mapping-01, sp-ipc-mapping-01.

import { connect, type Socket } from 'node:net';
import { errorText } from '../../core/base/errors.ts';
import { parseSpUrl, type SpUrl } from '../../core/base/net/sp-url.ts';
import { SYSTEM_TLS } from '../../core/base/net/system-tls.ts';
import { maskUrl } from '../../core/base/net/url.ts';
import { listenErrorText, systemErrorText } from '../../core/base/system/system-error.ts';
import { PHRASES, phrase } from '../../core/base/text/phrases.ts';
import type { BridgeStatus, NngBridgeOptions } from '../../core/bridge/bridge.ts';
import { Attempt } from '../../core/outbound/attempt.ts';
import type { Destination } from '../../core/outbound/outbound.ts';
import { openSocket } from '../../core/outbound/socket.ts';
import { listenAddress } from '../../core/sp/endpoint.ts';
import { PROTOCOLS } from '../../core/sp/protocol.ts';
import { socketTypeOf } from '../../core/sp/socket-types.ts';
import { GREETING_BYTES } from '../../core/sp/wire.ts';
import { Port } from '../../core/transport/ports.ts';
import { closeAfterGreeting } from '../../core/transport/socket-file.ts';
import type { ProbeStep } from '../../tools/admin/admin.ts';
import { connectStep, resolveStep, tlsStep } from './probe.ts';
import type { Keys } from './texts.ts';

/** A peer sends its greeting as soon as it connects. */
const GREETING_MS = 3000;
/** Limit on URLs tested per bridge. */
const MAX_URLS = 8;

/** The SP protocol that each type of bridge speaks. */
function protocolOf(options: NngBridgeOptions): keyof typeof PROTOCOLS {
  return options.type === 'pair' ? options.protocol : `${options.type}0`;
}

function keysOf(options: NngBridgeOptions): Keys {
  return { place: `/${options.type}_url`, ca: '/tls/ca', cert: '/tls/cert', name: '/tls/servername' };
}

/** @param running status of the existing bridge of this name; null = none */
export async function probeNngBridge(options: NngBridgeOptions, running: BridgeStatus | null): Promise<ProbeStep[]> {
  const steps: ProbeStep[] = [];
  for (const url of options.urls.slice(0, MAX_URLS)) {
    const one: ProbeStep[] = [];
    try {
      if (options.mode === 'listen') await listenUrl(url, running, keysOf(options), one);
      else await dialUrl(parseSpUrl(url), options, one);
    } catch (error) {
      one.push({
        step: 'connect',
        outcome: 'failed',
        about: maskUrl(url),
        text: errorText(error),
        pointer: keysOf(options).place,
      });
    }
    steps.push(...one);
  }
  return steps;
}

async function dialUrl(url: SpUrl, options: NngBridgeOptions, steps: ProbeStep[]): Promise<void> {
  const keys = keysOf(options);
  if (url.scheme === 'inproc' || url.scheme === 'program') {
    steps.push({ step: 'connect', outcome: 'skipped', about: url.name, text: PHRASES.untestedInproc });
    return;
  }
  if (!('port' in url)) {
    const path = url.scheme === 'ipc' ? url.path : `\0${url.name}`;
    const socket = await unixStep(path, keys, steps);
    if (socket !== null) await greetingStep(socket, options, steps);
    return;
  }
  const place = { host: url.host, port: url.port, proxy: options.proxyUrl };
  if (!(await resolveStep(place, keys, steps))) return;
  const first = await connectStep(place, keys, steps);
  if (first === null) return;
  const isSecure = url.scheme === 'tls+tcp' || url.scheme === 'wss';
  if (isSecure) {
    const tls = options.tlsClient ?? SYSTEM_TLS;
    const alpn = url.scheme === 'wss' ? ['http/1.1'] : undefined;
    if (!(await tlsStep(first, tls, url.host, alpn, keys, steps))) return;
  }
  if (url.scheme === 'tcp') await greetingStep(first, options, steps);
  else if (url.scheme === 'tls+tcp') await securedGreeting(place, options, steps);
  else {
    first.destroy();
    steps.push({ step: 'sp', outcome: 'skipped', text: PHRASES.untestedWebSocket });
  }
}

function unixStep(path: string, keys: Keys, steps: ProbeStep[]): Promise<Socket | null> {
  const about = path.startsWith('\0') ? `@${path.slice(1)}` : path;
  if (path.startsWith('\0')) {
    steps.push({ step: 'connect', outcome: 'skipped', about, text: PHRASES.untestedAbstract });
    return Promise.resolve(null);
  }
  return new Promise((resolve) => {
    const socket = connect({ path });
    socket.once('error', (error) => {
      steps.push({ step: 'connect', outcome: 'failed', about, text: systemErrorText(error), pointer: keys.place });
      resolve(null);
    });
    socket.once('connect', () => {
      steps.push({ step: 'connect', outcome: 'ok', about, text: PHRASES.connected });
      resolve(socket);
    });
  });
}

/** Reads the greeting over a new TLS connection, because the TLS step closed the first. */
async function securedGreeting(to: Destination, options: NngBridgeOptions, steps: ProbeStep[]): Promise<void> {
  const { secure } = await import('../../core/outbound/tls.ts');
  const attempt = new Attempt(to.host, { timeoutMs: GREETING_MS });
  try {
    const socket = await openSocket(to, attempt);
    const secured = await attempt.within(socket, secure(socket, options.tlsClient ?? SYSTEM_TLS, to));
    await greetingStep(secured, options, steps);
  } catch (error) {
    steps.push({ step: 'tls', outcome: 'failed', text: errorText(error), pointer: '/tls/cert' });
  }
}

async function greetingStep(socket: Socket, options: NngBridgeOptions, steps: ProbeStep[]): Promise<void> {
  const own = protocolOf(options);
  const wanted = PROTOCOLS[own].peer;
  const bytes = await greeting(socket);
  if (bytes.length === 0 && socket.remotePort === undefined) closeAfterGreeting(socket);
  else socket.destroy();
  const pointer = keysOf(options).place;
  if (bytes.length < GREETING_BYTES) {
    steps.push({ step: 'sp', outcome: 'failed', text: PHRASES.noGreeting, pointer });
  } else if (bytes[0] !== 0 || bytes[1] !== 0x53 || bytes[2] !== 0x50) {
    steps.push({ step: 'sp', outcome: 'failed', text: PHRASES.notSp, pointer });
  } else {
    const number = bytes.readUInt16BE(4);
    const about = socketTypeOf(number);
    const fits = number === wanted;
    const text = fits ? PHRASES.compatible : phrase('incompatible', { own, wanted: socketTypeOf(wanted) });
    steps.push({ step: 'sp', outcome: fits ? 'ok' : 'failed', about, text, ...(fits ? {} : { pointer }) });
  }
}

function greeting(socket: Socket): Promise<Buffer> {
  return new Promise((resolve) => {
    let bytes: Buffer = Buffer.alloc(0);
    const finish = (): void => {
      clearTimeout(timer);
      resolve(bytes);
    };
    const timer = setTimeout(finish, GREETING_MS);
    socket.on('data', (chunk: Buffer) => {
      bytes = Buffer.concat([bytes, chunk.subarray(0, GREETING_BYTES)]);
      if (bytes.length >= GREETING_BYTES) finish();
    });
    socket.once('error', finish);
    socket.once('close', finish);
  });
}

async function listenUrl(url: string, running: BridgeStatus | null, keys: Keys, steps: ProbeStep[]): Promise<void> {
  const here = running?.endpoints.find((endpoint) => endpoint.url === maskUrl(url));
  if (here?.state === 'listening') {
    const text = phrase('listening', { n: running?.peers.length ?? 0 });
    steps.push({ step: 'listen', outcome: 'ok', about: maskUrl(url), text });
    return;
  }
  const parsed = parseSpUrl(url);
  if (!('port' in parsed)) {
    steps.push({ step: 'listen', outcome: 'skipped', about: maskUrl(url), text: PHRASES.untested });
    return;
  }
  const trial = new Port(listenAddress(parsed));
  try {
    await trial.open();
    trial.close();
    steps.push({ step: 'listen', outcome: 'ok', about: maskUrl(url), text: PHRASES.addressFree });
  } catch (error) {
    const text = listenErrorText((error as Error).cause ?? error);
    steps.push({ step: 'listen', outcome: 'failed', about: maskUrl(url), text, pointer: keys.place });
  }
}
