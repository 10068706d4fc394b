// A hub and its sites inside the test's process, with the keys of their operators and the commands of a desk.
import { generateKeyPairSync, type KeyPairKeyObjectResult } from 'node:crypto';
import { connectAsync, type MqttClient } from 'mqtt';
import { expect, onTestFinished } from 'vitest';
import type { Clock } from '../../../src/core/base/clock.ts';
import type { SiteReport } from '../../../src/features/sites/report.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { Site } from '../../gateway/site.ts';
import { type FakeIo, fakeIo } from '../../harness/io.ts';

export const KEYS = {
  anna: generateKeyPairSync('ed25519'),
  vic: generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  stranger: generateKeyPairSync('ed25519'),
};
export const PATIENT = { timeout: 60_000 };

export function publicText({ publicKey }: KeyPairKeyObjectResult): string {
  return JSON.stringify(publicKey.export({ type: 'spki', format: 'pem' }));
}

export function reportOf(more: Partial<SiteReport> = {}): SiteReport {
  return {
    version: '0.4.0',
    time: Date.now(),
    uptime_ms: 86_400_000,
    config_digest: '5d41402abc4b',
    confirm_in_ms: null,
    bridge: 'up',
    degraded: [],
    dropped: 0,
    queued: 0,
    oldest_age_ms: 0,
    dead_letters: 0,
    queues: [{ name: 'mqtt:up', messages: 0, oldest_age_ms: 0, dropped: 0, dead_letters: 0 }],
    disk: { store_bytes: 4e6, free_bytes: 12e9, written_bytes_per_day: 3e7, wears_flash: false },
    certificates: [{ key: 'bridges.mqtt.up.ssl.certfile', valid_to: Date.now() + 200 * 86_400_000, days_left: 200 }],
    omitted: 0,
    ...more,
  };
}

export interface Ran {
  readonly code: number;
  readonly text: string;
}

export class Fleet {
  readonly hub = new Site();

  static async start(more = ''): Promise<Fleet> {
    const fleet = new Fleet();
    onTestFinished(() => fleet.hub.remove());
    await fleet.hub.start(`listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false
      http_server.port = 0, sites.enable = true\n${more}`);
    for (const [name, { privateKey }] of Object.entries(KEYS))
      fleet.hub.write(name, String(privateKey.export({ type: 'pkcs8', format: 'pem' })));
    return fleet;
  }

  get url(): string {
    return `mqtt://127.0.0.1:${this.hub.gateway.bound[0].port}`;
  }

  conf(name: string, more = ''): string {
    return `listeners.tcp.bind = "127.0.0.1:0", persistence.enable = false
      site { name = ${name}, bridge = up }
      site.operators.anna { public_key = ${publicText(KEYS.anna)}, role = admin }
      site.operators.vic { public_key = ${publicText(KEYS.vic)} }
      bridges.mqtt.up {
        server = "${this.url.replace('mqtt', 'mqtt-tcp')}", clientid = ${name}, proto_ver = 5
        forwards = [{ local_topic = "s/#", remote_topic = "plants/${name}/#", qos = 1 }]
      }\n${more}`;
  }

  async site(name: string, more = '', clock?: Clock): Promise<Site> {
    const site = new Site(clock);
    onTestFinished(() => site.remove());
    await site.start(this.conf(name, more));
    await this.untilOnline(name);
    return site;
  }

  async untilOnline(name: string): Promise<void> {
    const online = () => [...this.hub.gateway.broker.retained(`tidegate/sites/${name}/online`)][0]?.payload[0];
    await expect.poll(online, PATIENT).toBe('1'.charCodeAt(0));
  }

  async client(url = this.url): Promise<MqttClient> {
    const client = await connectAsync(url, { reconnectPeriod: 0 });
    onTestFinished(() => client.endAsync(true));
    return client;
  }

  /** Publishes what sites would, by their names. A name that begins with "off" is offline. */
  async simulate(reports: Readonly<Record<string, unknown>>, url = this.url): Promise<void> {
    const client = await this.client(url);
    for (const [name, report] of Object.entries(reports)) {
      client.publish(`tidegate/sites/${name}/report`, JSON.stringify(report), { retain: true });
      client.publish(`tidegate/sites/${name}/online`, name.startsWith('off') ? '0' : '1', { retain: true });
    }
    await client.publishAsync('done', '', { qos: 1 });
  }

  /** Runs `sites` or `ctl`; the words are separated by blanks. */
  async run(words: string, operator: keyof typeof KEYS = 'anna', io: FakeIo = fakeIo()): Promise<Ran> {
    const [command, ...rest] = words.split(' ');
    const desk = ['--broker', this.url, '--signing-key', `${this.hub.folder}/${operator}`];
    const code = await runCli([command, ...desk, ...rest], io);
    return { code, text: io.stdout.text() + io.stderr.text() };
  }
}
