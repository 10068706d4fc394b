// The interface of a schema key: parsing, default, display and reference documentation. The seam between the tables
// (schema*.ts), their builders (keys.ts, blocks.ts) and their consumers (config/load.ts, docs).

import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Position } from '../problem.ts';
import type { Sink } from '../sink.ts';
import type { Node } from '../text/node.ts';
import type { TreeValue } from '../tree.ts';
import type { KeyAccess } from './access.ts';
import type { Notation, OWN_LANGUAGE } from './notation.ts';
import type { KeyScope, When } from './when.ts';

declare const COUNTED: unique symbol;
/** A number whose name in code ends in its unit. */
export type Quantity<U extends string> = number & { readonly [COUNTED]: U };
declare const IGNORED: unique symbol;
/** The value type of an ignored key. */
export type Ignored = { readonly [IGNORED]: true };

/**
 * What the gateway does with a file. read, secret: reads it; a secret is not for other users. sent: passes its text to
 * a server. code: runs it. log, store: writes it. socket: makes a Unix socket there.
 */
export type FileUse = 'read' | 'secret' | 'sent' | 'code' | 'log' | 'store' | 'socket';

export interface KeyDoc {
  /** The accepted values: "true | false", "size", "text" ... */
  readonly type: string;
  /** As written in a file; null = none (off, absent); undefined = required. */
  readonly default: string | number | boolean | null | undefined;
  readonly text: string;
  /** When the key has an effect. Every key with a value declares it; a block may. */
  readonly when?: When;
  /** Its part in who gets in. */
  readonly access?: KeyAccess;
  /** The placeholders that are filled into the text; absent = none. */
  readonly notation?: Notation | typeof OWN_LANGUAGE;
  /** The text names a file, unless it is PEM text. `false` for a path that the gateway does not open. */
  readonly file?: FileUse | false;
  /** The path, if the text is not just that; null = it names none. */
  readonly fileOf?: (text: string, scope: KeyScope) => string | null;
  /** For the reference file, where there is no default. */
  readonly example?: TreeValue;
  /** The limits of a number, in bytes for a size and in milliseconds for a duration. Absent = from 0, without end. */
  readonly min?: number;
  readonly max?: number;
  /** Unit of a bare number. */
  readonly unit?: string;
  /** A duration that also takes weeks, months and years, and no bare m. */
  readonly isRetention?: true;
  /** Unit suffix of the code name: reconnect_max becomes reconnectMaxMs. */
  readonly counts?: 'Ms' | 'Seconds' | 'PerSecond';
  /** A change requires a restart. */
  readonly restart?: boolean;
  /** Its block is older, so the files that earlier releases have printed spell the block out without it. */
  readonly isAddition?: true;
  readonly secret?: boolean;
  /** A path, a host name or Base64: spaces around it come from pasting, so forms remove them. */
  readonly trim?: boolean;
  /** Accepted from NanoMQ's files, without effect. */
  readonly ignored?: boolean;
  /** Harmless to ignore. */
  readonly quiet?: boolean;
}

/** A key's inner structure, for the reference. */
export type Inside =
  | { readonly kind: 'fields'; readonly fields: BlockKeys; readonly optional: boolean }
  | { readonly kind: 'named'; readonly item: Key<unknown>; readonly example: string; readonly group: boolean }
  | { readonly kind: 'list'; readonly item: Key<unknown> };

export interface Key<T> {
  readonly doc: KeyDoc;
  readonly inside: Inside | null;
  /** undefined = a problem was reported. */
  read(node: Node, path: string, sink: Sink): T | undefined;
  /** The default; undefined = the key is required and a problem was reported. `at` is the enclosing block. */
  missing(at: Position, path: string, sink: Sink): T | undefined;
  /** The value as `check --print` shows it; undefined = not shown. */
  show(value: T, mask: boolean): TreeValue | undefined;
}
export type BlockKeys = Readonly<Record<string, Key<unknown>>>;
/** The checked form of a block. */
export type Checked<F extends BlockKeys> = { readonly [K in keyof F]: F[K] extends Key<infer T> ? T : never };
/** The checked form of a key. */
export type ValueOf<K> = K extends Key<infer T> ? T : never;

/** Names a node's kind for messages. */
export function kindOf(node: Node): string {
  return node.kind === 'scalar' ? PHRASES.scalar : node.kind === 'list' ? PHRASES.list : PHRASES.block;
}

/** Reports a missing required key. */
export function required(at: Position, path: string, sink: Sink): undefined {
  return sink.problem(at, path, PHRASES.missing);
}
