// Keeps a file for NanoMQ from letting in here what NanoMQ keeps out, or warns where it would. Pure: the input tree is
// not modified. Source: the verdicts of NanoMQ in test/vectors/nanomq-auth.json.
import { ACCESS, type Sink } from '../sink.ts';
import {
  type BlockNode,
  blockAt,
  formatPath,
  isNull,
  type Node,
  nodeAt,
  textAt,
  textNode,
  withNode,
} from '../text/node.ts';
import { change, flagOf, isOn, membersAt } from './tidy.ts';

/** NanoMQ reads only the first of these that a rule has; inside `and` and `or`, the order is another. */
const CONDITIONS = ['ipaddr', 'ipaddrs', 'username', 'clientid', 'and', 'or'];
const INNER_CONDITIONS = ['clientid', 'username', 'ipaddr', 'ipaddrs'];

const SERVICE = ['auth', 'http_auth'];
const REQUESTS = ['auth_req', 'super_req', 'acl_req'];

/** Removes the requests that have `enable = false`. The service is switched off with the last of them. */
export function withoutDisabledRequests(given: BlockNode, sink: Sink): BlockNode {
  let tree = given;
  for (const request of REQUESTS)
    for (const [path, value] of membersAt(given, [...SERVICE, request, 'enable'])) {
      const isEnabled = isNull(value) || flagOf(value);
      if (isEnabled === null) sink.problem(value.at, formatPath(path), 'true or false expected');
      tree = change(tree, isEnabled === false ? path.slice(0, -1) : path, () => null);
      if (REQUESTS.every((name) => blockAt(tree, ...SERVICE, name) === null))
        tree = withNode(tree, [...SERVICE, 'enable'], value);
    }
  return tree;
}

export function withNanomqAuth(given: BlockNode, sink: Sink): BlockNode {
  // NanoMQ fills in the Protocol Name of the CONNECT, in capitals.
  const tree = change(given, ['auth', 'http_auth', '*', 'params', '*'], (member) =>
    textAt(member.value) === '%r' ? { ...member, value: textNode('MQTT', member.value.at) } : member,
  );
  const auth = blockAt(tree, 'auth');
  if (auth === null) return tree;
  if (isOn(auth, 'acl')) checkRules(itemsAt(auth, 'acl', 'rules'), textAt(auth, 'no_match') !== 'deny', sink);
  const request = blockAt(auth, 'http_auth', 'auth_req');
  if (request === null || nodeAt(auth, ['http_auth', 'ask']) !== undefined) return tree;
  return withNode(tree, ['auth', 'http_auth', 'ask'], textNode('all', request.at));
}

function itemsAt(root: Node, ...path: readonly string[]): readonly Node[] {
  const node = nodeAt(root, path);
  return node?.kind === 'list' ? node.items : [];
}

function keysOf(rule: Node, keys: readonly string[]): string[] {
  return keys.filter((key) => [nodeAt(rule, [key])].some((node) => node !== undefined && !isNull(node)));
}

function allows(rule: Node): boolean {
  return textAt(rule, 'permit').toLowerCase() === 'allow';
}

function topicsOf(rule: Node): string[] {
  return [textAt(rule, 'topics'), ...itemsAt(rule, 'topics').map((topic) => textAt(topic))].filter(Boolean);
}

function checkRules(rules: readonly Node[], allowsOthers: boolean, sink: Sink): void {
  const lastGrant = allowsOthers ? rules.length : rules.findLastIndex(allows);
  for (const [i, rule] of rules.entries())
    for (const difference of differencesOf(rule, i < lastGrant))
      sink.warn(rule.at, `auth.acl.rules[${i}]`, `may let through what NanoMQ refuses: ${difference}`, ACCESS);
  // These two give a client nothing that another filter would not.
  const subscribing = rules.filter((rule) => textAt(rule, 'action') !== 'publish');
  const narrow = subscribing.find((rule) => !allows(rule) && topicsOf(rule).some((topic) => /^[^@]*\+$/.test(topic)));
  if (narrow !== undefined)
    sink.warn(narrow.at, 'auth.acl', 'a denial of a/+ refuses the filter a/# in NanoMQ; here it withholds only a/+');
  const isStrict = !allowsOthers || subscribing.some((rule) => !allows(rule));
  const shared = subscribing.find((rule) => isStrict && topicsOf(rule).length > 0);
  if (shared !== undefined)
    sink.warn(shared.at, 'auth.acl', 'NanoMQ judges $share/<group>/a as it is written; here the rules for a decide');
}

/** Where a denial is wider in NanoMQ, or a grant narrower. @param isGrantLeft a later rule, or no_match, may allow */
function differencesOf(rule: Node, isGrantLeft: boolean): string[] {
  const inner = [...itemsAt(rule, 'and'), ...itemsAt(rule, 'or')];
  const found: string[] = [];
  if (isGrantLeft && topicsOf(rule).some((topic) => /\$\{(?:clientid|username)\}/.test(topic)))
    found.push('there, a client with a / in that name is refused everything; here the next rules decide');
  if (allows(rule)) {
    const isUnmatched = (who: Node): boolean =>
      itemsAt(who, 'ipaddrs').length > 0 || textAt(who, 'ipaddr').includes('/');
    if ([rule, ...inner].some(isUnmatched)) found.push('there, ipaddrs and networks match no client; here they do');
    return found;
  }
  for (const [first, ...others] of [keysOf(rule, CONDITIONS), ...inner.map((who) => keysOf(who, INNER_CONDITIONS))])
    if (others.length > 0) found.push(`there, only ${first} counts; here ${others.join(' and ')} must match too`);
  if (nodeAt(rule, ['topics'])?.kind === 'scalar') found.push('there, topics without [ ] means every topic');
  return found;
}
