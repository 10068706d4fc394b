// Bridge management for REST, console and `ctl`: validates documents, returns masked views. A change becomes an edit of
// the running configuration (running.ts), and has no effect if it is invalid or cannot be applied. A change to be kept
// is also written to tidegate.d.

import { snakeKeys } from '../../core/base/text/snake-keys.ts';
import type { BridgeOptions, BridgeStatus, BridgeType } from '../../core/bridge/bridge.ts';
import { publishOf } from '../../core/bridge/nng/incoming.ts';
import { buildFrame } from '../../core/bridge/nng/outgoing.ts';
import { ResultTopic } from '../../core/bridge/nng/results.ts';
import { FALLBACK_TOPIC } from '../../core/bridge/nng/rules.ts';
import { SKIP_TEXTS, whySkipped } from '../../core/bridge/nng/selection.ts';
import type { Supervisor } from '../../core/bridge/supervisor.ts';
import type { MqttBridgeConfig } from '../../features/uplinks/keys/config.ts';
import type {
  BridgeControl,
  BridgeRef,
  BridgeView,
  Caution,
  ChangeResult,
  JsonObject,
  ProbeRequest,
  ProbeResult,
  ProbeStep,
  Trial,
  TrialResult,
} from '../../tools/admin/admin.ts';
import { bridgePath } from '../bridging.ts';
import { writtenDocument } from '../config/as-written.ts';
import type {
  ForwardRuleConfig,
  NngBridgeConfig,
  NngCompat,
  NngReqConfig,
  SubscriptionRule,
} from '../config/bridges.ts';
import type { Config, Loaded, Tree } from '../config/config.ts';
import {
  documentOf,
  type Read,
  readForward,
  readMqttBridge,
  readNng,
  readReqRule,
  readSubscription,
} from '../config/documents.ts';
import { flagNode, same, valueAt } from '../config/keep.ts';
import { blockNode, nodeAt, withNode } from '../config/text/node.ts';
import { isTree } from '../config/tree.ts';
import { type Edit, type EditedBlock, type Editor, withNamed } from '../edits/edits.ts';
import { planBridge, planRemoval } from '../edits/kept-block.ts';
import { mqttBridgeOptions } from '../options.ts';
import type { StallsPart } from '../stalls/part.ts';

type BridgeConfig = NngBridgeConfig | MqttBridgeConfig;
type SendingRule = ForwardRuleConfig | NngReqConfig['work' | 'requests'][number];

/** Limit on concurrent connection tests. */
const MOST_PROBES = 4;

const MISSING = { ok: false, why: 'missing' } as const;

/** The bridge type of a reference; null = none. */
function typeOf(ref: BridgeRef): BridgeType | null {
  return ref.kind === 'mqtt' ? 'mqtt' : ref.direction;
}

/** Stands for {job_id} when a rule is tested. */
const SAMPLE_JOB_ID = 'JOBID';

export class BridgesControl implements BridgeControl {
  /** null until the bridges have started. */
  private readonly supervisor: () => Supervisor | null;
  private readonly editor: Editor;
  private readonly stalls: StallsPart;
  private probing = 0;

  constructor(supervisor: () => Supervisor | null, editor: Editor, stalls: StallsPart) {
    this.stalls = stalls;
    this.supervisor = supervisor;
    this.editor = editor;
  }

  private get compat(): NngCompat {
    return this.editor.loaded.config.bridges.nng.compat;
  }

  *list(): Iterable<BridgeView> {
    for (const status of this.supervisor()?.list() ?? []) yield this.view(status);
  }

  get(ref: BridgeRef): BridgeView | undefined {
    const type = typeOf(ref);
    const status = type === null ? undefined : this.supervisor()?.get(type, ref.name);
    return status === undefined ? undefined : this.view(status);
  }

  add(ref: BridgeRef, document: JsonObject, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    return this.put(ref, document, true, keep, caution);
  }

  change(ref: BridgeRef, document: JsonObject, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    return this.put(ref, document, false, keep, caution);
  }

  async remove(ref: BridgeRef, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    const type = typeOf(ref);
    if (type === null) return MISSING;
    const { name } = ref;
    const path = bridgePath(type, name);
    return this.editor.edit(`${type} ${name} removed`, keep, caution, (running) => {
      if (blockOf(running, type, name) === null) return MISSING;
      const edit = editOf(type, name, null);
      return {
        edit,
        plan: (kept, load) =>
          planRemoval('bridge', path, kept, load, (next) => editOf(type, name, blockOf(next, type, name))),
      };
    });
  }

  async switch(ref: BridgeRef, enable: boolean, keep = false, caution: Caution = {}): Promise<ChangeResult> {
    const type = typeOf(ref);
    if (type === null) return MISSING;
    const { name } = ref;
    const path = bridgePath(type, name);
    return this.editor.edit(`${type} ${name} ${enable ? 'enabled' : 'disabled'}`, keep, caution, (running) => {
      const block = blockOf(running, type, name);
      if (block === null) return MISSING;
      const document = this.editor.documentAt(path);
      const node = document === null ? null : withNode(document, ['enable'], flagNode(enable));
      const wanted = { ...block.tree, enable };
      const switched = { value: { ...block.value, enable }, tree: wanted, masked: { ...block.masked, enable }, node };
      return {
        edit: editOf(type, name, switched),
        plan: (kept, load) => {
          const now = valueAt(load([]).tree, path);
          const inFiles = isTree(now) && same({ ...now, enable }, wanted);
          // If the running bridge differs from the files, persist its whole block.
          if (!inFiles && node !== null) return planBridge({ type, name, node, wanted }, kept, load);
          const tree = withNode(kept, [...path, 'enable'], flagNode(enable));
          return { tree, holds: (next) => same(valueAt(next.tree, path), wanted) };
        },
      };
    });
  }

  written(ref: BridgeRef): JsonObject {
    const type = typeOf(ref);
    const { writtenBridges } = this.editor.revision.beforeEdits;
    const block = type === null ? null : blockOf(this.editor.loaded, type, ref.name);
    if (type === null || block === null) return {};
    const path = bridgePath(type, ref.name);
    const inFiles = writtenBridges && nodeAt(writtenBridges, path.slice(1));
    const source = this.editor.documentAt(path) ?? inFiles;
    // `ctl bridge disable` changes no file.
    const switched = source?.kind === 'block' ? withNode(source, ['enable'], flagNode(block.value.enable)) : source;
    return writtenDocument(type, switched, block.tree, block.masked) as JsonObject;
  }

  test(trial: Trial): TrialResult {
    const [{ list }, tree] = [trial, trial.rule as Tree];
    if (trial.direction === 'sub')
      return judged(readSubscription(tree, this.compat), (rule) => this.tryFrame(rule, trial));
    const read = list === undefined ? readForward(tree, this.compat) : readReqRule(list, tree, this.compat);
    return judged<SendingRule>(read, (rule) => this.tryMessage(rule, trial));
  }

  private tryMessage(rule: SendingRule, trial: Trial): TrialResult {
    const { list } = trial;
    const skipped = whySkipped(rule, '', { ...trial, origin: { bridge: null } });
    if (skipped !== null) return { ok: true, matched: false, reason: SKIP_TEXTS[skipped] };
    return {
      ok: true,
      matched: true,
      direction: 'pub',
      frame: buildFrame(rule, this.compat, {
        ...trial,
        qos: list === undefined && 'qos' in rule && rule.qos < trial.qos ? rule.qos : trial.qos,
        timeMs: Date.now(),
        jobId: list === 'work' ? SAMPLE_JOB_ID : undefined,
      }),
      ...('resultTopic' in rule && {
        result: { topic: new ResultTopic(rule).of(trial.topic), qos: rule.resultQos, retain: rule.resultRetain },
      }),
    };
  }

  private tryFrame(rule: SubscriptionRule, trial: Trial): TrialResult {
    if (!rule.enable) return { ok: true, matched: false, reason: SKIP_TEXTS.disabled };
    const made = publishOf(rule, this.compat, trial.frame, trial.type === 'sub');
    if (typeof made === 'string') return { ok: true, matched: false, reason: made };
    const payload = made.bytes.subarray(made.start, made.end);
    const isFallback =
      this.compat === '0.25.5' && made.topic === FALLBACK_TOPIC && payload.length === trial.frame.length;
    const own = isFallback ? { qos: 0, retain: false } : rule;
    const [qos, retain] = [made.described?.qos ?? own.qos, made.described?.retain ?? own.retain];
    const traceparent = made.properties?.userProperties?.find(([name]) => name === 'traceparent')?.[1];
    const trace = traceparent === undefined ? {} : { traceparent };
    return { ok: true, matched: true, direction: 'sub', topic: made.topic, payload, qos, retain, ...trace };
  }

  async probe({ ref, document, publishTo }: ProbeRequest): Promise<ProbeResult> {
    const type = typeOf(ref);
    if (type === null) return { ok: false, why: 'missing' };
    const running = this.supervisor()?.get(type, ref.name) ?? null;
    let options = running?.options ?? null;
    if (document !== null) {
      const current = blockOf(this.editor.loaded, type, ref.name)?.tree ?? null;
      const read = this.read(type, ref.name, document as Tree, current);
      if (!read.ok) return { ok: false, why: 'invalid', problems: read.problems };
      options = 'protoVer' in read.value ? mqttBridgeOptions(read.value) : read.value;
    }
    if (options === null) return { ok: false, why: 'missing' };
    if (this.probing >= MOST_PROBES) return { ok: false, why: 'busy' };
    this.probing++;
    try {
      return { ok: true, steps: await probeBridge(options, running, publishTo, this.supervisor()?.list() ?? []) };
    } finally {
      this.probing--;
    }
  }

  private async put(
    ref: BridgeRef,
    document: JsonObject,
    isNew: boolean,
    keep: boolean,
    caution: Caution,
  ): Promise<ChangeResult> {
    const type = typeOf(ref);
    if (type === null) return MISSING;
    const { name } = ref;
    return this.editor.edit(`${type} ${name} ${isNew ? 'added' : 'changed'}`, keep, caution, (running) => {
      const current = blockOf(running, type, name)?.tree ?? null;
      const read = this.read(type, name, document as Tree, isNew ? null : current);
      if (!read.ok) return { ok: false, why: 'invalid', problems: read.problems };
      if (isNew !== (current === null)) return isNew ? { ok: false, why: 'exists' } : MISSING;
      const node = read.node.kind === 'block' ? read.node : blockNode(read.node.at);
      return {
        edit: editOf(type, name, { ...read, node }),
        plan: (kept, load) => planBridge({ type, name, node, wanted: read.tree }, kept, load),
        warnings: read.warnings,
      };
    });
  }

  private read(type: BridgeType, name: string, document: Tree, current: Tree | null): Read<BridgeConfig> {
    if (type === 'mqtt') return readMqttBridge(name, document, current);
    return readNng(type, name, document, this.compat, current);
  }

  private view(status: BridgeStatus): BridgeView {
    const { options: _, type, name, enabled, state, lastError, clientId, ...rest } = status;
    const config = blockOf(this.editor.loaded, type, name)?.masked ?? {};
    return {
      kind: type === 'mqtt' ? 'mqtt' : 'nng',
      direction: type === 'mqtt' ? null : type,
      name,
      enabled,
      state,
      lastError: lastError ?? this.stalls.warningOf(status),
      config: config as JsonObject,
      document: documentOf(type, config) as JsonObject,
      status: snakeKeys({ ...rest, ...this.stalls.progressOf(status), effectiveClientid: clientId }) as JsonObject,
    };
  }
}

/** Tries a rule if it is valid, and adds its warnings. */
function judged<Rule>(read: Read<Rule>, tryOut: (rule: Rule) => TrialResult): TrialResult {
  if (!read.ok) return { ok: false, problems: read.problems };
  return { ...tryOut(read.value), ...(read.warnings.length > 0 && { warnings: read.warnings }) };
}

/** Loads the probe code on first use. */
async function probeBridge(
  options: BridgeOptions,
  running: BridgeStatus | null,
  publishTo: string | null,
  all: readonly BridgeStatus[],
): Promise<readonly ProbeStep[]> {
  if (options.type !== 'mqtt')
    return (await import('../../features/connection-test/nng.ts')).probeNngBridge(options, running);
  const { existingUplink } = await import('../../features/connection-test/existing.ts');
  const existing = all.flatMap((one) => (one.options.type === 'mqtt' ? existingUplink(one.options, one) : []));
  return (await import('../../features/connection-test/probe.ts')).probeMqttBridge(options, publishTo, existing);
}

function bridgesOf({ bridges }: Config, type: BridgeType): readonly BridgeConfig[] {
  return type === 'mqtt' ? bridges.mqtt : bridges.nng[type];
}

/** A bridge as a configuration has it; null if it has none of this name. */
function blockOf(loaded: Loaded, type: BridgeType, name: string): EditedBlock<BridgeConfig> | null {
  const value = bridgesOf(loaded.config, type).find((bridge) => bridge.name === name);
  const [tree, masked] = [loaded.tree, loaded.masked].map((whole) => valueAt(whole, bridgePath(type, name)));
  if (value === undefined) return null;
  return { value, tree: isTree(tree) ? tree : {}, masked: isTree(masked) ? masked : {}, node: null };
}

/** Adds or replaces a bridge; null removes it. */
function editOf(type: BridgeType, name: string, block: EditedBlock<BridgeConfig> | null): Edit {
  return {
    path: bridgePath(type, name),
    block,
    config: (config) => {
      const { bridges } = config;
      const list = withNamed(bridgesOf(config, type), name, block?.value ?? null);
      const own = type === 'mqtt' ? { [type]: list } : { nng: { ...bridges.nng, [type]: list } };
      return { ...config, bridges: { ...bridges, ...own } as Config['bridges'] };
    },
  };
}
