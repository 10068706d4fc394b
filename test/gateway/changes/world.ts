// A box in memory for the model of trials: the real machine, its runner and its fall-back, on a disk that records every
// state that it passes through, with a configuration that is only a tree and a gateway that only holds one.

import { Mutex } from '../../../src/core/base/mutex.ts';
import { PluginsFailed } from '../../../src/features/plugins/own-error.ts';
import { checkDeskWay } from '../../../src/gateway/changes/desk-way.ts';
import { startLastGood } from '../../../src/gateway/changes/fallback.ts';
import type { Fallback, KeptDisk } from '../../../src/gateway/changes/machine.ts';
import { checkRevocations } from '../../../src/gateway/changes/patch.ts';
import { propose } from '../../../src/gateway/changes/proposals.ts';
import { digestOf, type KeptStorage } from '../../../src/gateway/changes/saved.ts';
import { type ChangesParts, type Current, Trials, trialRequest } from '../../../src/gateway/changes/trials.ts';
import type { Loaded, Tree } from '../../../src/gateway/config/config.ts';
import { leavesOf, readKept, valueAt, withValue } from '../../../src/gateway/config/keep.ts';
import { type KeptLeaf, lockPath, rulingsOn } from '../../../src/gateway/config/locks.ts';
import { parsePath } from '../../../src/gateway/config/text/hocon.ts';
import { isNull, type ScalarNode, textNode, withNode } from '../../../src/gateway/config/text/node.ts';
import { overridesOf, type Revision } from '../../../src/gateway/edits/edits.ts';
import { invalid, type LoadKept, reasonOf } from '../../../src/gateway/edits/kept.ts';
import type { Author, ChangeResult } from '../../../src/tools/admin/admin.ts';
import { FakeClock } from '../../harness/clock.ts';

/** By key; null removes a block. */
export type Settings = Readonly<Record<string, string | null>>;

const WINDOW_MS = 750;
/** From this edit on, the person's file locks the passwords. */
export const LOCKING_EDIT = 2;
const LOCK = 'auth.password';
const FILES: Settings = {
  'site.bridge': 'up',
  'site.operators.anna.role': 'admin',
  'site.operators.bob.role': 'admin',
  'bridges.mqtt.up.enable': 'true',
  'bridges.mqtt.up.server': 'hub',
  'bridges.mqtt.up.username': 'at-hub',
  'listeners.tcp.enable': 'true',
  'auth.allow_anonymous': 'true',
  'auth.password.old': 'secret',
  'log.format': 'text',
};

/** The model spends most of its time on these. */
const paths = new Map<string, string[]>();
const trees = new Map<string, Tree>();

export function withSettings(tree: Tree, settings: Settings): Tree {
  return Object.entries(settings).reduce(
    (all, [key, value]) => withValue(all, key.split('.'), value ?? undefined),
    tree,
  );
}

export const BASE = withSettings({}, FILES);

/** What the person's nth edit of the main file adds: a user, who replaces the one before. */
export function withEdit(tree: Tree, edit: number): Tree {
  return withValue(tree, ['auth', 'password', `local${edit}`], 'secret');
}

export function at(tree: Tree, key: string): unknown {
  if (!paths.has(key)) paths.set(key, key.split('.'));
  return valueAt(tree, paths.get(key) ?? []);
}

/** Whether the desk's broker accepts the site. */
export function isOnline(tree: Tree): boolean {
  const [server, username] = ['server', 'username'].map((key) => at(tree, `bridges.mqtt.up.${key}`));
  return server !== 'wrong' && username === `at-${server}` && at(tree, 'bridges.mqtt.up.enable') === 'true';
}

export function operatorsOf(tree: Tree): string[] {
  return Object.keys(at(tree, 'site.operators') ?? {});
}

export function remembered<Key extends object, Value>(of: (key: Key) => Value): (key: Key) => Value {
  const values = new WeakMap<Key, Value>();
  return (key) => values.get(key) ?? (values.set(key, of(key)).get(key) as Value);
}

const digestOfTree = remembered((tree: Tree) => digestOf({ tree } as Loaded));

function treeOf(edit: number, text: string, set: readonly string[]): Tree {
  const key = `${edit} ${set} ${text}`;
  if (trees.size > 20_000) trees.clear();
  const read = (tree: Tree, { path, node }: ReturnType<typeof leavesOf>[number]): Tree =>
    withValue(tree, path, isNull(node) ? undefined : (node as ScalarNode).text);
  const tree =
    trees.get(key) ??
    (set.length > 0 ? over(treeOf(edit, text, []), set) : leavesInForce(edit, text).reduce(read, withEdit(BASE, edit)));
  trees.set(key, tree);
  return tree;
}

function leavesInForce(edit: number, text: string): KeptLeaf[] {
  const leaves = leavesOf(readKept('', text));
  if (edit < LOCKING_EDIT) return leaves;
  const files = JSON.stringify(BASE).slice(1, -1);
  const sides = { files: readKept('', files), kept: readKept('', `${files}\n${text}`) };
  const ended = rulingsOn(leaves, [lockPath(LOCK)], sides).filter(({ fate }) => fate !== 'stays');
  return leaves.filter((leaf) => !ended.some((ruling) => ruling.leaves.includes(leaf)));
}

function over(tree: Tree, set: readonly string[]): Tree {
  return set.reduce((all, one) => withValue(all, parsePath(one.split('=')[0]) ?? [], one.split('=')[1]), tree);
}

function loadedOf(tree: Tree, more: object = {}): Loaded {
  const config = { site: { name: 'a' }, remoteChanges: { confirmWithinMs: WINDOW_MS } };
  return { tree, config, ...more } as Loaded;
}

/** What lasts over a power cut, and what is wrong with the machine. */
export class World implements KeptStorage {
  disk: KeptDisk = { text: '', record: {} };
  /** The disk after each write. */
  readonly history: KeptDisk[] = [];
  edit = 0;
  /** The files and ports that cannot be used. */
  broken: readonly string[] = [];
  /** Writes that the disk still takes. */
  room = Number.POSITIVE_INFINITY;

  readonly loadKept = (set: readonly string[] = [], kept?: string, from?: Loaded): Loaded => {
    const snapshot = (from?.snapshot as { edit: number; text: string } | undefined) ?? {
      edit: this.edit,
      text: this.disk.text,
    };
    return loadedOf(treeOf(snapshot.edit, kept ?? snapshot.text, set), { snapshot });
  };

  readonly whyNot = async ({ tree }: Loaded): Promise<string | null> => {
    const listens = at(tree, 'listeners.ws.enable') === 'true';
    const needs = [at(tree, 'auth.acl_file'), listens && at(tree, 'listeners.ws.bind')];
    const lacking = this.broken.find((name) => needs.includes(name));
    return lacking === undefined ? null : `${lacking} cannot be used`;
  };

  readText = async (): Promise<string> => this.disk.text;
  readRecord: KeptStorage['readRecord'] = async () => this.disk.record;
  standIn: KeptStorage['standIn'] = (files, tree) => ({ digest: digestOfTree(files.tree), configuration: tree });
  standsInFor: KeptStorage['standsInFor'] = ({ digest }, files) => digest === digestOfTree(files.tree);

  write: KeptStorage['write'] = async (write) => {
    const removes = 'record' in write ? JSON.stringify(write.record) === '{}' : Object.values(write)[0] === '';
    if (!removes && this.room-- <= 0) throw new Error('the disk is full');
    this.disk = { ...this.disk, ...write };
    this.history.push(this.disk);
  };

  load: KeptStorage['load'] = ({ configuration }, files, without = [], set = []) => {
    const tree = without.reduce((all, path) => withValue(all, path, undefined), configuration as Tree);
    return loadedOf(over(tree, set), { insteadOf: files });
  };

  /** Starts again and again, as a service manager does, until `run` is reached. Throws if the start is refused. */
  start<Result>(run: (loaded: Loaded, fallback?: Fallback) => Promise<Result>): Promise<Result> {
    return new Promise((resolve, reject) => {
      const attempt = async (loaded: Loaded, fallback?: Fallback): Promise<Result> => {
        if (loaded.tree.plugins === 'throws') throw new PluginsFailed('the plugin throws');
        const problem = await this.whyNot(loaded);
        if (problem !== null) throw new Error(problem);
        if (loaded.tree.plugins !== 'exits') return run(loaded, fallback);
        if (this.room <= 0) this.room = Number.POSITIVE_INFINITY;
        resolve(this.start(run));
        return new Promise(() => {});
      };
      startLastGood({ storage: this, load: this.loadKept, whyNot: this.whyNot }, attempt).then(resolve, reject);
    });
  }
}

export interface Asking {
  /** Absent at the box itself. */
  readonly operator?: string;
  readonly needsConfirmation: boolean;
}

/** One gateway in one process. */
export class Process implements Current {
  revision: Revision;
  started: Loaded;
  readonly keptFile = 'kept';
  readonly mutex = new Mutex();
  readonly ok = { value: 1 };
  readonly trials: Trials;
  /** Set once it wants to end: the reason why its trial has failed, or null for a restart. */
  ending: string | null | undefined;
  private readonly world: World;
  private readonly clock = new FakeClock();

  constructor(world: World, loaded: Loaded, fallback?: Fallback) {
    const files = loaded.leftOut?.whole ?? loaded;
    this.world = world;
    this.started = loaded;
    this.revision = { afterRestart: files, set: new Map(), beforeEdits: files, edits: [], effective: loaded };
    const nothing = (): null => null;
    // Those whom the box refused before a change do not count against it.
    const baseline = () => ({ refuses: this.started.tree.plugins === 'refuses' });
    const watch = (past = baseline()) => ({
      ...{ baseline: past, hasWork: false, changed: nothing, started: nothing, restarts: nothing, stop: nothing },
      uplinkProblem: nothing,
      workProblem: () => (baseline().refuses && !past.refuses ? { text: 'refused', isCertain: true } : null),
      hasHeard: (by?: Author) => isOnline(this.tree) && (by === undefined || operatorsOf(this.tree).includes(by.name)),
    });
    const end = (reason: string | null = null): void => {
      this.ending = reason;
    };
    const parts = {
      ...{ clock: this.clock, log: nothing, load: world.loadKept, ready: () => true, fallback },
      health: () => ({ baseline, watch, noteFailedStart: nothing }),
      host: { isSupervised: true, restart: end, fail: end },
    };
    this.trials = new Trials(this, parts as unknown as ChangesParts, world);
  }

  get tree(): Tree {
    return this.revision.effective.tree;
  }

  readonly loadApplied: LoadKept = (set, kept = this.world.disk.text) =>
    this.world.loadKept(set, kept, this.revision.beforeEdits);

  read(
    set: Revision['set'],
    edits: Revision['edits'],
    kept = this.revision.pendingText,
    load: LoadKept = this.world.loadKept,
  ): Revision {
    const files = load(overridesOf(set), kept);
    const off = this.started.leftOut?.closing?.(files.tree) ?? [];
    const loaded = load([...overridesOf(set), ...off], kept);
    const afterRestart = load([], kept, files);
    return { pendingText: kept, afterRestart, set, beforeEdits: files, edits, effective: loaded };
  }

  async change(next: Revision, _?: unknown, decided?: () => Promise<void> | void): Promise<void> {
    const problem = await this.world.whyNot(next.effective);
    if (problem !== null) throw new Error(problem);
    await decided?.();
    this.revision = next;
  }

  apply(next: Revision, options: unknown, decided?: () => Promise<void> | void): Promise<ChangeResult> {
    return this.change(next, options, decided).then(() => ({ ok: true }), this.refuse);
  }

  refuse(error: unknown): ChangeResult {
    return invalid(reasonOf(error));
  }

  /** As changes.ts does it; no settings are a reload. Returns whether it was applied. */
  async ask(settings: Settings, keep: boolean, asking: Asking, isExact = false): Promise<boolean> {
    const { world, revision, trials } = this;
    const [entries, request] = [Object.entries(settings), requestOf(asking)];
    if (entries.length > 0 && trials.hasStandIn) return false;
    const kept = readKept('', revision.pendingText ?? world.disk.text);
    let tree = isExact ? readKept('', '') : kept;
    const set = new Map(revision.set);
    for (const [key, value] of entries) {
      for (const name of set.keys()) if (name.startsWith(key)) set.delete(name);
      if (keep) tree = withNode(tree, key.split('.'), { ...textNode(String(value), tree.at), value });
      else set.set(key, String(value));
    }
    const paths = entries.length === 0 ? undefined : entries.map(([key]) => key.split('.'));
    const proposal = propose(this, { set, edits: [], paths, ...(keep && { keptTree: tree, keeps: 'keys' }) });
    const { next } = proposal;
    const isLocked = (next.beforeEdits.snapshot as unknown as { edit: number }).edit >= LOCKING_EDIT;
    try {
      if (isLocked && entries.some(([key]) => key.startsWith(LOCK))) return false;
      if (isExact) checkRevocations(kept, revision, next, this.loadApplied);
      trials.checkAddition(next);
      if (keep && request.by)
        checkDeskWay(
          this.loadApplied([], revision.pendingText).tree,
          next.afterRestart.tree,
          next.effective.tree,
          request.by,
        );
    } catch {
      return false;
    }
    return (await trials.apply(proposal, request, entries.length === 0, [])).ok;
  }

  async restart(asking: Asking): Promise<boolean> {
    if (this.trials.isUnconfirmed()) return false;
    return this.trials.restart(this.read(new Map(), []), requestOf(asking)).then(
      () => true,
      () => false,
    );
  }

  /** Lets time pass until it wants to end; by default, enough for any trial. */
  async wait(ms = 2 * WINDOW_MS, stepMs = 250): Promise<void> {
    for (let left = ms; left > 0 && this.ending === undefined; left -= stepMs) {
      this.clock.advance(stepMs);
      await this.mutex.idle();
    }
  }
}

function requestOf({ operator, needsConfirmation }: Asking): ReturnType<typeof trialRequest> {
  const by = operator === undefined ? undefined : ({ name: operator, role: 'admin', via: 'uplink' } as const);
  return trialRequest({ by, trial: 'id' }, needsConfirmation ? WINDOW_MS : undefined, WINDOW_MS);
}
