// Compares verdicts on an ACL file with those of a real mosquitto: who may write (the v5 PUBACK) and who may read
// (deliveries). One process serves many queries and reloads for each file. A probe detects when the new file is active.
import { AclFile } from '../../src/core/auth/acl/file.ts';
import { READ, WRITE } from '../../src/core/auth/acl/tree.ts';
import { textFile } from '../../src/core/auth/text-file.ts';
import { TestClient } from '../harness/client.ts';
import { Mosquitto } from '../harness/mosquitto.ts';
import { Random } from '../harness/random.ts';
import { CLIENTS, randomAcl, randomTopic, type Who } from './acl-random.ts';

/** This user's write permission identifies the active file; it also publishes the messages for the read checks. */
const PROBE = 'probe-user';
const NOT_AUTHORIZED = 'puback 135';
const QUESTIONS = 12;

/** The file under test with the probe's rules appended. */
function withProbe(text: string, number: number): string {
  return `${text}\nuser ${PROBE}\ntopic readwrite probe/${number}\ntopic readwrite #\ntopic readwrite $x/#\ntopic deny probe/${number - 1}\n`;
}

export interface Difference {
  readonly acl: string;
  readonly who: Who;
  readonly operation: 'read' | 'write';
  readonly topic: string;
  readonly mosquitto: boolean;
  readonly ours: boolean;
}

export class Comparison {
  readonly differences: Difference[] = [];
  questions = 0;
  private readonly broker: Mosquitto;
  private readonly probe: TestClient;
  private readonly clients: readonly TestClient[];
  private number = 1;

  private constructor(broker: Mosquitto, probe: TestClient, clients: readonly TestClient[]) {
    this.broker = broker;
    this.probe = probe;
    this.clients = clients;
  }

  static async start(): Promise<Comparison> {
    const lines = ['allow_anonymous true', 'acl_file {dir}/acl', 'max_topic_alias 0'];
    const broker = await Mosquitto.start(lines, { acl: withProbe('', 0) });
    const probe = new TestClient(broker.port);
    await probe.connect('probe', PROBE);
    const clients: TestClient[] = [];
    for (const { clientId, username } of CLIENTS) {
      const client = new TestClient(broker.port);
      await client.connect(clientId, username);
      // Both are granted whatever the file says; deliveries are filtered.
      const subscriptions = ['#', '$x/#'].map((topic) => ({ topic, qos: 0 as const }));
      await client.ask({ cmd: 'subscribe', messageId: client.newId(), subscriptions });
      clients.push(client);
    }
    return new Comparison(broker, probe, clients);
  }

  async stop(): Promise<void> {
    for (const client of [this.probe, ...this.clients]) client.destroy();
    await this.broker.stop();
  }

  /** Compares one random file on random queries. */
  async file(seed: number, most: number): Promise<void> {
    const random = new Random(seed);
    const { text, filters } = randomAcl(random, most);
    const whole = withProbe(text, this.number);
    this.broker.reload('acl', whole);
    while ((await this.probe.publish(`probe/${this.number - 1}`, 'x')) !== NOT_AUTHORIZED);
    this.number++;
    const acl = new AclFile(textFile('acl', Buffer.from(whole), 0o600));
    for (let i = 0; i < QUESTIONS; i++) await this.ask(acl, text, randomTopic(random, filters));
  }

  private async ask(acl: AclFile, text: string, topic: string): Promise<void> {
    const wrote = await Promise.all(this.clients.map((client, i) => client.publish(topic, `w${i}`)));
    await this.probe.publish(topic, 'r');
    await Promise.all(this.clients.map((client) => client.ping()));
    const got = this.clients.map((client) => client.messages.splice(0));
    for (let i = 0; i < CLIENTS.length; i++) {
      const mosquitto = { write: wrote[i] !== NOT_AUTHORIZED, read: got[i].includes(`${topic} r 0`) };
      const ours = { write: acl.allows(CLIENTS[i], topic, WRITE), read: acl.allows(CLIENTS[i], topic, READ) };
      for (const operation of ['write', 'read'] as const) {
        this.questions++;
        if (mosquitto[operation] === ours[operation]) continue;
        this.differences.push({
          acl: text,
          who: CLIENTS[i],
          operation,
          topic,
          mosquitto: mosquitto[operation],
          ours: ours[operation],
        });
      }
    }
  }
}
