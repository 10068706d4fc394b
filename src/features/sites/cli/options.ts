// How `tidegate sites` and `ctl --site` reach the central broker and sign: their options, and the variables that stand
// in for them. Those differ from the variables of the REST API, so that its password never goes to a broker.
import { createPrivateKey, type KeyObject } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { GatewayError } from '../../../core/base/errors.ts';
import { portOf } from '../../../core/base/net/url.ts';
import { decodeSecret, decodeText } from '../../../core/base/text/user-text.ts';
import { SITE_PREFIX, sitePrefixProblem } from '../../../core/mqtt/site-topics.ts';
import type { Env } from '../../../tools/cli/ctl/local.ts';
import { type ClientSettings, clientSettings } from '../../../tools/cli/mqtt/options.ts';
import { cannotRead, usage } from '../../../tools/cli/usage.ts';

export interface DeskOptions {
  readonly broker?: string;
  readonly cafile?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly user?: string;
  readonly password?: string;
  readonly passwordFile?: string;
  readonly signingKey?: string;
  readonly topicPrefix?: string;
  readonly clientId?: string;
  readonly tlsAlpn?: string;
}

/** Adds the options except --user, --password-file and --cafile, which `ctl` has already. */
export function deskOptions(command: Command): Command {
  return command
    .option('--broker <url>', 'broker of the sites: mqtt(s)://[user@]host[:port] or ws(s)://.../path (TIDEGATE_BROKER)')
    .option('--client-id <id>', 'client id at the broker; default: a random one (TIDEGATE_BROKER_CLIENT_ID)')
    .option('--tls-alpn <protocol>', 'ALPN protocol, such as x-amzn-mqtt-ca (TIDEGATE_BROKER_ALPN)')
    .option('--cert <file>', 'client certificate for the broker (TIDEGATE_BROKER_CERT)')
    .option('--key <file>', 'key of the client certificate (TIDEGATE_BROKER_KEY)')
    .option('--signing-key <file>', 'your private key, which signs requests to sites (TIDEGATE_SIGNING_KEY)')
    .option('--topic-prefix <topic>', `site.topic_prefix, if it is not ${SITE_PREFIX} (TIDEGATE_TOPIC_PREFIX)`);
}

/** Throws CLI-USAGE, or CLI-FAILED for a file that cannot be read. */
export function brokerSettings(options: DeskOptions, env: Env): ClientSettings {
  const given = options.broker ?? env.TIDEGATE_BROKER;
  if (given === undefined) throw usage('name the broker of the sites with --broker or TIDEGATE_BROKER');
  // The address may have been copied from a bridge.
  const address = given.replace(/^tls\+mqtt-tcp:/, 'mqtts:').replace(/^mqtt-tcp:/, 'mqtt:');
  if (!/^(?:mqtts?:\/\/[^/]+\/?|wss?:\/\/.+)$/.test(address) || !URL.canParse(address))
    throw usage('--broker expects mqtt://host:port, mqtts://host:port, ws://host:port/path or wss://host:port/path');
  const web = address.startsWith('ws') ? new URL(address) : null;
  const url = address.replace(/^ws(s?:\/\/[^/?]*).*/, 'mqtt$1');
  const file = options.passwordFile ?? env.TIDEGATE_BROKER_PASSWORD_FILE;
  const login = {
    username: options.user ?? env.TIDEGATE_BROKER_USER,
    password: options.password ?? (file === undefined ? env.TIDEGATE_BROKER_PASSWORD : decodeSecret(bytesIn(file))),
    cafile: options.cafile ?? env.TIDEGATE_BROKER_CAFILE,
    cert: options.cert ?? env.TIDEGATE_BROKER_CERT,
    key: options.key ?? env.TIDEGATE_BROKER_KEY,
    id: options.clientId ?? env.TIDEGATE_BROKER_CLIENT_ID,
    tlsAlpn: options.tlsAlpn ?? env.TIDEGATE_BROKER_ALPN,
    port: web === null ? undefined : portOf(web),
  };
  const settings = clientSettings({ ...login, url, keepalive: 30, protocol: 4, qos: 0, property: [] }, 'desk');
  if (login.tlsAlpn !== undefined && settings.tls === null) throw usage('--tls-alpn needs mqtts:// or wss://');
  return web === null ? settings : { ...settings, webSocket: web.pathname + web.search };
}

export function topicPrefixOf(options: DeskOptions, env: Env): string {
  const prefix = options.topicPrefix ?? env.TIDEGATE_TOPIC_PREFIX ?? SITE_PREFIX;
  const problem = sitePrefixProblem(prefix);
  if (problem !== null) throw usage(`--topic-prefix: ${problem}`);
  return prefix;
}

export function privateKeyOf(options: DeskOptions, env: Env): KeyObject {
  const file = options.signingKey ?? env.TIDEGATE_SIGNING_KEY;
  if (file === undefined) throw usage('name your private key with --signing-key or TIDEGATE_SIGNING_KEY');
  const key = decodeText(bytesIn(file));
  try {
    return createPrivateKey({ key, passphrase: env.TIDEGATE_SIGNING_KEY_PASSWORD ?? '' });
  } catch (error) {
    const problem = key.includes('ENCRYPTED')
      ? 'TIDEGATE_SIGNING_KEY_PASSWORD must hold the password of this key'
      : 'a private key in PEM form expected, as from "openssl genpkey -algorithm ed25519"';
    throw new GatewayError('CLI-FAILED', `${file}: ${problem}`, error);
  }
}

/** Throws CLI-FAILED. */
export function bytesIn(file: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw cannotRead(file, error);
  }
}
