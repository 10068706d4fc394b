// Rewrites what NanoMQ's listeners say in another way than ours: a URL in `bind`, and the user name from a certificate.
// Pure: the input tree is not modified. Source: NanoMQ's documentation of listeners.
import { ACCESS, type Sink } from '../sink.ts';
import { nodeOf } from '../text/grow.ts';
import { type BlockNode, blockAt, formatPath, nodeAt, textAt, textNode, withNode } from '../text/node.ts';
import { listenerOf } from './environment.ts';
import { change, flagOf, membersAt, withDefault } from './tidy.ts';

const FROM_CERTIFICATE = 'peer_cert_as_username';
const IDENTITY_KEYS: ReadonlyMap<string, string> = new Map([
  ['cn', 'use_identity_as_username'],
  ['dn', 'use_subject_as_username'],
]);
const SUBJECT_FORM =
  'NanoMQ with mbedTLS writes a subject as "O=Plant, CN=device"; here the user name is "CN=device,O=Plant", ' +
  'as with OpenSSL, so check the names in your access rules';

export function withNanomqListeners(given: BlockNode, sink: Sink): BlockNode {
  return withCertificateNames(withPlainBinds(given), sink);
}

function* listenerKeys(tree: BlockNode, kind: string, key: string): ReturnType<typeof membersAt> {
  yield* membersAt(tree, ['listeners', kind, key]);
  yield* membersAt(tree, ['listeners', kind, '*', key]);
}

/** A URL of another kind stays, for the schema to refuse: a listener must not lose its TLS unnoticed. */
function withPlainBinds(given: BlockNode): BlockNode {
  let tree = given;
  for (const [path, value] of listenerKeys(given, '*', 'bind')) {
    const url = listenerOf(textAt(value));
    if (url?.kind === path[1]) tree = withNode(tree, path, textNode(url.bind, value.at));
  }
  return tree;
}

function withCertificateNames(given: BlockNode, sink: Sink): BlockNode {
  let tree = given;
  for (const [path, value, listener] of listenerKeys(given, 'ssl', FROM_CERTIFICATE)) {
    const word = textAt(value).toLowerCase();
    const [key, name] = [IDENTITY_KEYS.get(word), formatPath(path)];
    tree = change(tree, path, () => null);
    if (key === undefined) {
      if (word !== 'disable' && word !== 'null') sink.problem(value.at, name, 'disable | cn | dn expected');
      continue;
    }
    if (flagOf(nodeAt(listener, ['verify_peer'])) !== true)
      sink.problem(value.at, name, 'needs verify_peer = true, or no client is asked for a certificate');
    if (word === 'dn') sink.warn(value.at, name, SUBJECT_FORM, ACCESS);
    const own = path.slice(0, -1);
    for (const place of own.length === 2 && sharesTls(given) ? [own, ['listeners', 'wss']] : [own])
      tree = withNode(tree, place, withDefault(blockAt(tree, ...place) ?? listener, key, nodeOf(true, value.at)));
  }
  return tree;
}

/** Whether there is an unnamed wss listener that takes its TLS settings from listeners.ssl, as it does in NanoMQ. */
function sharesTls(tree: BlockNode): boolean {
  const keys = [...(blockAt(tree, 'listeners', 'wss')?.fields ?? [])].filter(([, { value }]) => value.kind !== 'block');
  return keys.length > 0 && !keys.some(([name]) => ['keyfile', 'certfile', 'psk_file'].includes(name));
}

/** NanoMQ opens no wss listener without an address. One that could start here stays. */
export function withoutBareWss(tree: BlockNode, sink: Sink): BlockNode {
  const wss = blockAt(tree, 'listeners', 'wss');
  if (wss === null || textAt(wss, 'bind') !== '' || !sharesTls(tree)) return tree;
  if (!wss.fields.has('bind') && textAt(tree, 'listeners', 'ssl', 'keyfile') !== '') return tree;
  sink.warn(wss.at, 'listeners.wss', 'has no effect without bind: this listener stays closed');
  const bare = change(tree, ['listeners', 'wss', 'bind'], () => null);
  return withNode(bare, ['listeners', 'wss', 'enable'], nodeOf(false, wss.at));
}
