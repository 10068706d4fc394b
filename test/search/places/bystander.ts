// Plays one case of bystander-cases.ts. A device with 20 messages in flight sends five readings a second to the
// receiver, and one alarm a second to a local client. The judge asks:
//   alarms      they arrive during the outage, unless the receiver may make publishers wait
//   neighbour   the socket's other peer gets the readings meanwhile
//   refused     the device is never refused
//   loss        all readings arrive, where that is promised
//   progress    the peer gets new readings after the outage
//   order       they arrive in their order, but for those that a restart leaves behind in the kernel
//   expired     none that has waited beyond its expiry is sent
//   degraded    a plain `pub` is not
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type IClientOptions, MqttClient } from 'mqtt';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { poll, until } from '../../harness/wait.ts';
import { type BystanderCase, mayBeLate, mayMakeWait, writesThrough } from './bystander-cases.ts';
import { FAR, Hosts, NEAR } from './hosts.ts';
import { isRising, PROTOCOLS, reportsOf } from './play.ts';

const [SECONDS, READINGS_A_SECOND, WINDOW] = [25, 5, 20];
const READINGS = SECONDS * READINGS_A_SECOND;
const EXPIRY_SECONDS = { 'no expiry': undefined, 'short expiry': 4, 'long expiry': 600 };
/** The readings from when the gateway knows of the outage until shortly before its end. */
const STALE = { first: 12 * READINGS_A_SECOND, last: 17 * READINGS_A_SECOND };
const [VISITS, PICTURES, PICTURE_BYTES] = [24, 5, 120_000];
const PATIENCE = { patienceMs: 20_000 };

export interface BystanderOutcome {
  readonly broken: string[];
  readonly detail: string;
  readonly log: string;
}

function urlsOf({ dials, peers }: BystanderCase, folder: string): string[] {
  const far = `tcp://${dials === 'peer' ? NEAR : FAR}:7081`;
  return peers === 'two peers' ? [far, `ipc://${folder}/second.ipc`] : [far];
}

function confOf(one: BystanderCase, priority: number): string {
  const type = one.kind === 'work' ? 'req' : one.kind;
  const rule = `local_topic = reading, frame = payload, priority = ${priority}`;
  const out = `spool = ${one.keeps === 'spool' ? '1MB' : 0}, overflow = ${one.overflow}, forwards = [{ ${rule}, qos = 1 }]`;
  return `listeners.tcp.bind = "127.0.0.1:1883", listeners.unix.path = "{dir}/m.sock", http_server.port = 8081
    persistence { path = "{dir}/t.db", max_size = 8MB }, mqtt.max_mqueue_bytes = 512KB, log.level = info
    bridges.nng.${type}.p { enable = true, ${type}_url = ${JSON.stringify(urlsOf(one, '{dir}'))}, reconnect_max = 1s
      mode = ${one.dials === 'peer' ? 'listen' : 'dial'}, ${type === 'req' ? `work = [{ ${rule} }]` : out} }`;
}

/** Sends in order, and stands still while its window is full. */
class WindowedDevice {
  refusals = 0;
  private inFlight = 0;
  private readonly waiting: [string, string, 0 | 1, number?][] = [];
  private readonly client: MqttClient;

  constructor(client: MqttClient) {
    this.client = client;
  }

  publish(topic: string, payload: string, qos: 0 | 1, expirySeconds?: number): void {
    this.waiting.push([topic, payload, qos, expirySeconds]);
    this.pump();
  }

  private pump(): void {
    while (this.inFlight < WINDOW && this.waiting.length > 0) {
      const [[topic, payload, qos, messageExpiryInterval]] = this.waiting.splice(0, 1);
      this.inFlight++;
      const properties = messageExpiryInterval === undefined ? {} : { messageExpiryInterval };
      this.client.publish(topic, payload, { qos, properties }, (error) => {
        if ((error as { code?: number } | null | undefined)?.code === 0x97) this.refusals++;
        this.inFlight--;
        this.pump();
      });
    }
  }
}

export async function playBystander(one: BystanderCase, program: Program, tools: string): Promise<BystanderOutcome> {
  const hosts = new Hosts();
  await hosts.open();
  const gateway = new KillGateway(program, confOf(one, 0), { launcher: hosts.near });
  const clients: MqttClient[] = [];
  const join = async (clientId: string): Promise<MqttClient> => {
    const session = { clean: false, properties: { sessionExpiryInterval: 3600 } };
    const options: IClientOptions = { clientId, protocolVersion: 5, reconnectPeriod: 200, keepalive: 0, ...session };
    const client = new MqttClient(() => connect(`${gateway.folder}/m.sock`), options).on('error', () => {});
    clients.push(client);
    await until(() => client.connected, `${clientId} connects`);
    return client;
  };
  try {
    await gateway.start();
    return await story(one, hosts, gateway, join, program, tools);
  } finally {
    for (const client of clients) client.end(true);
    await hosts.close();
    await gateway.remove();
  }
}

async function abandonSessions(join: (clientId: string) => Promise<MqttClient>): Promise<void> {
  const camera = await join('camera');
  for (let visit = 0; visit < VISITS; visit++) {
    const dashboard = await join(`dashboard-${visit}`);
    await dashboard.subscribeAsync('#', { qos: 1 }).catch(() => {});
    await dashboard.endAsync();
    for (let i = 0; i < PICTURES; i++)
      await camera.publishAsync('picture', Buffer.alloc(PICTURE_BYTES), { qos: 1 }).catch(() => {});
  }
}

function countOf(numbers: readonly number[]): number {
  return new Set(numbers.filter((number) => number < READINGS)).size;
}

async function story(
  one: BystanderCase,
  hosts: Hosts,
  gateway: KillGateway,
  join: (clientId: string) => Promise<MqttClient>,
  program: Program,
  tools: string,
): Promise<BystanderOutcome> {
  const { kind, event, qos } = one;
  const [far, near] = urlsOf(one, gateway.folder).map((url, i) => {
    const words = [PROTOCOLS[kind], one.dials === 'peer' ? 'dial' : 'listen', url, '0', kind === 'work' ? '1' : '0'];
    const numbers: number[] = [];
    const { stdout } = hosts.run([...(i === 0 ? hosts.far : hosts.near), `${tools}/process`, ...words]);
    createInterface(stdout).on('line', (line) => numbers.push(Number(line)));
    return numbers;
  });
  const [sender, siren] = [await join('device'), await join('siren')];
  const device = new WindowedDevice(sender);
  const alarms = new Set<string>();
  await siren.on('message', (_, payload) => alarms.add(String(payload))).subscribeAsync('alarm', { qos: 1 });
  await until(() => gateway.log.split('"up":true').length > (near ? 2 : 1), 'the peers connect');
  if (one.sessions === 'abandoned sessions') await abandonSessions(join);
  await sleep(1000);

  await hosts.unplug('far link');
  let log = '';
  let startMs = performance.now();
  for (let n = 0; n < READINGS; n++) {
    device.publish('reading', String(n), qos, EXPIRY_SECONDS[one.expiry]);
    if (n % READINGS_A_SECOND === 0) device.publish('alarm', String(n), 1);
    await sleep(Math.max(0, startMs + ((n + 1) * 1000) / READINGS_A_SECOND - performance.now()));
    if (n !== STALE.first || event === 'outage') continue;
    if (event === 'outage and reload') await gateway.reload(confOf(one, 1));
    else {
      await gateway.stop();
      log = gateway.log;
      await gateway.start();
      await until(() => sender.connected && siren.connected, 'the clients are back');
    }
    // The judge reads an age from a number, so the later readings must not catch up after a slow restart.
    startMs = performance.now() - ((n + 1) * 1000) / READINGS_A_SECOND;
  }
  const isPlainPub = kind === 'pub' && one.keeps === 'no spool' && one.overflow !== 'block';
  await poll(() => alarms.size === SECONDS, mayMakeWait(one) ? { patienceMs: 1000 } : PATIENCE);
  const hasNeighbour = near === undefined || (await poll(() => near.includes(READINGS - 1), PATIENCE));
  const alarmCount = alarms.size;
  const isJudged = isPlainPub && event === 'outage' && one.sessions === 'no sessions';
  const reports = isJudged ? await sleep(15_000).then(() => reportsOf(hosts, gateway, program)) : [];

  await hosts.plugIn();
  const got = (): number[] => (kind === 'pub' ? far : [...far, ...(near ?? [])]);
  const survives = event !== 'outage and restart' || (qos > 0 && one.keeps === 'spool' && kind !== 'pub');
  const isOwed = one.expiry !== 'short expiry' && (survives || writesThrough(one));
  const progress = (): number => got().length;
  // A reading that no longer comes can be told from a late one only by a newer one.
  const isBack = (): boolean => {
    device.publish('reading', String(READINGS), qos);
    return far.includes(READINGS);
  };
  const hasMoved = await poll(isBack, { everyMs: 500 });
  await poll(() => countOf(got()) === READINGS, { patienceMs: isOwed ? 60_000 : 1000, progress });
  const isOld = (number: number): boolean => mayBeLate(one) && number <= STALE.first;
  const series = [far.filter(isOld), far.filter((number) => !isOld(number))];
  const mayBeStale = one.expiry !== 'short expiry' || writesThrough(one) || near !== undefined || mayMakeWait(one);
  const verdicts = {
    alarms: alarmCount === SECONDS || mayMakeWait(one),
    neighbour: hasNeighbour,
    refused: device.refusals === 0,
    loss: !isOwed || countOf(got()) === READINGS,
    progress: hasMoved,
    order: kind === 'work' || series.every(isRising),
    expired: mayBeStale || !far.some((number) => number > STALE.first && number < STALE.last),
    degraded: reports.every((report) => report === 'silent'),
  };
  return {
    broken: Object.entries(verdicts).flatMap(([name, holds]) => (holds ? [] : name)),
    detail: `${alarmCount} of ${SECONDS} alarms, ${countOf(got())} of ${READINGS} readings`,
    log: log + gateway.log,
  };
}
