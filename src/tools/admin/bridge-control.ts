// Run-time bridge control for REST and console: views, documents, trials, connection tests. Types only, for admin.ts;
// web/bridges.ts implements them. Secrets in views are masked.

import type { BridgeState } from '../../core/bridge/bridge.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import type { CertificateFacts } from '../../core/transport/transport.ts';
import type { ApiProblem, Caution, ChangeResult, JsonObject } from './document.ts';

/** Names of the blocks of bridges.nng. */
export type NngDirection = 'pub' | 'sub' | 'push' | 'pull' | 'pair' | 'req' | 'rep';
export interface BridgeRef {
  readonly kind: 'nng' | 'mqtt';
  /** Its block in bridges.nng; null for MQTT bridges. */
  readonly direction: NngDirection | null;
  readonly name: string;
}
export interface BridgeView extends BridgeRef {
  readonly enabled: boolean;
  readonly state: BridgeState;
  readonly lastError: string | null;
  /**
   * Its block with the keys of the file, defaults included, bytes and milliseconds as in `check --print`, secrets
   * masked.
   */
  readonly config: JsonObject;
  /** `config` as a document that can be edited and sent back: durations that would be read as seconds carry a unit. */
  readonly document: JsonObject;
  /** Run-time state: endpoints, peers, counters per bridge and rule. Its keys are distinct from the block's. */
  readonly status: JsonObject;
}

/** One rule and one input for a dry run. Binary, like frames. */
export interface Trial {
  /** The bridge that the rule is meant for. */
  readonly type: NngDirection;
  readonly direction: 'pub' | 'sub';
  /** The list of a req bridge that the rule is in; absent = `forwards` or `subscription`. */
  readonly list?: 'work' | 'requests';
  readonly rule: JsonObject;
  /** direction sub: the frame's body. */
  readonly frame: Uint8Array;
  /** direction pub: the message. */
  readonly topic: string;
  readonly payload: Uint8Array;
  readonly qos: Qos;
  readonly retain: boolean;
  readonly properties: Properties | null;
}
export type TrialResult =
  | { readonly ok: false; readonly problems: readonly ApiProblem[] }
  | (TrialOutcome & { /** What `check` says about the rule. */ readonly warnings?: readonly string[] });

type TrialOutcome =
  | { readonly ok: true; readonly matched: false; readonly reason: string }
  | {
      readonly ok: true;
      readonly matched: true;
      readonly direction: 'pub';
      readonly frame: Uint8Array;
      /** For a `work` rule: where the reply is published; an empty topic = nowhere. */
      readonly result?: { readonly topic: string; readonly qos: number; readonly retain: boolean };
    }
  | {
      readonly ok: true;
      readonly matched: true;
      readonly direction: 'sub';
      readonly topic: string;
      readonly payload: Uint8Array;
      readonly qos: number;
      readonly retain: boolean;
      /** The frame's trace header in User Property form. */
      readonly traceparent?: string;
    };

/**
 * Bridges at run time. Documents are read like a block in a file (a bare number has the key's unit) and checked by the
 * same schema; "***" leaves a secret unchanged. Problem pointers are relative to the document. A failed change leaves
 * the running bridge untouched. Promises never reject because of a document's content. `keep`: also write the change to
 * tidegate.d, or refuse it if that is not possible; otherwise it lasts until the next restart or reload.
 */
export interface BridgeControl {
  list(): Iterable<BridgeView>;
  get(ref: BridgeRef): BridgeView | undefined;
  add(ref: BridgeRef, document: JsonObject, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /** Replaces its configuration: the bridge restarts with it. */
  change(ref: BridgeRef, document: JsonObject, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /**
   * With `keep`, a bridge defined in other files is only disabled, as a file cannot delete; the report's `note` says
   * so.
   */
  remove(ref: BridgeRef, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /** Enables or disables. */
  switch(ref: BridgeRef, on: boolean, keep?: boolean, caution?: Caution): Promise<ChangeResult>;
  /** Its `document` with only the keys that the user has written. */
  written?(ref: BridgeRef): JsonObject;
  test(trial: Trial): TrialResult;
  /** Tests the connection of an existing or planned bridge; changes nothing. */
  probe(wanted: ProbeRequest): Promise<ProbeResult>;
}

/** A bridge whose connection is to be tested. */
export interface ProbeRequest {
  /** If named: an existing bridge whose secrets the document may reuse. */
  readonly ref: BridgeRef;
  /** null = use the named bridge's current configuration. */
  readonly document: JsonObject | null;
  /** Topic for one empty test message to a remote broker; null = send none. */
  readonly publishTo: string | null;
}
/** One step of a test. `pointer`: the document key it depends on. */
export interface ProbeStep {
  readonly step: 'resolve' | 'connect' | 'tls' | 'mqtt' | 'rate' | 'subscribe' | 'publish' | 'sp' | 'listen';
  readonly outcome: 'ok' | 'warning' | 'failed' | 'skipped';
  /** The subject of the step: an address, a topic filter. */
  readonly about?: string;
  readonly text: string;
  readonly ms?: number;
  readonly pointer?: string;
  /** The CONNACK or SUBACK code. */
  readonly code?: number;
  readonly certificate?: CertificateFacts;
  /** What the test has spared by not asking the remote: a bridge that is or may be connected, or its stored session. */
  readonly spared?: 'connected-bridge' | 'unknown-bridge' | 'stored-session';
}
export type ProbeResult =
  | { readonly ok: true; readonly steps: readonly ProbeStep[] }
  | { readonly ok: false; readonly why: 'missing' | 'busy' }
  | { readonly ok: false; readonly why: 'invalid'; readonly problems: readonly ApiProblem[] };
