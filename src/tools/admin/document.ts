// JSON documents of the REST API, and the result of applying one. Types only; exported by admin.ts.

export type Json = null | boolean | number | string | readonly Json[] | JsonObject;

export interface JsonObject {
  readonly [key: string]: Json;
}

/** An error in a document: a JSON pointer (RFC 6901) and a message that names the key. */
export interface ApiProblem {
  readonly pointer: string;
  readonly message: string;
}

/** Who has sent a request. */
export interface Author {
  readonly name: string;
  readonly role: string;
  /** socket: root or the user of the gateway, on its own machine. */
  readonly via: 'uplink' | 'http' | 'socket';
}

/** How to go about a change of the configuration. */
export interface Caution {
  /** Only report what it would do. */
  readonly dryRun?: boolean;
  /** A duration such as "2m": the previous configuration returns after it, unless the change is confirmed. */
  readonly confirmWithin?: string;
  /** The id of a trial. A trial that is begun with one takes only the requests that carry it. */
  readonly trial?: string;
  /** Over the uplink: accepts what the dry run lists as cut. */
  readonly allowLockout?: boolean;
  /** Limits `allowLockout` to the cuts with these ids. */
  readonly accept?: readonly string[];
  /** For a patch: it takes the place of all kept changes, except renewed certificates. */
  readonly exact?: boolean;
  /** Asked once all earlier changes are done. A refusal changes nothing. */
  readonly precondition?: () => Unmet | null;
  /** Absent for a signal and for the embedding program. */
  readonly by?: Author;
}

/** The subject of a change is not as its author has seen it: it is gone, there already, or different. */
export interface Unmet {
  readonly ok: false;
  readonly why: 'missing' | 'exists' | 'stale';
}

export type ChangeResult =
  /** `report`: a readable summary of a reload. */
  | { readonly ok: true; readonly report?: JsonObject }
  | Unmet
  /** The request was valid but could not be carried out, e.g. because of a disk error. */
  | { readonly ok: false; readonly why: 'unavailable'; readonly message: string }
  /** It was applied on trial, and the trial has failed. */
  | { readonly ok: false; readonly why: 'reverted'; readonly message: string }
  | { readonly ok: false; readonly why: 'invalid'; readonly problems: readonly ApiProblem[] };
