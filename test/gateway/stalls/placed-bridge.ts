// A gateway on the fake clock with one NNG bridge, whose peers are on simulated machines.
import type { Connection, ListenerOptions } from '../../../src/core/transport/transport.ts';
import { placeListeners, placePeers } from '../../harness/placed-connection.ts';
import { HELLO } from '../../harness/raw-sp.ts';
import { StallRig } from './cases.ts';

const OUT = 'forwards = [{ local_topic = "s/#", qos = 1, frame = payload }]';
const IN = 'subscription = [{ local_topic = in, frame = payload }]';
export const KINDS = {
  pub: [HELLO.sub, OUT],
  push: [HELLO.pull, OUT],
  pair: ['0053500000100000', OUT],
  req: [HELLO.rep, 'work = [{ local_topic = "s/#", frame = payload }]'],
  sub: [HELLO.pub, IN],
  pull: [HELLO.push, IN],
  rep: [HELLO.req, 'topics = ["s/#"]'],
} as const;
export type Kind = keyof typeof KINDS;
export const SENDING = ['pub', 'push', 'pair'] as const;
export const SPOOL = 'spool = 8MB, overflow = drop_oldest';

export const upTo = (count: number): number[] => [...Array(count).keys()];

class PlacedPeer {
  answers = true;
  reads = true;
  text = '';
  isReset = false;
  /** Its machine comes back without the connection, and answers with a reset. */
  reboot = (): void => {};
  /** The writes that the gateway's kernel holds. */
  readonly underway: (() => void)[] = [];

  get got(): number[] {
    return [...this.text.matchAll(/<n(\d+)>/g)].map((match) => Number(match[1]));
  }

  catchUp(): void {
    this.answers = true;
    for (const arrive of this.underway.splice(0)) arrive();
  }
}

/** @param address of the peers; "" stands for a Unix socket */
export async function bridgeOf(kind: Kind, more = '', address = '10.0.0.2') {
  const rig = new StallRig();
  const peers: PlacedPeer[] = [];
  await rig.start('');
  const { gateway, logged } = rig.site;
  const dials = more.includes('mode = dial');
  (dials ? placeListeners : placePeers)(gateway.network, 'b', () => {
    const peer = peers[peers.length - 1];
    const carry = (arrive: () => void) => (peer.answers && peer.reads ? arrive() : peer.underway.push(arrive));
    return { address, carry, answers: () => peer.answers, reset: () => (peer.isReset = true), bufferBytes: 50_000 };
  });
  const reload = (keys: string) =>
    rig.reload(`bridges.nng.${kind}.b { enable = true, ${kind}_url = "inproc://b", ${KINDS[kind][1]}, ${keys} }`);
  await reload(more);
  let sent = 0;
  return {
    rig,
    reload,
    /** @param deadly a worker answers nothing more once it has got this text */
    async join(deadly?: string): Promise<PlacedPeer> {
      const peer = peers[peers.push(new PlacedPeer()) - 1];
      const accept = (connection: Connection): void => {
        peer.reboot = () => connection.destroy(true);
        connection.onData((bytes) => {
          // A request is its own reply.
          const isDead = deadly !== undefined && (peer.text + bytes.toString('latin1')).includes(deadly);
          if (kind === 'req' && peer.text !== '' && !isDead) connection.write(Buffer.from(bytes), () => {});
          peer.text += bytes.toString('latin1');
        });
        connection.write(Buffer.from(KINDS[kind][0], 'hex'), () => {});
      };
      if (dials) gateway.network.open('b', { accept, maxConnections: 0 } as ListenerOptions);
      else accept(gateway.network.dial('b'));
      await rig.pass(3);
      return peer;
    },
    publish(count: number, qos: 0 | 1 = 1, bytes = 10): void {
      for (const end = sent + count; sent < end; sent++) rig.send(`s/${sent % 8}`, `<n${sent}>`.padEnd(bytes), qos);
    },
    /** Publishes the next reading at QoS 1. The result tells whether it has been acknowledged. */
    offer(messageExpiryInterval?: number): () => boolean {
      const client = gateway.broker.attach({ clientId: 'd', username: null, kind: 'api', bridge: null, trusted: true });
      const payload = Buffer.from(`<n${sent++}>`);
      const properties = messageExpiryInterval === undefined ? null : { messageExpiryInterval };
      gateway.turn.enter();
      const outcome = client.publish('s/0', payload, 0, payload.length, 1, false, properties);
      gateway.turn.leave();
      client.close();
      return () => outcome.kind === 'accepted' && outcome.hold?.open !== true && (outcome.hold?.outcome ?? 0) === 0;
    },
    told: () =>
      logged.flatMap(({ id }) => /^(?:GW|NNG)-(STALLED|MOVING|NOTHING-TAKEN|SILENT|ANSWERING)$/.exec(id)?.[1] ?? []),
    problems: () => gateway.faults().map(({ problem }) => problem),
    peerCount: () => gateway.metrics.value('tidegate_bridge_peers', { bridge: 'b', type: kind }),
  };
}
