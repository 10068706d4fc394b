// Builds NngConfig from the checked tree, with cross-key checks. Pure: problems go to the sink;
// loops are found by config/loops.ts. Sources: the documented rules of NNG bridges (matching, frame format).

import { isLoopback } from '../../../core/base/net/networks.ts';
import { parseSpUrl, spScheme } from '../../../core/base/net/sp-url.ts';
import { SYSTEM_TLS } from '../../../core/base/net/system-tls.ts';
import { hexTag, tagBytes } from '../../../core/base/text/frame-tag.ts';
import type {
  ForwardRuleConfig,
  NngBridgeType,
  NngCompat,
  NngConfig,
  NngPairConfig,
  NngPubConfig,
  NngRepConfig,
  NngReqConfig,
  NngSubConfig,
  SubscriptionRule,
} from '../bridges.ts';
import type { TlsClientConfig, TlsServerConfig } from '../listeners.ts';
import type { Position } from '../problem.ts';
import { effective } from '../schema/effective.ts';
import type { ValueOf } from '../schema/key.ts';
import {
  FORWARD,
  NNG_PAIR,
  NNG_PUB,
  NNG_PULL,
  NNG_PUSH,
  NNG_REP,
  NNG_REQ,
  NNG_SUB,
  REQUEST,
  SUBSCRIPTION,
  WORK,
} from '../schema/nng.ts';
import { filterAsPrefix } from '../schema/notation.ts';
import type { CheckedRoot } from '../schema/schema.ts';
import type { Sink } from '../sink.ts';
import { address, checkAuthorities, tlsClient, tlsServer } from './values.ts';

type PubKeys = ValueOf<typeof NNG_PUB>;
type SubKeys = ValueOf<typeof NNG_SUB>;
type PushKeys = ValueOf<typeof NNG_PUSH>;
type PullKeys = ValueOf<typeof NNG_PULL>;
type PairKeys = ValueOf<typeof NNG_PAIR>;
type ReqKeys = ValueOf<typeof NNG_REQ>;
type RepKeys = ValueOf<typeof NNG_REP>;
type NngKeys = PubKeys | SubKeys | PushKeys | PullKeys | PairKeys | ReqKeys | RepKeys;

/** The default: trust the system's certificate authorities. */
export const DEFAULT_TLS: TlsClientConfig = { ...SYSTEM_TLS, verifyName: true, minVersion: 'TLSv1.2', ciphers: null };

export function buildNng(root: CheckedRoot, sink: Sink): NngConfig {
  const { compat: named, pub, sub, push, pull, pair, req, rep } = root.bridges.nng;
  // These two releases read and write frames alike.
  const compat = named === '0.25.7' ? '0.25.6' : named;
  return {
    compat,
    pub: [...pub].map(([name, block]) => buildPub(name, block, compat, sink)),
    sub: [...sub].map(([name, block]) => buildSub(name, block, compat, sink)),
    push: [...push].map(([name, block]) => buildPush(name, block, compat, sink)),
    pull: [...pull].map(([name, block]) => buildPull(name, block, compat, sink)),
    pair: [...pair].map(([name, block]) => buildPair(name, block, compat, sink)),
    req: [...req].map(([name, block]) => buildReq(name, block, compat, sink)),
    rep: [...rep].map(([name, block]) => buildRep(name, block, compat, sink)),
  };
}

/** The schemes the C library supports. */
const NANOMSG_SCHEMES = ['tcp', 'ipc', 'inproc', 'ws'];

/** The schemes without host and port. */
const LOCAL_SCHEMES = ['ipc', 'abstract', 'inproc', 'program'];

/** Bridge fields derived from several keys. */
function buildCommon(
  block: NngKeys,
  key: `${NngBridgeType}_url`,
  urls: readonly string[],
  compat: NngCompat,
  sink: Sink,
) {
  if (block.enable === null) {
    const state = compat === 'documented' ? 'off' : 'on';
    sink.warn(sink.at(block), sink.path(block, 'enable'), `is not set, so this bridge is ${state}`);
  }
  const schemes = urls.map(spScheme);
  const secure = schemes.some((scheme) => scheme === 'tls+tcp' || scheme === 'wss');
  const { mode, tls } = block;
  if (mode === 'listen' && secure && tls === null)
    sink.refuse(block, 'tls', `${key} needs TLS, so a tls block with keyfile and certfile`);
  if (mode === 'dial') {
    const open = urls.some(
      (url) => /:\/\/(?:\*|0\.0\.0\.0|\[::\])?:\d|:0(?:\/|$)/.test(url) && !LOCAL_SCHEMES.includes(spScheme(url)),
    );
    if (open) sink.refuse(block, key, 'mode = dial requires a host and a port to connect to');
  }
  if (block.proxy_url !== null && block.driver === 'nanomsg')
    sink.refuse(block, 'proxy_url', 'driver = nanomsg does not support proxies');
  if (block.driver === 'nanomsg' && block.enable === true && block.ipc_group !== null && schemes.includes('ipc'))
    sink.doubt(block, 'ipc_group', 'needs driver = native; the bridge cannot open its ipc socket');
  const missing = block.driver === 'nanomsg' ? schemes.find((scheme) => !NANOMSG_SCHEMES.includes(scheme)) : undefined;
  if (missing !== undefined) sink.refuse(block, key, `driver = nanomsg does not support ${missing}://`);
  return {
    enable: block.enable ?? compat !== 'documented',
    urls,
    compat,
    tlsServer: mode === 'listen' && tls !== null ? nngTlsServer(tls, sink) : null,
    tlsClient: mode === 'dial' && (secure || tls !== null) ? nngTlsClient(block) : null,
    source: sink.at(block),
  };
}

function nngTlsServer(tls: NonNullable<NngKeys['tls']>, sink: Sink): TlsServerConfig | null {
  checkAuthorities(tls, true, sink);
  const server = tlsServer(tls, sink);
  return server && { ...server, failIfNoPeerCert: tls.fail_if_no_peer_cert ?? tls.verify_peer };
}

/** Accepts either set of names: ca or cacertfile, cert or certfile, key or keyfile. */
function nngTlsClient({ tls }: NngKeys): TlsClientConfig {
  if (tls === null) return DEFAULT_TLS;
  const { ca, cert, key, ...others } = tlsClient(tls);
  return { ca: ca ?? tls.cacertfile, cert: cert ?? tls.certfile, key: key ?? tls.keyfile, ...others };
}

export function buildPub(name: string, block: PubKeys, compat: NngCompat, sink: Sink): NngPubConfig {
  const { pubUrl: urls, tls: _, ...own } = effective(NNG_PUB, block);
  const common = buildCommon(block, 'pub_url', urls, compat, sink);
  if (common.enable && hasSpool(block) && block.forwards.some((rule) => rule.enable && rule.qos !== 0))
    sink.doubt(
      block,
      'spool',
      'pub0 can lose messages: a subscriber drops what its queue cannot hold, also of the spool (see replay_rate); ' +
        'a req bridge with work rules loses none',
    );
  return { ...own, type: 'pub', name, ...common, forwards: sending(block, common.enable, sink) };
}

export function buildPush(name: string, block: PushKeys, compat: NngCompat, sink: Sink): NngPubConfig {
  const { pushUrl: urls, tls: _, ...own } = effective(NNG_PUSH, block);
  const common = buildCommon(block, 'push_url', urls, compat, sink);
  return { ...own, type: 'push', name, ...common, forwards: sending(block, common.enable, sink) };
}

export function buildSub(name: string, block: SubKeys, compat: NngCompat, sink: Sink): NngSubConfig {
  const { subUrl: urls, tls: _, ...own } = effective(NNG_SUB, block);
  const common = buildCommon(block, 'sub_url', urls, compat, sink);
  return { ...own, type: 'sub', name, ...common, subscription: receiving(block, common.enable, compat, sink) };
}

export function buildPull(name: string, block: PullKeys, compat: NngCompat, sink: Sink): NngSubConfig {
  const { pullUrl: urls, tls: _, ...own } = effective(NNG_PULL, block);
  const common = buildCommon(block, 'pull_url', urls, compat, sink);
  return { ...own, type: 'pull', name, ...common, subscription: receiving(block, common.enable, compat, sink) };
}

export function buildPair(name: string, block: PairKeys, compat: NngCompat, sink: Sink): NngPairConfig {
  const { pairUrl: urls, tls: _, ...own } = effective(NNG_PAIR, block);
  const common = buildCommon(block, 'pair_url', urls, compat, sink);
  if (own.driver === 'nanomsg' && own.protocol === 'pair1')
    sink.refuse(block, 'protocol', 'driver = nanomsg does not support pair1');
  // Either direction may be left out, but not both.
  const forwards = sending(block, common.enable && block.subscription.length === 0, sink);
  const subscription = receiving(block, common.enable && block.forwards.length === 0, compat, sink);
  return { ...own, type: 'pair', name, ...common, forwards, subscription };
}

export function buildReq(name: string, block: ReqKeys, compat: NngCompat, sink: Sink): NngReqConfig {
  const { reqUrl: urls, ...own } = effective(NNG_REQ, block);
  const common = buildCommon(block, 'req_url', urls, compat, sink);
  if (common.enable && block.requests.length + block.work.length === 0)
    sink.doubt(block, 'requests', 'there are no rules, so no requests are sent');
  needsNative(block, sink);
  const [shorter, longer] = [block.later_reply, block.failed_reply].sort();
  if (shorter !== '' && longer.startsWith(shorter))
    sink.refuse(block, 'failed_reply', 'cannot be told from later_reply; neither may begin with the other');
  for (const rule of [...block.requests, ...block.work]) checkFrame(rule, sink);
  const requests = block.requests.map((rule) => sendingRule(effective(REQUEST, rule), sink.at(rule)));
  const work = block.work.map((rule) => sendingRule(effective(WORK, rule), sink.at(rule)));
  return { ...own, type: 'req', name, ...common, requests, work };
}

export function buildRep(name: string, block: RepKeys, compat: NngCompat, sink: Sink): NngRepConfig {
  const { repUrl: urls, ...own } = effective(NNG_REP, block);
  needsNative(block, sink);
  return { ...own, type: 'rep', name, ...buildCommon(block, 'rep_url', urls, compat, sink) };
}

function needsNative(block: ReqKeys | RepKeys, sink: Sink): void {
  if (block.driver === 'nanomsg') sink.refuse(block, 'driver', 'driver = nanomsg does not support requests');
}

/** Whether the bridge keeps messages for peers that are away: it has `spool` or a limit under `queue`. */
function hasSpool({ spool, queue }: PubKeys | PushKeys | PairKeys): boolean {
  return spool > 0 || (queue.max_size ?? queue.max_count ?? queue.max_age) !== null;
}

/** Whether it is a push that dials another machine, and so writes through an outage (OutagePolicy in sp/pattern.ts). */
function writesThrough(block: PubKeys | PushKeys | PairKeys): boolean {
  if (!('push_url' in block) || block.mode !== 'dial' || block.driver === 'nanomsg') return false;
  return block.push_url.map(parseSpUrl).some((url) => 'host' in url && !isLoopback(url.host));
}

function sending(block: PubKeys | PushKeys | PairKeys, needed: boolean, sink: Sink): ForwardRuleConfig[] {
  if (needed && block.forwards.length === 0) sink.doubt(block, 'forwards', 'there are no rules, so nothing is sent');
  const spools = hasSpool(block);
  if (spools && block.driver === 'nanomsg')
    sink.refuse(
      block,
      'spool',
      'driver = nanomsg does not report whether a peer is connected, so nothing can be kept for it',
    );
  const holds = block.forwards.some((rule) => rule.enable && (rule.qos ?? 0) > 0);
  if (block.overflow === 'block' && !spools && holds && 'enable' in block && block.enable !== false) {
    if (writesThrough(block))
      sink.doubt(
        block,
        'spool',
        'is not set, so acknowledged messages are lost if the machine of the peer reboots, and publishers wait while ' +
          'the peer refuses the connection; a spool keeps the messages',
      );
    else
      sink.doubt(
        block,
        'overflow',
        'block holds publishers of QoS 1 and 2 for as long as no peer takes the frames; ' +
          'a spool or drop_oldest bounds it',
      );
  }
  for (const rule of block.forwards) checkFrame(rule, sink);
  return block.forwards.map((rule) => {
    const asPublished = rule.qos === null;
    const qos = rule.qos ?? (spools ? 2 : 0);
    return { ...sendingRule(effective(FORWARD, rule), sink.at(rule)), qos, asPublished };
  });
}

/** The default delimiter suits a fixed topic. Rules that only inherit `frame = topic` are checked at run time. */
function checkFrame(
  rule: Pick<PubKeys['forwards'][number], 'frame' | 'tag' | 'local_topic' | 'remote_topic'>,
  sink: Sink,
): void {
  needsTag(rule, sink);
  const hasAnyDepth = rule.local_topic.endsWith('#') && rule.remote_topic === '';
  if (rule.frame === 'topic' && hasAnyDepth && sink.written(rule, 'frame') && !sink.written(rule, 'nng_delimiter'))
    sink.doubt(rule, 'frame', 'a peer cannot tell where the topic ends at the delimiter "/": set nng_delimiter = "#"');
}

function needsTag(rule: Pick<SubscriptionKeys, 'frame' | 'tag'>, sink: Sink): void {
  if (rule.frame === 'tag' && rule.tag === '') sink.refuse(rule, 'tag', 'is required with frame = tag');
}

function sendingRule<Rule extends { readonly nngDelimiter: string }>(rule: Rule, source: Position) {
  return { ...rule, nngDelimiter: rule.nngDelimiter || '/', source };
}

function receiving(
  block: SubKeys | PullKeys | PairKeys,
  needed: boolean,
  compat: NngCompat,
  sink: Sink,
): SubscriptionRule[] {
  if (needed && block.subscription.length === 0)
    sink.doubt(block, 'subscription', 'there are no rules, so nothing is published');
  const seen = new Set<string>();
  for (const rule of block.subscription) {
    const { prefix, delimiter } = ruleStart(startOf(rule), rule.nng_delimiter);
    const isTagged = rule.frame === 'tag';
    const start = isTagged ? hexTag(tagBytes(rule.tag)) : `${prefix}\0${delimiter}`;
    // Where the first rule wins, a shorter tag takes the frames of a longer one too.
    const isTaken = isTagged && compat !== 'documented' ? hasPrefixOf(seen, start) : seen.has(start);
    const key = isTagged ? 'tag' : 'remote_topic';
    if (isTaken) sink.doubt(rule, key, 'an earlier rule takes the same frames, so this one never publishes');
    if (rule.enable) seen.add(start);
  }
  return block.subscription.map((rule) => subscriptionRule(rule, compat, sink));
}

function hasPrefixOf(texts: ReadonlySet<string>, text: string): boolean {
  for (let length = text.length; length > 0; length--) if (texts.has(text.slice(0, length))) return true;
  return false;
}

/** remote_topic without one trailing delimiter, and the effective delimiter. */
export function ruleStart(remoteTopic: string, nngDelimiter: string): { prefix: string; delimiter: string } {
  const delimiter = nngDelimiter || '/';
  const prefix = remoteTopic.endsWith(delimiter) ? remoteTopic.slice(0, -delimiter.length) : remoteTopic;
  return { prefix, delimiter };
}

type SubscriptionKeys = SubKeys['subscription'][number];

/** The prefix of the rule's frames. */
function startOf(rule: SubscriptionKeys): string {
  return rule.frame === 'payload' ? '' : rule.remote_topic;
}

function subscriptionRule(rule: SubscriptionKeys, compat: NngCompat, sink: Sink): SubscriptionRule {
  const { prefix, delimiter } = ruleStart(startOf(rule), rule.nng_delimiter);
  needsTag(rule, sink);
  if (rule.frame === 'tag' && rule.keep_tag) checkKeptTag(rule, sink);
  if (rule.frame !== 'topic') {
    // With metadata, the JSON has the topic.
    const lacksTopic = rule.payload !== 'json' || !rule.metadata;
    if (lacksTopic && rule.local_topic === '')
      sink.refuse(rule, 'local_topic', `is required with frame = ${rule.frame}`);
    if (lacksTopic && /\{(?:topic|suffix)\}/.test(rule.local_topic))
      sink.doubt(rule, 'local_topic', `{topic} and {suffix} are empty with frame = ${rule.frame}`);
  } else if (prefix === '') {
    if (compat === '0.25.6')
      sink.doubt(rule, 'remote_topic', 'with compat 0.25.6 a rule without remote_topic never matches');
    else if (delimiter === '/' && rule.local_topic === '') {
      sink.refuse(rule, 'local_topic', 'is required when remote_topic is empty and the delimiter is "/"');
    }
  } else if (rule.local_topic === '' && /[#+\0]/.test(prefix) && filterAsPrefix(prefix) === null) {
    sink.doubt(rule, 'remote_topic', 'without local_topic this becomes a topic, which cannot contain "#" or "+"');
  }
  return { ...effective(SUBSCRIPTION, rule), nngDelimiter: delimiter, source: sink.at(rule) };
}

/** A kept tag is part of the payload for every key that reads it. Only a tag such as {"type": can be read with it. */
function checkKeptTag(rule: SubscriptionKeys, sink: Sink): void {
  const breaksJson = !/^\s*[{[]/.test(Buffer.from(tagBytes(rule.tag)).toString());
  const readers = {
    'payload = base64': rule.payload === 'base64',
    'payload = json': rule.payload === 'json' && breaksJson,
    '{json:} in local_topic': rule.local_topic.includes('{json:') && breaksJson,
    'trace = strip': rule.trace === 'strip',
  };
  for (const [reader, isMisled] of Object.entries(readers))
    if (isMisled) sink.doubt(rule, 'keep_tag', `${reader} would read the tag as part of the payload`);
}

// --- MQTT bridges
// -----------------------------------------------------------------------------------------------------------

/** The normalized address of a URL, used to detect two sockets on the same endpoint. */
export function meetingPoint(url: string): string {
  const scheme = spScheme(url);
  const rest = url.slice(url.indexOf('://') + 3);
  if (LOCAL_SCHEMES.includes(scheme)) return `${scheme}://${rest}`;
  const { host, port, path } = address(rest);
  const any = host === '0.0.0.0' || host === '::' || host === 'localhost' || host === '127.0.0.1' || host === '::1';
  return `${scheme}://${any ? 'here' : host}:${port}${path}`;
}
