// Warns where a key of a file for NanoMQ means something else here, on purpose. Pure. Source: what NanoMQ does on the
// wire, in test/vectors/nanomq-wire.json.
import type { Sink } from '../sink.ts';
import { type BlockNode, blockAt, formatPath, type Node, nodeAt, textAt } from '../text/node.ts';
import { parseSize } from '../values.ts';
import { flagOf, isOn, membersAt } from './tidy.ts';

interface Difference {
  /** Dotted paths; * stands for every key of a block. */
  readonly keys: readonly string[];
  /** Whether a peer can notice it with this value. @param block holds the key */
  applies(value: Node, block: BlockNode): boolean;
  readonly text: string;
}

/** The values of NanoMQ's shipped file, which no client reaches. */
const SHIPPED = { packetBytes: 256 * 1024 * 1024, window: 2048 } as const;

const isTrue = (node: Node | undefined): boolean => flagOf(node) === true;
const isBelow = (value: number | null, limit: number): boolean => value !== null && value > 0 && value < limit;

const DIFFERENCES: readonly Difference[] = [
  {
    keys: ['mqtt.max_packet_size'],
    applies: (value) => isBelow(parseSize(textAt(value)), SHIPPED.packetBytes),
    text:
      'NanoMQ takes larger packets over TCP all the same; here their sender is disconnected. ' +
      'Write 256MB to take them',
  },
  {
    keys: ['mqtt.max_inflight_window', 'mqtt.max_awaiting_rel'],
    applies: (value) => isBelow(Number(textAt(value)), SHIPPED.window),
    text: 'NanoMQ ignores this limit; here it applies. Write 0 for no limit',
  },
  {
    keys: ['listeners.ssl.fail_if_no_peer_cert', 'listeners.ssl.*.fail_if_no_peer_cert'],
    applies: (value, block) => isTrue(value) && !isTrue(nodeAt(block, ['verify_peer'])),
    text: 'NanoMQ ignores this without verify_peer = true; here a client without a certificate is refused',
  },
  {
    keys: ['listeners.ws.enable', 'listeners.wss.enable'],
    applies: (value) => !isTrue(value),
    text: 'NanoMQ opens this listener all the same; here it stays closed',
  },
  {
    keys: ['listeners.*.mount_point', 'listeners.*.*.mount_point'],
    applies: (value) => /[^/]$/.test(textAt(value)),
    text: 'NanoMQ puts a / between this and the topic; here you write it yourself, as in "tenant/"',
  },
  {
    keys: ['bridges.mqtt.*.max_send_queue_len'],
    applies: (value) => textAt(value) === '0',
    text: 'NanoMQ then queues nothing in memory; here 0 means no limit',
  },
  {
    keys: ['auth.allow_anonymous'],
    applies: (value, auth) => isTrue(value) && (blockAt(auth, 'password')?.fields.size ?? 0) > 0,
    text: 'NanoMQ then checks no password; here a client that sends a wrong one is refused',
  },
  {
    keys: ['auth.http_auth.super_req.params.*'],
    applies: (value) => /%[tA]/.test(textAt(value)),
    text: 'NanoMQ sends super_req for each topic; here it is sent once, at CONNECT, so this parameter is empty',
  },
  {
    keys: ['auth.http_auth.*.params.*'],
    applies: (value) => textAt(value).includes('%d'),
    text: 'NanoMQ writes a subject as "O=Plant, CN=device"; here it is "CN=device,O=Plant", as in RFC 2253',
  },
  {
    keys: ['webhook.body.encoding'],
    applies: (value) => textAt(value) === 'base62',
    text:
      'NanoMQ 0.25 writes a payload as one number in base 62; here it has the form of EMQX. ' +
      'base64 is the same in both',
  },
  {
    keys: ['http_server.tls'],
    applies: (_, server) => isOn(server, 'tls'),
    text: 'NanoMQ ignores this block; here the server speaks only HTTPS',
  },
];

export function warnOfDifferences(tree: BlockNode, sink: Sink): void {
  for (const { keys, applies, text } of DIFFERENCES)
    for (const key of keys)
      for (const [path, value, block] of membersAt(tree, key.split('.')))
        if (applies(value, block)) sink.warn(value.at, formatPath(path), text);
}
