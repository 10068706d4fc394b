// `tidegate doctor`, peers: whether each bridge reaches its peer. Runs the same test as the console's "test
// connection". Sends no message.

import { PHRASES } from '../../core/base/text/phrases.ts';
import type { BridgeOptions } from '../../core/bridge/bridge.ts';
import { bridgeOptions } from '../../gateway/options.ts';
import type { ProbeStep } from '../../tools/admin/admin.ts';
import { type Examination, type Finding, Findings } from '../../tools/cli/doctor/finding.ts';
import { hasUnknownGateway } from '../../tools/cli/doctor/ports.ts';
import { runningUplinks } from '../uplinks/doctor.ts';
import type { MqttBridgeOptions } from '../uplinks/options.ts';
import { type ExistingUplink, endangered, provingLink } from './existing.ts';
import { probeNngBridge } from './nng.ts';
import { probeMqttBridge } from './probe.ts';

/** Concurrent tests. */
const AT_ONCE = 8;

interface PeersContext extends Pick<Examination, 'announce'> {
  /** Whether a gateway runs on this machine. */
  readonly running: boolean;
  /** Its MQTT bridges; null = it cannot be asked. */
  readonly uplinks: readonly ExistingUplink[] | null;
}

export async function checkPeers({ loaded, gateways, others, announce }: Examination): Promise<Finding[]> {
  const { config } = loaded;
  const pids = gateways.map(({ pid }) => pid);
  const uplinks = hasUnknownGateway(config, pids) ? null : await runningUplinks(loaded, gateways, others);
  const context: PeersContext = { running: pids.length > 0, uplinks, announce };
  const wanted = bridgeOptions(config).filter((one) => one.enable);
  const all: Finding[][] = [];
  for (let i = 0; i < wanted.length; i += AT_ONCE) {
    const some = wanted.slice(i, i + AT_ONCE).map(async (options) => {
      const key =
        options.type === 'mqtt' ? `bridges.mqtt.${options.name}` : `bridges.nng.${options.type}.${options.name}`;
      const isOurs = options.type !== 'mqtt' && options.mode === 'listen';
      // Listening bridges are covered by the ports check.
      if (isOurs || (context.running && options.type === 'pair')) return [];
      const steps = options.type === 'mqtt' ? probeUplink(key, options, context) : probeNngBridge(options, null);
      return findingsOf(key, options, await steps);
    });
    all.push(...(await Promise.all(some)));
  }
  return all.flat();
}

function probeUplink(key: string, options: MqttBridgeOptions, context: PeersContext): Promise<ProbeStep[]> {
  const { uplinks, announce } = context;
  if (uplinks !== null && provingLink(options, uplinks) === null && endangered(options, uplinks).length > 0)
    announce(`${key} has new settings or a new certificate, so the test logs in; the remote may disconnect the bridge`);
  return probeMqttBridge(options, null, uplinks);
}

const ADVICE: Readonly<Record<ProbeStep['step'], string>> = {
  resolve: 'correct the name, or the name server of this machine (`getent hosts NAME`)',
  connect: 'start the other side, correct host and port, or open the firewall',
  tls: 'set ca or cacertfile to the CA certificate, and servername to the name of the server',
  mqtt: 'correct user name, password, client id or version',
  rate: 'raise the Receive Maximum of the remote broker',
  subscribe: 'let the user of the bridge subscribe at the remote broker',
  publish: 'let the user of the bridge publish at the remote broker',
  sp: 'the other side must use the protocol that matches this bridge type',
  listen: 'choose another address',
};

const FULL_ADVICE = "see the broker's log; it may still accept the bridge, which asks for no stored session";

/** How to test what has been left out. A bridge subscribes at each start, and doctor can then report the answers. */
const UNTESTED_ADVICE: Readonly<Partial<Record<NonNullable<ProbeStep['spared']>, string>>> = {
  'unknown-bridge': "run doctor as the gateway's user, with its TIDEGATE_RUN",
  'stored-session': 'start or restart the gateway with this file, and run doctor again once the bridge is connected',
};

/** The rate has a line of its own, whatever the other steps have found. */
function findingsOf(key: string, options: BridgeOptions, steps: readonly ProbeStep[]): Finding[] {
  const rates = new Findings('peers');
  for (const { step, text } of steps) if (step === 'rate') rates.ok(`${key}: ${text}`);
  const others = steps.filter(({ step }) => step !== 'rate');
  return [...reachOf(key, options, others), ...rates.list];
}

function reachOf(key: string, options: BridgeOptions, steps: readonly ProbeStep[]): Finding[] {
  const found = new Findings('peers');
  for (const { step, outcome, about, text, spared } of steps) {
    const words = `${key}: ${step}${about === undefined ? '' : ` ${about}`}: ${text}`;
    const untested = spared && UNTESTED_ADVICE[spared];
    if (outcome === 'failed') found.fail(words, ADVICE[step]);
    else if (outcome === 'warning') found.warn(words, text === PHRASES.noStoredSession ? FULL_ADVICE : ADVICE[step]);
    else if (untested !== undefined) found.warn(words, untested);
    else if (outcome === 'skipped' && step !== 'publish') found.skip(words);
  }
  const last = steps.findLast(({ outcome }) => outcome === 'ok');
  if (last === undefined || found.list.some(({ state }) => state !== 'skip')) return found.list;
  const has = (wanted: ProbeStep['step']): boolean => steps.some(({ step }) => step === wanted);
  const isConnected = steps.some(({ spared }) => spared === 'connected-bridge');
  const parts = [isConnected ? 'is connected' : `reached (${last.about ?? last.text})`];
  // A second login would not do: a remote that replaces ids gives it the stored session, in which no filter is tried.
  if (isConnected && has('subscribe')) parts.push('to test its filters again, restart the gateway and run doctor');
  if (has('publish'))
    parts.push(`to test publishing, run \`tidegate ctl bridge connect ${options.name} --publish TOPIC\``);
  if (!isConnected && options.type === 'mqtt' && options.will !== null) parts.push('its will is not tested');
  found.ok(`${key}: ${parts.join('; ')}`);
  return found.list;
}
