// The operator's connection to the central broker: reads the reports of the sites, signs requests, and passes each
// reply to its call. It does not reconnect; a site takes back by itself what has not been confirmed.
import type { KeyObject } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import { CompactSign } from 'jose/jws/compact/sign';
import { systemClock } from '../../../core/base/clock.ts';
import { errorText, GatewayError } from '../../../core/base/errors.ts';
import { Mutex } from '../../../core/base/mutex.ts';
import { siteNameProblem, siteTopics } from '../../../core/mqtt/site-topics.ts';
import type { Io } from '../../../tools/cli/command.ts';
import { CtlClient } from '../../../tools/cli/ctl/client.ts';
import type { Env } from '../../../tools/cli/ctl/local.ts';
import { type OpenClient, openClient } from '../../../tools/cli/mqtt/client.ts';
import { usage } from '../../../tools/cli/usage.ts';
import {
  decodeReply,
  MAX_REQUEST_BYTES,
  REFUSALS,
  REQUEST_TYPE,
  type SigningKey,
  type SiteRequest,
  signingKey,
} from '../protocol.ts';
import type { SiteRow } from '../report.ts';
import { SiteRoster } from '../roster.ts';
import { randomId, SiteCall, type SiteLine } from './call.ts';
import { brokerSettings, type DeskOptions, privateKeyOf, topicPrefixOf } from './options.ts';

/** MQTT does not mark the end of the retained messages, so a pause this long is taken for it. */
const QUIET_MS = 200;
const ANSWER_MS = 5000;
/** Each takes two subscriptions, and AWS IoT allows a connection 50. */
const NAMES_AT_ONCE = 20;
/** No known broker drops any of this many messages; mosquitto lets 1,000 wait. */
const SAFE_MESSAGES = 100;

export class Desk {
  private readonly broker: OpenClient;
  private readonly prefix: string;
  private readonly roster: SiteRoster;
  /** By reply topic and exchange id, so that no site can answer for another. */
  private readonly calls = new Map<string, SiteCall>();
  /** Signing is asynchronous, and requests must keep their order. */
  private readonly inOrder = new Mutex();
  private retainedCount = 0;

  private constructor(broker: OpenClient, prefix: string) {
    this.broker = broker;
    this.prefix = prefix;
    this.roster = new SiteRoster(prefix, systemClock);
  }

  /** Connects, runs `work` and disconnects. Throws CLI-FAILED as soon as the connection is lost. */
  static async use(options: DeskOptions, env: Env, io: Io, work: (desk: Desk) => Promise<void>): Promise<void> {
    const prefix = topicPrefixOf(options, env);
    const broker = await openClient(brokerSettings(options, env), false, io);
    const desk = new Desk(broker, prefix);
    broker.client.on('message', (topic, payload, { retain }) => desk.receive(topic, payload, retain));
    try {
      await Promise.race([work(desk), broker.lost]);
    } finally {
      for (const call of desk.calls.values()) call.destroy();
      await desk.inOrder.idle();
      if (desk.isOpen) await broker.close();
      else broker.client.end(true);
    }
  }

  get isOpen(): boolean {
    return this.broker.client.connected;
  }

  /**
   * The sites, worst first. If `wanted` has only plain names, just those are read: some brokers send no retained
   * messages to a subscription with a wildcard.
   */
  async list(wanted: readonly string[]): Promise<SiteRow[]> {
    const { roster } = this;
    if (wanted.length > 0 && wanted.every((name) => siteNameProblem(name) === null)) await this.readEach(wanted);
    else {
      // A broker limits the messages that may wait for a client, and drops the others. So the short kind is read until
      // it brings no more names, and what is still missing then is read by name.
      const { online, report } = siteTopics(this.prefix, '+');
      for (let before = -1; roster.size > before && (before < 0 || roster.size >= SAFE_MESSAGES); ) {
        before = roster.size;
        await this.read([online]);
      }
      await this.read([report]);
      if (roster.size >= SAFE_MESSAGES) await this.readEach(roster.incomplete());
    }
    return roster.rows();
  }

  /** Clears the retained messages of a site. */
  async forget(name: string): Promise<void> {
    const { online, report, instance } = siteTopics(this.prefix, name);
    for (const topic of [online, report, instance]) {
      await this.broker.client.publishAsync(topic, '', { qos: 1, retain: true });
      this.roster.take(topic, Buffer.alloc(0), true);
    }
  }

  /** Subscribes to the replies of one site, or with "+" of all. Returns a function that makes a site's client. */
  async clients(sites: string, privateKey: KeyObject): Promise<(name: string) => CtlClient> {
    const key = await signingKey(privateKey);
    const { online, reply } = siteTopics(this.prefix, sites);
    await this.subscribe([online, reply]);
    return (name) => {
      const line = this.lineTo(name, key);
      return CtlClient.through(`site ${name}`, (request) => {
        const call = new SiteCall(line, request);
        const address = `${siteTopics(this.prefix, name).reply} ${call.id}`;
        this.calls.set(address, call);
        call.once('close', () => this.calls.delete(address));
        call.start();
        return call;
      });
    };
  }

  private lineTo(name: string, key: SigningKey): SiteLine {
    const { roster, broker } = this;
    const topics = siteTopics(this.prefix, name);
    return {
      name,
      ticket: null,
      absence: () => {
        if (!roster.has(name)) return `is not known at the broker, or you may not read ${topics.root}/#`;
        return roster.row(name).state === 'offline' ? 'is offline' : null;
      },
      greet: (exchange) => void broker.client.publish(topics.request, exchange),
      send: (request) =>
        this.inOrder.run(async () => {
          const jws = await signRequest({ ...request, aud: topics.root, jti: randomId() }, key);
          if (jws.length > MAX_REQUEST_BYTES) throw new GatewayError('CLI-FAILED', REFUSALS['too-large'].text);
          broker.client.publish(topics.request, jws);
        }),
    };
  }

  private async readEach(names: readonly string[]): Promise<void> {
    for (let at = 0; at < names.length; at += NAMES_AT_ONCE) {
      const topics = names.slice(at, at + NAMES_AT_ONCE).map((name) => siteTopics(this.prefix, name));
      await this.read(
        topics.flatMap(({ online, report }) => [online, report]),
        2 * topics.length,
      );
    }
  }

  /** Takes the retained messages of these filters, and leaves no subscription behind. */
  private async read(filters: readonly string[], most = Number.POSITIVE_INFINITY): Promise<void> {
    const { client } = this.broker;
    const enough = this.retainedCount + most;
    await Promise.all(filters.map((filter) => this.subscribe([filter])));
    for (let before = -1; before !== this.retainedCount; ) {
      before = this.retainedCount;
      // A round trip: on a slow line, the answer comes after what the broker has sent already. A broker that is
      // dropping messages may drop that answer too.
      await Promise.race([
        client.unsubscribeAsync(siteTopics(this.prefix, '+').request),
        pause(ANSWER_MS, null, { ref: false }),
      ]);
      if (this.retainedCount >= enough) break;
      await pause(QUIET_MS);
    }
    await Promise.all(filters.map((filter) => client.unsubscribeAsync(filter)));
  }

  private async subscribe(filters: string[]): Promise<void> {
    try {
      await this.broker.client.subscribeAsync(filters);
    } catch (error) {
      const text = `the broker refuses the subscription to ${filters.join(' or ')} (${errorText(error)})`;
      throw new GatewayError('CLI-FAILED', text, error);
    }
  }

  private receive(topic: string, payload: Buffer, isRetained: boolean): void {
    if (isRetained) this.retainedCount++;
    this.roster.take(topic, payload, !isRetained);
    const reply = topic.endsWith('/reply') ? decodeReply(payload) : null;
    if (reply !== null) this.calls.get(`${topic} ${reply.exchange}`)?.receive(reply);
  }
}

export function signRequest(request: SiteRequest, { key, alg, kid }: SigningKey): Promise<string> {
  return new CompactSign(Buffer.from(JSON.stringify(request)))
    .setProtectedHeader({ typ: REQUEST_TYPE, alg, kid })
    .sign(key);
}

/** Runs `work` with the client of one site, for `ctl --site`. */
export function useSite(
  name: string,
  options: DeskOptions,
  env: Env,
  io: Io,
  work: (client: CtlClient) => Promise<void>,
): Promise<void> {
  const problem = siteNameProblem(name);
  if (problem !== null) throw usage(`--site: ${problem}`);
  const key = privateKeyOf(options, env);
  return Desk.use(options, env, io, async (desk) => work((await desk.clients(name, key))(name)));
}
