// Trials and the way back, as one pure state machine: step() takes a state and an event, and writesOf() says how the
// disk follows. trials.ts runs it in a gateway, and fallback.ts before there is one. Invariants:
//  - There is one thing to go back to: the newest confirmed configuration. A key that requires a restart is confirmed
//    by the first start that passes with it. Nothing older is stored, so going back cannot undo a revocation.
//    Plugins are confirmed when they are kept. If they fail, the gateway starts closed (left-out.ts).
//  - The disk holds only what was to be kept. A change without `keep` never reaches the machine.
//    The exception is a revoked console login (logins.ts), which reaches every way back at once, outside any trial.
//  - 50-console.conf gets a change that is on trial only when that is confirmed, or just before its restart.
//  - After any prefix of the writes of a step, a start runs the configuration from before the step or from after it.
import { createHash } from 'node:crypto';
import type { Baseline } from '../../features/sites/part/watch.ts';
import { changesPlugins, waitingSections, withRestartKeysOf } from './restart-keys.ts';
import { type ConfigTrial, extended, judged, type Look, newTrial, type TrialRequest } from './trial.ts';

/** As in RAUC: a power cut or two must not cost a change. */
const MOST_CRASHES = 3;
const INTERRUPTED = 'the gateway restarted before the change was confirmed';
/** Their older values may let more people in, so only a trial that somebody has asked for takes them back. */
const SERVERS: readonly string[] = ['http_server', 'metrics'];

const MEMBERS = ['kept', 'files', 'loss'] as const;

/** The record: where the newest confirmed configuration differs from the files. Empty while there is no difference. */
export interface WayBack {
  readonly kept?: UntriedKept;
  readonly files?: StandIn;
  /** Why a start has taken changes back. It stays until somebody reloads or keeps a change. */
  readonly loss?: string;
}

/** How the next start is judged. */
export interface StartTerms {
  /** How the site has worked; null if the gateway is not a site. */
  readonly baseline: Baseline | null;
  readonly allowLockout: boolean;
  /** The request that has asked for a restart on trial. */
  readonly trial?: TrialRequest;
}

/** 50-console.conf has changes with which no start has passed yet. */
export interface UntriedKept extends StartTerms {
  /** Its text without them. */
  readonly confirmed: string;
  /** Of the text with them, and of the one before it. Any other text is a person's, and voids this. */
  readonly digests: readonly string[];
  /** Starts with them that have not ended in good order. */
  readonly crashes: number;
  /** `confirmed` has plugins with which no start has passed. */
  readonly hasNewPlugins?: true;
}

/** Files that a person has edited were applied on trial. They are never rewritten, so something must stand in. */
export interface StandIn {
  /** Of the files. Once they say anything else, they are in force again. */
  readonly digest: string;
  /** Of the files before a revocation was saved, in case the power fails between the two writes. */
  readonly earlierDigest?: string;
  readonly configuration: unknown;
  /** Of the gateway that took the digest; 0.4.0 left this out. */
  readonly version?: string;
}

export interface KeptDisk {
  /** 50-console.conf; "" if it does not exist. */
  readonly text: string;
  readonly record: WayBack;
  /** 50-console.conf.failed, if this process has a text for it. */
  readonly failed?: string;
}

/** Replaces one file atomically. */
export type KeptWrite = { readonly text: string } | { readonly record: WayBack } | { readonly failed: string };

/** What takes the place of 50-console.conf at a start. */
export interface Fallback {
  readonly kept: string;
  /** The text that it replaces. */
  readonly failed: string;
  /** Why that is not used; null if it only holds the certificate of another box. */
  readonly reason: string | null;
  /** The id of the trial that has asked for the start. */
  readonly trial?: string;
}

/** `Previous` is a running configuration, which the machine only holds. */
export interface TrialsState<Previous = unknown> {
  readonly disk: KeptDisk;
  readonly trial: ConfigTrial<Previous> | null;
  /** The last trial, if it was taken back. */
  readonly reverted?: { readonly id: string; readonly reason: string };
}

export type TrialEvent<Previous = unknown> =
  /** 50-console.conf has been read. */
  | { readonly kind: 'read'; readonly text: string }
  /** A process is about to start the gateway, and has not crashed. */
  | { readonly kind: 'booting' | 'survived' }
  /** The gateway runs. `request` is for the trial of a start that nobody has asked for; null if it cannot be judged. */
  | {
      readonly kind: 'started';
      readonly fallback?: Fallback;
      readonly files?: StandIn;
      readonly request: TrialRequest | null;
      readonly nowMs: number;
    }
  | { readonly kind: 'began'; readonly request: TrialRequest; readonly previous: Previous; readonly nowMs: number }
  /** The trial is about to apply the files as they are now. `files` is absent if nobody has edited them. */
  | { readonly kind: 'rereading'; readonly files?: StandIn }
  /** A request has added to the trial. */
  | { readonly kind: 'changed'; readonly request: TrialRequest; readonly isAct: boolean; readonly nowMs: number }
  | { readonly kind: 'phase'; readonly phase: ConfigTrial['phase'] }
  | { readonly kind: 'looked'; readonly look: Look; readonly nowMs: number }
  | { readonly kind: 'postponed'; readonly endMs: number }
  /** The trial goes on in the next process, which is to run `text`. */
  | { readonly kind: 'restarting'; readonly text?: string; readonly files?: StandIn; readonly terms: StartTerms }
  /** The trial has passed, or a change needs none. `text` is absent if nothing is kept. */
  | {
      readonly kind: 'confirmed';
      readonly text?: string;
      readonly terms: StartTerms;
      readonly hasReadFiles: boolean;
      readonly isAct: boolean;
    }
  /** A console login has been taken away. These are the texts and the stand-in without it. */
  | { readonly kind: 'revoked'; readonly text: string; readonly confirmed: string; readonly files?: StandIn }
  /** The trial has another configuration to go back to. */
  | { readonly kind: 'rebased'; readonly previous: Previous }
  /** The previous configuration runs again. `reason` is null if the trial has ended without a verdict. */
  | { readonly kind: 'ended'; readonly reason: string | null; readonly files?: StandIn };

export function digestOfText(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

export function step<Previous>(state: TrialsState<Previous>, event: TrialEvent<Previous>): TrialsState<Previous> {
  const { disk, trial } = state;
  const { kept, files, loss } = disk.record;
  const noting = (members: WayBack): TrialsState<Previous> => ({ ...state, disk: withRecord(disk, members) });
  const trying = (members: Partial<ConfigTrial<Previous>>) => trial && { ...trial, ...members };
  switch (event.kind) {
    case 'read': {
      const isOurs = kept?.digests.includes(digestOfText(event.text));
      return { ...state, disk: withRecord({ ...disk, text: event.text }, { kept: isOurs ? kept : undefined }) };
    }
    case 'booting':
      return noting({ kept: kept && { ...kept, crashes: kept.crashes + 1 } });
    case 'survived':
      // A restart on trial gets one start, however that ends.
      return kept === undefined || kept.trial !== undefined ? state : noting({ kept: { ...kept, crashes: 0 } });
    case 'started':
      return started(disk, event);
    case 'began':
      return { disk, trial: newTrial(event.request, event.previous, event.nowMs) };
    case 'rereading':
      return { ...noting({ files: event.files }), trial: trying({ hasReadFiles: true }) };
    case 'changed':
      return { ...state, trial: trial && extended(trial, event.request, event.isAct, event.nowMs) };
    case 'phase':
      return { ...state, trial: trying({ phase: event.phase }) };
    case 'looked':
      return { ...state, trial: trial && judged(trial, event.look, event.nowMs) };
    case 'postponed':
      return { ...state, trial: trying({ endMs: event.endMs, since: null, verdict: null }) };
    case 'restarting': {
      const { text = disk.text, terms } = event;
      const untried = {
        ...terms,
        hasNewPlugins: kept?.hasNewPlugins,
        confirmed: confirmedText(disk),
        digests: digestsOf(text, disk),
        crashes: 0,
      };
      return { ...state, disk: withRecord({ ...disk, text }, { kept: untried, files: event.files }) };
    }
    case 'confirmed': {
      const isStart = trial?.previous === null;
      const rest = withRecord(disk, {
        kept: isStart ? undefined : kept,
        files: isStart || event.hasReadFiles ? undefined : files,
        loss: event.isAct || (isStart && !trial.isUnasked) ? undefined : loss,
      });
      if (event.text === undefined) return { ...state, trial: null, disk: rest };
      return {
        ...state,
        trial: null,
        disk: keeping(rest, event.text, event.terms, changesPlugins(disk.text, event.text)),
      };
    }
    case 'revoked': {
      const { text, confirmed } = event;
      const untried = kept && { ...kept, confirmed, digests: digestsOf(text, disk) };
      return { ...state, disk: withRecord({ ...disk, text }, { kept: untried, files: event.files }) };
    }
    case 'rebased':
      return { ...state, trial: trying({ previous: event.previous }) };
    case 'ended': {
      const { reason } = event;
      const reverted = trial === null || reason === null ? state.reverted : { id: trial.request.id, reason };
      return { disk: withRecord(disk, { files: event.files }), trial: null, reverted };
    }
  }
}

/** The writes that take the disk from one state to the next, in their order. */
export function writesOf(from: KeptDisk, to: KeptDisk): KeptWrite[] {
  const recording = (was: WayBack, record: WayBack): KeptWrite[] =>
    MEMBERS.every((name) => isSame(was[name], record[name])) ? [] : [{ record }];
  if (from.text === to.text) return recording(from.record, to.record);
  // The record gains before the text changes, and loses after that.
  const { kept = from.record.kept, files = from.record.files, loss = from.record.loss } = to.record;
  // A trial that has failed stays on record for as long as its text is there.
  const failed = to.failed === from.text && from.record.kept?.trial && !kept?.trial ? from.record.kept : undefined;
  const during = {
    kept: failed ? { ...failed, digests: [failed.digests[0], ...digestsOf(to.text, from)] } : kept,
    files,
    loss,
  };
  return [
    ...(to.failed === undefined || to.failed === from.failed ? [] : [{ failed: to.failed }]),
    ...recording(from.record, during),
    { text: to.text },
    ...recording(during, to.record),
  ];
}

/** What a start tries, in this order. An entry without `kept` is 50-console.conf as it is. */
export interface StartPlan {
  readonly attempts: readonly { readonly kept?: string }[];
  /** Why the file is not tried first. */
  readonly reason: string | null;
}

/** @param isCounted the disk has recorded this start; otherwise a restart on trial could get any number of them */
export function planOf(disk: KeptDisk, isCounted: boolean): StartPlan {
  const { text, record } = disk;
  const { kept } = record;
  if (kept === undefined) return { attempts: [{}], reason: null };
  if (kept.trial !== undefined) {
    const back = { kept: kept.confirmed };
    if (!isCounted && kept.crashes === 0) return { attempts: [back], reason: 'tidegate.d cannot be written' };
    const isFresh = kept.crashes === 0 && kept.digests[0] === digestOfText(text);
    return isFresh ? { attempts: [{}, back], reason: null } : { attempts: [back], reason: INTERRUPTED };
  }
  const suspects = suspectsOf(disk);
  const without = (sections: readonly string[]) => ({ kept: withRestartKeysOf(kept.confirmed, text, sections) });
  const all = without(suspects);
  if (suspects.length > 0 && kept.crashes >= MOST_CRASHES)
    return { attempts: [all, {}], reason: `the gateway has crashed ${kept.crashes} times since its change` };
  const backs = [...suspects.map((section) => without([section])), ...(suspects.length > 1 ? [all] : [])];
  return { attempts: [{}, ...backs], reason: null };
}

/** The kept changes that a start is to run if the trial fails now. */
export function confirmedText({ text, record }: KeptDisk): string {
  return record.kept?.confirmed ?? text;
}

/** Why a start must do without the plugins; null if it may try them. Other suspects get their turn first. */
export function pluginCrashes(disk: KeptDisk): string | null {
  const { hasNewPlugins, crashes = 0 } = disk.record.kept ?? {};
  const isGivenUp = hasNewPlugins && crashes >= MOST_CRASHES + Math.min(1, suspectsOf(disk).length);
  return isGivenUp ? `the gateway has crashed ${crashes} times with them` : null;
}

/** The sections that a start may take back by itself. */
function suspectsOf(disk: KeptDisk): string[] {
  return waitingSections(confirmedText(disk), disk.text).filter((name) => !SERVERS.includes(name));
}

function started<Previous>(
  found: KeptDisk,
  { fallback, files, request, nowMs }: Extract<TrialEvent, { kind: 'started' }>,
): TrialsState<Previous> {
  let disk = withRecord(found, { files });
  let reverted: TrialsState['reverted'];
  if (fallback !== undefined) {
    const { baseline = null, allowLockout = false } = found.record.kept ?? {};
    const { kept, failed, reason, trial: id = '' } = fallback;
    disk = keeping({ ...disk, failed }, kept, { baseline, allowLockout });
    if (reason !== null) [disk, reverted] = [withRecord(disk, { loss: reason }), { id, reason }];
  }
  const asked = disk.record.kept?.trial;
  if (asked !== undefined) return { disk, trial: newTrial<Previous>(asked, null, nowMs) };
  if (request === null) return { disk, trial: null, reverted };
  if (suspectsOf(disk).length === 0 && !disk.record.kept?.hasNewPlugins)
    return { disk: withRecord(disk, { kept: undefined }), trial: null, reverted };
  return { disk, trial: { ...newTrial<Previous>(request, null, nowMs), isUnasked: true }, reverted };
}

/** Everything in `text` is confirmed, except the keys that wait for a restart. */
function keeping(disk: KeptDisk, text: string, terms: StartTerms, addsPlugins = false): KeptDisk {
  const hasNewPlugins = addsPlugins || disk.record.kept?.hasNewPlugins;
  const confirmed = withRestartKeysOf(confirmedText(disk), text);
  const kept =
    confirmed === text && !hasNewPlugins
      ? undefined
      : { ...terms, hasNewPlugins, confirmed, digests: digestsOf(text, disk), crashes: 0 };
  return withRecord({ ...disk, text }, { kept });
}

function digestsOf(text: string, before: KeptDisk): string[] {
  return [text, before.text].map(digestOfText);
}

function withRecord(disk: KeptDisk, members: WayBack): KeptDisk {
  return { ...disk, record: { ...disk.record, ...members } };
}

function isSame(a: unknown, b: unknown): boolean {
  return a === b || JSON.stringify(a) === JSON.stringify(b);
}
