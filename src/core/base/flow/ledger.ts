// Central accounting of the memory that peers make the gateway hold, by kind. Includes weights for V8 and Node
// overhead. Each stage accounts for data it keeps, never for data that only passes through. The limits decide refusals;
// the totals are exposed as a metric. Weights come from heap snapshots (Node.js 20, 64 bit).

/** Accounting categories. */
export const KINDS = [
  'sessions',
  'subscriptions',
  'retained',
  'queued',
  'delayed',
  'unsent',
  'input',
  'connections',
  'names',
  'caches',
  'sp',
  'failures',
  'http',
  'recording',
  'sparkplug',
  'rules',
] as const;
export type Kind = (typeof KINDS)[number];

/** A Map with up to four entries. */
export const MAP_BYTES = 184;
const SMALL_ENTRIES = 4;
/** An entry of a Map that has grown: slots are doubled, so half are empty at worst. */
export const ENTRY_BYTES = 40;

/** Cost of the entry at this zero-based index, on top of MAP_BYTES. */
export function entryBytes(index: number): number {
  return index < SMALL_ENTRIES ? 0 : ENTRY_BYTES;
}

/** An object with a typical number of fields. */
export const OBJECT_BYTES = 96;
/** Overhead of a Buffer that owns its memory. */
export const BUFFER_BYTES = 200;

/**
 * What a message that waits for long, and each of its queue entries, add to the resident memory beyond their accounted
 * size: the payload's own allocation, and the room that the heap keeps free beside live objects.
 */
export const SLACK_BYTES = { message: 320, entry: 160 } as const;

/** Shorter strings are not scanned for wide characters, which would add little. */
const LOOKED_AT_CHARACTERS = 64;

// biome-ignore lint/suspicious/noControlCharactersInRegex: the range of one-byte strings
const WIDE = /[^\u0000-\u00ff]/;

/** Memory of a string: one byte per character, two if any is above U+00FF. O(n) for long strings. */
export function textBytes(text: string): number {
  const { length } = text;
  // V8 shares single-character strings.
  if (length < 2) return 0;
  if (length <= LOOKED_AT_CHARACTERS) return 24 + length;
  return 24 + (WIDE.test(text) ? 2 * length : length);
}

/**
 * Worst-case memory of a topic or filter in a tree, when all its levels are new. O(length).
 * @param nodeBytes size of one node
 */
export function pathBytes(path: string, nodeBytes: number): number {
  let levels = 1;
  for (let at = path.indexOf('/'); at >= 0; at = path.indexOf('/', at + 1)) levels++;
  return levels * (nodeBytes + MAP_BYTES + 24) + path.length;
}

/** State that outlives its connection. */
export type Kept = 'sessions' | 'subscriptions' | 'retained';

/** The fraction of keptLimit each kind may use, so that none starves the others. */
const SHARES: Readonly<Record<Kept, number>> = { sessions: 1, subscriptions: 1 / 2, retained: 1 / 2 };
/** Subscriptions and retained messages together: the rest is left to sessions. */
const TREES_SHARE = 3 / 4;

/** The bytes of one kind. Hot paths hold on to their account: finding it by name costs more than the addition. */
export interface LedgerAccount {
  bytes: number;
}

function newAccounts(): Record<Kind, LedgerAccount> {
  return Object.fromEntries(KINDS.map((kind) => [kind, { bytes: 0 }])) as Record<Kind, LedgerAccount>;
}

export class Ledger {
  /** Byte limit for the Kept kinds; 0 = no limit. */
  keptLimit = 0;
  /** Byte limit for all kinds together, on top of each kind's own limit; 0 = no limit. */
  totalLimit = 0;
  /** Up to this many bytes of waiting messages, backlogs and queues may grow beyond their own limits; 0 = no limit. */
  spareLimit = 0;
  /** The sum of SLACK_BYTES for the messages that wait. It counts only against the room of absent receivers. */
  readSlack: () => number = () => 0;
  readonly accounts: Readonly<Record<Kind, LedgerAccount>> = newAccounts();
  private readonly all = Object.values(this.accounts);
  private readonly sources: { readonly kind: Kind; readonly read: () => number }[] = [];

  /** Records an allocation; a negative number records a release. */
  add(kind: Kind, bytes: number): void {
    this.accounts[kind].bytes += bytes;
  }

  /** Registers a stage that keeps its own count, because it is read more often than it changes. */
  watch(kind: Kind, read: () => number): void {
    this.sources.push({ kind, read });
  }

  of(kind: Kind): number {
    let sum = this.accounts[kind].bytes;
    const { sources } = this;
    for (let i = 0; i < sources.length; i++) if (sources[i].kind === kind) sum += sources[i].read();
    return sum;
  }

  /** Whether `bytes` more of this kind may be kept. */
  hasRoom(kind: Kept, bytes: number): boolean {
    const limit = this.keptLimit;
    if (limit === 0 || bytes <= 0) return true;
    if (this.isFull(bytes)) return false;
    if (this.of(kind) + bytes > SHARES[kind] * limit) return false;
    const trees = this.of('subscriptions') + this.of('retained');
    if (kind !== 'sessions' && trees + bytes > TREES_SHARE * limit) return false;
    return trees + this.of('sessions') + bytes <= limit;
  }

  /** The memory of the messages that wait for receivers. */
  get waitingBytes(): number {
    return this.of('unsent') + this.of('queued');
  }

  get hasSpareMemory(): boolean {
    return this.spareLimit === 0 || this.waitingBytes < this.spareLimit;
  }

  /** Whether the write buffers alone have used up that memory. */
  get hasTooMuchUnsent(): boolean {
    return this.spareLimit > 0 && this.of('unsent') >= this.spareLimit;
  }

  /** Whether adding `bytes` would exceed totalLimit. */
  isFull(bytes: number): boolean {
    return this.totalLimit > 0 && this.total + bytes > this.totalLimit;
  }

  get total(): number {
    let sum = 0;
    for (let i = 0; i < this.all.length; i++) sum += this.all[i].bytes;
    for (let i = 0; i < this.sources.length; i++) sum += this.sources[i].read();
    return sum;
  }
}
