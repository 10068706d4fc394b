// Draws an uplink, a line, traffic, and answers that the remote drops or delays. Once the faults have ended:
//   stuck      all that waits arrives within the bridge's timeouts, beyond twice its time without the faults
//   slow       a later burst takes about as long as it does on a connection that has had no faults
//   lost       every message has arrived, except QoS 0 that came between two connections [exception 2]
//   overtaken  the messages of a topic have arrived in order
import { PINGRESP } from '../../../../src/core/mqtt/packet-type.ts';
import { Random } from '../../../harness/random.ts';
import { Tunnel, type TunnelLine, UPLINKS } from './tunnel.ts';

/** After a lost acknowledgement, the bridge may wait for resend_interval and ack_timeout, and then reconnect. */
const ACKNOWLEDGEMENT_MS = 60_000;
/** The longest that pings.ts waits for an answer beyond two round trips, and the tick that notices it. */
const PING_MS = 4000 + 250;
const SECONDS = 6;

function drawStory(seed: number) {
  const random = new Random(seed);
  const drawLine = () => ({ bytesPerSecond: random.pick([2e4, 2e5, 1e6]), roundTripMs: random.pick([20, 100, 600]) });
  const line = { ...drawLine(), loginMs: random.pick([0, 0, 2000]) };
  return {
    uplink: random.pick(Object.keys(UPLINKS) as (keyof typeof UPLINKS)[]),
    options: { protoVer: random.pick([4, 5] as const), cleanStart: random.pick([true, false]) },
    line,
    bytes: Math.min(line.bytesPerSecond, random.pick([2000, 30_000, 200_000])),
    load: random.pick([0.3, 1.2]),
    readingQos: random.pick([0, 0, 0, 1, 2] as const),
    /** Counted in answers. */
    fault: { from: random.below(12), count: random.pick([1, 1, 3, 1000]), delayMs: random.pick([null, null, 4000]) },
  };
}

/**
 * After lost pings, one deadline passes until a repeat is answered, and another until the lost answers are made up for.
 * As long as no ping has been answered, the only round trip that the bridge knows is that of CONNECT, with the login.
 */
function pingRecoveryMs({ roundTripMs, loginMs = 0 }: TunnelLine): number {
  return 2 * (PING_MS + 2 * (roundTripMs + loginMs));
}

async function play(story: ReturnType<typeof drawStory>, faulty: boolean) {
  const { uplink, options, line, bytes, load, readingQos, fault } = story;
  const tunnel = await Tunnel.open({ ...UPLINKS[uplink], ...options }, line);
  let answers = 0;
  let recoveryMs = pingRecoveryMs(line);
  tunnel.delayOf = (type) => {
    const number = answers++ - fault.from;
    if (!faulty || number < 0 || number >= fault.count) return 0;
    if (type !== PINGRESP) recoveryMs = ACKNOWLEDGEMENT_MS;
    return fault.delayMs ?? Number.POSITIVE_INFINITY;
  };
  for (let [tenths, sent] = [1, 0]; tenths <= 10 * SECONDS; tenths++) {
    for (; sent < (tenths * load * line.bytesPerSecond) / 10; sent += bytes) tunnel.publish('cam', bytes);
    if (tenths % 10 === 0) tunnel.publish('reading', 10, readingQos);
    await tunnel.run(100);
  }
  tunnel.delayOf = () => 0;
  const drainMs = await tunnel.drain(120_000);
  // A fault that held nothing up may show only now.
  const burst = (): Promise<number> => {
    tunnel.publish('cam', bytes, 0, Math.ceil((3 * line.bytesPerSecond) / bytes));
    return tunnel.drain(60_000);
  };
  return { tunnel, recoveryMs, drainMs: drainMs + (await burst()), burstMs: await burst() };
}

/** Returns the breaches with their story, or null. While guesses are forced, any delay is allowed that ends. */
export async function judgeProgress(seed: number, isForced = false): Promise<string | null> {
  const story = drawStory(seed);
  const sound = isForced ? { drainMs: 120_000, burstMs: 60_000 } : await play(story, false);
  const { tunnel, recoveryMs, drainMs, burstMs } = await play(story, true);
  const { journeys, bench } = tunnel;
  const arrived = journeys.filter(({ arrivedMs }) => Number.isFinite(arrivedMs));
  // A forced guess may end a connection in the middle of its QoS 0 messages [exception 2].
  const isCut = isForced && bench.targets.length > 1;
  const absent = journeys.filter(({ arrivedMs, qos }) => !Number.isFinite(arrivedMs) && (qos > 0 || !isCut));
  const missing = absent.length - (isCut ? 0 : bench.metrics.drops.count('away'));
  const isInOrder = (topic: string): boolean =>
    arrived
      .filter((one) => one.topic === topic)
      .every((one, i, all) => i === 0 || all[i - 1].arrivedMs <= one.arrivedMs);
  const found = [
    !(drainMs - 2 * sound.drainMs <= recoveryMs) && `stuck: ${drainMs} ms against ${sound.drainMs}`,
    burstMs > 1.5 * sound.burstMs + 4 * story.line.roundTripMs && `slow: ${burstMs} ms against ${sound.burstMs}`,
    missing > 0 && `lost: ${missing}`,
    !['cam', 'reading'].every(isInOrder) && 'overtaken',
  ].filter((breach) => breach !== false);
  return found.length === 0 ? null : `${found.join('; ')} (seed ${seed}, ${JSON.stringify(story)})`;
}
