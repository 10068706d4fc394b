// A bridge's flow diagram with live rates: MQTT side, rules, and NNG peers or remote broker.
import type { ComponentChildren } from 'preact';
import { bytes, count } from '../lib/format.ts';
import { DEFAULT_DELIMITER } from '../lib/frame.ts';
import { flows } from '../lib/live.ts';
import { trackKey, tracksOf, type Way } from '../lib/tracks.ts';
import type { BridgeActivity, ReqList, Rule } from '../lib/types.ts';
import { answerText, t } from '../lib/words.ts';

/** In a req bridge, a rule comes with its list and its place there. */
export type DrawnRule = Rule & { readonly list?: ReqList; readonly place?: number };

interface ArrowProps {
  readonly rate: number | null;
  readonly back?: boolean;
  readonly both?: boolean;
}

function Arrow({ rate, back = false, both = false }: ArrowProps) {
  const moving = rate !== null && rate > 0;
  return (
    <div class={`arrow${moving ? ' moving' : ''}${back ? ' back' : ''}${both ? ' both' : ''}`} aria-hidden="true">
      <i />
    </div>
  );
}

function Node({ kind, label, children }: { kind: string; label: string; children: ComponentChildren }) {
  return (
    <div class={`flow-node ${kind}`}>
      <span class="flow-label">{label}</span>
      {children}
    </div>
  );
}

function Topic({ text, empty }: { readonly text: string | undefined; readonly empty: string }) {
  return text === undefined || text === '' ? <em>{empty}</em> : <code>{text}</code>;
}

function hasTopic({ frame = 'topic' }: Rule): boolean {
  return frame === 'topic';
}

/** What a frame looks like under this rule. */
function FramePattern({ rule }: { readonly rule: Rule }) {
  if (!hasTopic(rule)) {
    return (
      <code class="pattern">
        {rule.frame === 'tag' && <span class="part-tag">{rule.tag}</span>}
        {rule.trace === 'add' && <span class="part-trace">{t('trace header')}</span>}
        <span class="part-payload">{t('payload')}</span>
      </code>
    );
  }
  return (
    <code class="pattern">
      <span class="part-topic">{rule.remote_topic || t('topic')}</span>
      <span class="part-delimiter">{rule.nng_delimiter || DEFAULT_DELIMITER}</span>
      <span class="part-payload">{t('payload')}</span>
    </code>
  );
}

function ResultOf({ rule: { result_topic: topic, result_qos: qos } }: { readonly rule: Rule }) {
  if (!topic) return <span class="muted">{t('no result is published')}</span>;
  return (
    <span class="muted">
      {t('result on')} <code>{topic}</code> QoS {qos}
    </span>
  );
}

interface RowProps {
  readonly bridge: BridgeActivity;
  readonly way: Way;
  readonly rule: DrawnRule;
  readonly index: number;
  /** The remote side is on the left, so rows start there. */
  readonly mirrored: boolean;
}

/** The rule's node between the two sides: the frame format, or the topic at the remote broker. */
function RuleNode({ bridge, way, rule, index }: RowProps) {
  const label = t('Rule {n}', { n: (rule.place ?? index) + 1 }) + (rule.list === undefined ? '' : ` · ${rule.list}`);
  if (bridge.kind === 'mqtt') {
    return (
      <Node kind="rule" label={label}>
        <Topic text={rule.remote_topic} empty={t('the same topic')} />
      </Node>
    );
  }
  return (
    <Node kind="rule" label={label}>
      <FramePattern rule={rule} />
      {rule.list === 'work' && <ResultOf rule={rule} />}
      {way === 'in' && hasTopic(rule) && (
        <span class="muted">{t('match: {n}', { n: String(rule.match ?? 'prefix') })}</span>
      )}
    </Node>
  );
}

function Figures({ bridge, way, index }: RowProps) {
  const series = flows.get(trackKey(bridge, way, index));
  const counters = tracksOf(bridge).find((track) => track.way === way && track.counters.index === index)?.counters;
  const rate = series?.rate('forwarded') ?? null;
  const total = series?.latest('forwarded') ?? counters?.forwarded ?? 0;
  return (
    <div class="flow-rate">
      <b>{rate === null ? '–' : count(rate)}</b>
      <span class="muted">/s</span>
      <span class="muted">{t('{n} in total', { n: count(total) })}</span>
      {Object.entries(counters?.dropped ?? {}).map(([reason, n]) => (
        <span key={reason} class="warn-text">
          {t('{n} dropped: {reason}', { n: count(n), reason })}
        </span>
      ))}
    </div>
  );
}

function RuleRow(props: RowProps) {
  const { bridge, way, rule, index, mirrored } = props;
  const off = rule.enable === false || !bridge.enable;
  const rate = off ? null : (flows.get(trackKey(bridge, way, index))?.rate('forwarded') ?? null);
  const empty = bridge.kind === 'mqtt' ? t('the same topic') : t('topic of the frame');
  const mqtt = (
    <Node kind="mqtt" label="MQTT">
      <Topic text={rule.local_topic} empty={empty} />
      <span class="muted">QoS {rule.qos ?? t('unchanged')}</span>
    </Node>
  );
  return (
    <li class={off ? 'flow-row off' : 'flow-row'}>
      {mirrored ? <RuleNode {...props} /> : mqtt}
      <Arrow rate={rate} back={way === 'in' && !mirrored} />
      {mirrored ? mqtt : <RuleNode {...props} />}
      <Figures {...props} />
    </li>
  );
}

/** Messages per second over all rules of a bridge. */
function totalRate(bridge: BridgeActivity): number {
  return tracksOf(bridge).reduce((sum, { key }) => sum + (flows.get(key)?.rate('forwarded') ?? 0), 0);
}

/** Frames queued for a peer, if any. */
function Waiting({ bridge }: { readonly bridge: BridgeActivity }) {
  const frames = Math.max(bridge.waiting?.frames ?? 0, bridge.waiting?.spooled ?? 0) + (bridge.remote?.queued ?? 0);
  return frames === 0 ? null : <span class="warn-text small">{t('{n} waiting', { n: count(frames) })}</span>;
}

/** The traffic with a remote broker, as a metered line counts it. */
function WireBytes({ bridge: { remote } }: { readonly bridge: BridgeActivity }) {
  if (remote === undefined) return null;
  const figures = { sent: bytes(remote.sent_bytes ?? 0), received: bytes(remote.received_bytes ?? 0) };
  return <span class="muted small">{t('On the wire: {sent} sent, {received} received', figures)}</span>;
}

function Ends({ bridge, addresses }: { readonly bridge: BridgeActivity; readonly addresses: readonly string[] }) {
  const peers = bridge.peers ?? [];
  const remote = bridge.kind === 'mqtt';
  return (
    <div class="flow-ends">
      <span class="flow-label">{remote ? t('Remote broker') : 'NNG'}</span>
      {(bridge.endpoints ?? []).length === 0 &&
        addresses.map((url) => (
          <div key={url} class="flow-end">
            <code>{url}</code>
            {!bridge.enable && <span class="muted">{t('disabled')}</span>}
          </div>
        ))}
      {(bridge.endpoints ?? []).map((end) => (
        <div key={end.url} class="flow-end">
          <code>{end.bound ?? end.url}</code>
          <span class={end.last_error === null ? 'muted' : 'bad-text'}>
            {end.last_error === null ? t(end.state) : answerText(end.last_error)}
          </span>
        </div>
      ))}
      {!remote && <span class={peers.length > 0 ? 'peers some' : 'peers'}>{t('{n} peers', { n: peers.length })}</span>}
      <Waiting bridge={bridge} />
      <WireBytes bridge={bridge} />
    </div>
  );
}

export function Flow({
  bridge,
  addresses,
  forwards,
  subscription,
}: {
  readonly bridge: BridgeActivity;
  /** Shown when there are no endpoints. */
  readonly addresses: readonly string[];
  readonly forwards: readonly DrawnRule[];
  readonly subscription: readonly Rule[];
}) {
  // A receive-only bridge also reads left to right: peers first.
  const mirrored = forwards.length === 0 && subscription.length > 0;
  const rate = bridge.enable ? totalRate(bridge) : null;
  const rows = (
    <ol class="flow-rules">
      {forwards.map((rule, i) => (
        <RuleRow key={`out${i}`} bridge={bridge} way="out" rule={rule} index={i} mirrored={false} />
      ))}
      {subscription.map((rule, i) => (
        <RuleRow key={`in${i}`} bridge={bridge} way="in" rule={rule} index={i} mirrored={mirrored} />
      ))}
    </ol>
  );
  return (
    <div class={mirrored ? 'flow sub' : 'flow pub'}>
      {mirrored ? <Ends bridge={bridge} addresses={addresses} /> : rows}
      <Arrow rate={rate} both={forwards.length > 0 && subscription.length > 0} />
      {mirrored ? rows : <Ends bridge={bridge} addresses={addresses} />}
    </div>
  );
}
