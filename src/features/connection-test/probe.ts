// "Test connection" for a bridge: name lookup, connect, TLS and the remote's responses. Each step has a readable result
// and points to the relevant key of the bridge document. Gives up on the broker after PROBE_MS. Connects only where the
// bridge would and sends what it would, but publishes only on request.

import { isIP, type Socket } from 'node:net';
import { errorText, GatewayError } from '../../core/base/errors.ts';
import { hostOf, portOf, urlHost } from '../../core/base/net/url.ts';
import { systemErrorText } from '../../core/base/system/system-error.ts';
import { PHRASES, phrase } from '../../core/base/text/phrases.ts';
import type { RemoteWindow } from '../../core/bridge/bridge.ts';
import { Attempt } from '../../core/outbound/attempt.ts';
import { lookupHost } from '../../core/outbound/lookup.ts';
import type { Destination } from '../../core/outbound/outbound.ts';
import { openSocket } from '../../core/outbound/socket.ts';
import { dial } from '../../core/transport/dial.ts';
import { lookAtTls, type TlsLook } from '../../core/transport/tls/examine.ts';
import type { DialTarget, TlsClientOptions } from '../../core/transport/transport.ts';
import type { ProbeStep } from '../../tools/admin/admin.ts';
import { remoteTarget } from '../uplinks/line/connect.ts';
import { askBroker, type BrokerQuestion, type MqttAnswers } from '../uplinks/line/probe.ts';
import type { MqttBridgeOptions } from '../uplinks/options.ts';
import { type ExistingUplink, provingLink, serversOf, type UplinkLink } from './existing.ts';
import { connackText, filterText, type Keys, lacksRoom, publishText, tlsTrouble } from './texts.ts';

/** Overall timeout. */
export const PROBE_MS = 15_000;
/** Timeout per connection attempt. */
const CONNECT_MS = 6000;

/** Pointers to the server and TLS keys of an MQTT bridge document. */
const MQTT_KEYS: Keys = { place: '/server', ca: '/ssl/cacertfile', cert: '/ssl/certfile', name: '/ssl/servername' };

const UNTESTED_LOGIN: ProbeStep = {
  step: 'mqtt',
  outcome: 'skipped',
  text: PHRASES.untestedLogin,
  spared: 'unknown-bridge',
};
const UNTESTED_PUBLISH: ProbeStep = { step: 'publish', outcome: 'skipped', text: PHRASES.untestedPublish };

/** Resolves a host, unless a proxy does. Returns false on failure. */
export async function resolveStep({ host, proxy }: Destination, keys: Keys, steps: ProbeStep[]): Promise<boolean> {
  if (isIP(host) !== 0 || proxy) return true;
  const startedMs = performance.now();
  try {
    const text = (await lookupHost(host, { signal: AbortSignal.timeout(CONNECT_MS) })).join(', ');
    steps.push({ step: 'resolve', outcome: 'ok', about: host, text, ms: since(startedMs) });
    return true;
  } catch (error) {
    const text = systemErrorText(error);
    steps.push({ step: 'resolve', outcome: 'failed', about: host, text, pointer: keys.place });
    return false;
  }
}

function since(startedMs: number): number {
  return Math.round((performance.now() - startedMs) * 10) / 10;
}

/** Returns a connected socket, which the caller must destroy, or null on failure. */
export async function connectStep(place: Destination, keys: Keys, steps: ProbeStep[]): Promise<Socket | null> {
  const startedMs = performance.now();
  const about = `${urlHost(place.host)}:${place.port}`;
  try {
    const socket = await openSocket(place, new Attempt(about, { timeoutMs: CONNECT_MS }));
    const text = `${socket.remoteAddress ?? ''}:${socket.remotePort ?? ''}`;
    steps.push({ step: 'connect', outcome: 'ok', about, text, ms: since(startedMs) });
    return socket;
  } catch (error) {
    const cause = !place.proxy && error instanceof GatewayError ? (error.cause ?? error) : error;
    const pointer = place.proxy ? '/proxy_url' : keys.place;
    steps.push({ step: 'connect', outcome: 'failed', about, text: systemErrorText(cause), pointer });
    return null;
  }
}

/** Checks the handshake and certificate. Returns false if the bridge would not trust the server. */
export async function tlsStep(
  socket: Socket,
  tls: TlsClientOptions,
  host: string,
  alpn: readonly string[] | undefined,
  keys: Keys,
  steps: ProbeStep[],
): Promise<boolean> {
  // With a pre-shared key there is no certificate to inspect; dialling verifies the key.
  if (tls.psk) {
    socket.destroy();
    return true;
  }
  const startedMs = performance.now();
  const timer = setTimeout(() => socket.destroy(), CONNECT_MS);
  try {
    const look = await lookAtTls(socket, tls, host, alpn);
    steps.push({ ...tlsFinding(look, tls, host, keys), ms: since(startedMs) });
    return steps.every(({ outcome }) => outcome !== 'failed');
  } catch (error) {
    const own = error instanceof GatewayError && error.code === 'TRANSPORT-TLS' && error.cause === undefined;
    const pointer = own ? keys.ca : keys.place;
    steps.push({ step: 'tls', outcome: 'failed', text: errorText(error), pointer });
    return false;
  } finally {
    clearTimeout(timer);
    socket.destroy();
  }
}

function tlsFinding(look: TlsLook, tls: TlsClientOptions, host: string, keys: Keys): ProbeStep {
  const { certificate, version, cipher, distrust } = look;
  const facts = certificate === null ? {} : { certificate };
  const base = { step: 'tls' as const, about: `${version} ${cipher}`, ...facts };
  if (distrust === null && tls.verify) return { ...base, outcome: 'ok', text: PHRASES.trusted };
  if (!tls.verify) return { ...base, outcome: 'warning', text: PHRASES.unverified, pointer: keys.ca };
  const { text, pointer } = tlsTrouble(distrust ?? '', certificate, tls.serverName ?? host, keys);
  return { ...base, outcome: 'failed', text, pointer };
}

/** The steps that follow once the server is reached. */
type LoginSteps = (target: DialTarget, steps: ProbeStep[]) => Promise<void> | void;

/**
 * Runs all steps for an MQTT bridge, until one of its servers accepts it. If a bridge is connected with these settings
 * and nothing is to be published, the test does not log in, and reports what that bridge knows.
 * @param existing the MQTT bridges of the running gateway; null = one may be running, but cannot be asked
 */
export async function probeMqttBridge(
  options: MqttBridgeOptions,
  publishTo: string | null,
  existing: readonly ExistingUplink[] | null = [],
): Promise<ProbeStep[]> {
  const signal = AbortSignal.timeout(PROBE_MS);
  const link = publishTo === null ? provingLink(options, existing ?? []) : null;
  const logInAt =
    (server: string, index: number): LoginSteps =>
    (target, steps) => {
      if (link !== null) return tellLink(link, index, options, steps);
      if (existing === null) return void steps.push(UNTESTED_LOGIN);
      const open = () => dial(target, { timeoutMs: CONNECT_MS, signal });
      return askStep({ dial: open, server, options, publishTo, signal }, steps);
    };
  const tried: ProbeStep[] = [];
  const lastStartMs = performance.now() + PROBE_MS - CONNECT_MS;
  for (const [index, server] of serversOf(options).entries()) {
    const pointer = index === 0 ? MQTT_KEYS.place : `/hybrid_servers/${index - 1}`;
    if (performance.now() > lastStartMs) {
      tried.push({ step: 'connect', outcome: 'skipped', text: PHRASES.untestedLate, pointer });
      continue;
    }
    const found = await probeServer(server, options, logInAt(server, index));
    const steps = found.map((one) => (one.pointer === MQTT_KEYS.place ? { ...one, pointer } : one));
    if (steps.some(({ step, outcome }) => step === 'mqtt' && outcome !== 'failed'))
      return [...tried.map(asWarning), ...steps];
    tried.push(...steps);
  }
  return tried;
}

/** A server that fails does not fail the bridge if a later one accepts it. */
function asWarning(step: ProbeStep): ProbeStep {
  return step.outcome === 'failed' ? { ...step, outcome: 'warning' } : step;
}

async function probeServer(server: string, options: MqttBridgeOptions, logIn: LoginSteps): Promise<ProbeStep[]> {
  const steps: ProbeStep[] = [];
  const target = remoteTarget(server, options);
  if (target === null) {
    steps.push({ step: 'resolve', outcome: 'failed', text: PHRASES.badServer, pointer: '/server' });
    return steps;
  }
  const place = placeOf(target);
  if (place === null) return steps;
  if (!(await resolveStep(place, MQTT_KEYS, steps))) return steps;
  const socket = await connectStep(place, MQTT_KEYS, steps);
  if (socket === null) return steps;
  if ('tls' in target && target.tls !== undefined) {
    const alpn = target.kind === 'tls' ? target.alpn : ['http/1.1'];
    if (!(await tlsStep(socket, target.tls, place.host, alpn, MQTT_KEYS, steps))) return steps;
  } else socket.destroy();
  await logIn(target, steps);
  return steps;
}

/** Where a target's TCP connection goes; null if it has none. */
export function placeOf(target: DialTarget): Destination | null {
  if (target.kind === 'tcp' || target.kind === 'tls') return target;
  if (target.kind !== 'ws' && target.kind !== 'wss') return null;
  const url = new URL(target.url);
  return { host: hostOf(url), port: portOf(url), interface: target.interface, proxy: target.proxy };
}

/** The other servers get no login either, since they may share their sessions with the bridge's server. */
function tellLink(link: UplinkLink, index: number, options: MqttBridgeOptions, steps: ProbeStep[]): void {
  const { clientId, refusals, serverIndex } = link;
  if (index < serverIndex)
    steps.push({ step: 'mqtt', outcome: 'failed', text: PHRASES.bridgeOnFallback, pointer: MQTT_KEYS.place });
  if (index !== serverIndex) return;
  steps.push({
    step: 'mqtt',
    outcome: 'ok',
    about: clientId,
    text: PHRASES.bridgeConnected,
    spared: 'connected-bridge',
  });
  tellRate(link.window, options, steps);
  for (const [i, { remoteTopic: about }] of options.subscription.entries()) {
    const text = refusals.get(about) ?? null;
    if (text === null) steps.push({ step: 'subscribe', outcome: 'ok', about, text: PHRASES.bridgeSubscribed });
    else steps.push({ step: 'subscribe', outcome: 'failed', about, text, pointer: filterPointer(i) });
  }
  if (options.forwards.length > 0) steps.push(UNTESTED_PUBLISH);
}

/** The limit matters only to a bridge that sends, and batches grow until they fit into it. */
function tellRate(window: RemoteWindow | null, { forwards, batch }: MqttBridgeOptions, steps: ProbeStep[]): void {
  if (window === null || forwards.length === 0 || batch) return;
  const { messagesPerSecond: n, receiveMaximum: count, roundTripMs: ms } = window;
  steps.push({ step: 'rate', outcome: 'ok', text: phrase('windowRate', { n, count, ms }) });
}

function filterPointer(index: number): string {
  return `/subscription/${index}/remote_topic`;
}

async function askStep(question: BrokerQuestion, steps: ProbeStep[]): Promise<void> {
  const startedMs = performance.now();
  try {
    tellAnswers(await askBroker(question), question.options, question.publishTo, since(startedMs), steps);
  } catch (error) {
    const distrusted = error instanceof GatewayError && error.code === 'TRANSPORT-TLS';
    const pointer = distrusted ? MQTT_KEYS.cert : MQTT_KEYS.place;
    steps.push({ step: distrusted ? 'tls' : 'mqtt', outcome: 'failed', text: errorText(error), pointer });
  }
}

function tellAnswers(
  answers: MqttAnswers,
  options: MqttBridgeOptions,
  publishTo: string | null,
  ms: number,
  steps: ProbeStep[],
): void {
  const protoVer = answers.version;
  const { text, pointer } = connackText(answers.connack, protoVer);
  const about = answers.clientId;
  if (answers.asksMore && lacksRoom(answers.connack, protoVer)) {
    steps.push({ step: 'mqtt', outcome: 'warning', about, text: PHRASES.noStoredSession, code: answers.connack });
    return;
  }
  if (answers.connack !== 0) {
    steps.push({ step: 'mqtt', outcome: 'failed', about, text, pointer, code: answers.connack });
    return;
  }
  steps.push({ step: 'mqtt', outcome: 'ok', about, text, ms });
  if (answers.withoutBit) {
    steps.push({ step: 'mqtt', outcome: 'warning', text: PHRASES.noBridgeBit, pointer: '/no_local_v4' });
  }
  tellRate(answers.window, options, steps);
  for (const { index, filter, code } of answers.filters) {
    const pointer = filterPointer(index);
    if (code === 'shared') {
      steps.push({ step: 'subscribe', outcome: 'skipped', about: filter, text: PHRASES.untestedShared });
    } else if (code === 'stored') {
      const text = PHRASES.untestedStored;
      steps.push({ step: 'subscribe', outcome: 'skipped', about: filter, text, spared: 'stored-session' });
    } else if (code === 'closes') {
      steps.push({ step: 'subscribe', outcome: 'failed', about: filter, text: PHRASES.closesOnFilter, pointer });
    } else {
      const outcome = code < 0x80 ? 'ok' : 'failed';
      const more = outcome === 'ok' ? {} : { pointer, code };
      steps.push({ step: 'subscribe', outcome, about: filter, text: filterText(code, protoVer), ...more });
    }
  }
  if (publishTo !== null && answers.publish !== null) {
    const { outcome, text } = publishText(answers.publish, protoVer);
    steps.push({ step: 'publish', outcome, about: publishTo, text });
  } else if (options.forwards.length > 0) steps.push(UNTESTED_PUBLISH);
}
