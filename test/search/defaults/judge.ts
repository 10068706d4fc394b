// What a receiver is owed and has got. It may miss messages only if so much has waited that room was short, and only as
// many as did not fit.
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { sessionLimits } from '../../../src/gateway/options.ts';
import type { Scene } from './scene.ts';

/** What a message takes beyond its payload, at most: in the store, and in memory. */
const OVERHEAD_BYTES = { store: 150, memory: 800 } as const;
const { config } = loadConfig({ text: { text: '', dialect: 'hocon' }, env: {}, cwd: '/' });
const DEFAULT_BYTES = { store: config.persistence.maxSize, memory: sessionLimits(config).memoryBudget } as const;
/** An absent receiver has a quarter of the room, less what is kept free for newcomers. */
const USABLE_PART = (1 / 4) * (3 / 4);
/** An uplink has 7/8 of the store, less what the store needs for itself. */
const UPLINK_PART = 13 / 16;
/** What a session keeps however much an uplink needs its room. */
const ASSURED_COUNT = 1024;

/** A payload is "<source>-<number>", and then dots. */
export function idOf(payload: string): string {
  return /^[a-z]+-\d+/.exec(payload)?.[0] ?? '';
}

export class Account {
  /** The size of each message that it has not got yet. */
  private readonly missing = new Map<string, number>();
  private readonly excused = new Set<string>();
  private readonly latest = new Map<string, number>();
  private readonly disorders: { readonly source: string; readonly text: string }[] = [];
  private readonly name: string;
  private readonly keepsOrder: boolean;

  constructor(name: string, keepsOrder: boolean) {
    this.name = name;
    this.keepsOrder = keepsOrder;
  }

  get missingCount(): number {
    return this.missing.size;
  }

  /** Whether all that it misses is excused. */
  get isSettled(): boolean {
    return this.lost().length === 0;
  }

  /** @param isExcused room may be short when it comes */
  owe(id: string, bytes: number, isExcused: boolean): void {
    this.missing.set(id, bytes);
    if (isExcused) this.excused.add(id);
  }

  /** Its queue may have dropped this many of its oldest messages. */
  excuseOldest(count: number): void {
    let left = Math.ceil(count);
    for (const id of this.missing.keys()) if (!this.excused.has(id) && left-- > 0) this.excused.add(id);
  }

  /** An uplink may have needed its room. Which messages it had then is unknown, since it drops new ones too. */
  excuseSpare(): void {
    if (this.missing.size > ASSURED_COUNT) this.excuseOldest(this.missing.size);
  }

  /** A repeat counts for nothing. */
  got(payload: string): void {
    const id = idOf(payload);
    if (!this.missing.delete(id)) return;
    const [source, number] = id.split('-');
    const before = this.latest.get(source) ?? 0;
    if (this.keepsOrder && Number(number) < before)
      this.disorders.push({ source, text: `${this.name} got ${id} after ${before}` });
    this.latest.set(source, Number(number));
  }

  /** @param refusals how often the gateway has refused the box. [exception 9] Each such message can be overtaken. */
  complaints(refusals = 0): string[] {
    const lost = this.lost();
    const losses = lost.length === 0 ? [] : [`${this.name} lost ${lost.length} messages, the first ${lost[0]}`];
    let excuses = refusals;
    const disorders = this.disorders.filter(({ source }) => source !== 'box' || excuses-- <= 0);
    return [...losses, ...disorders.slice(0, 3).map(({ text }) => text)];
  }

  /** @param mostCount only the largest messages count */
  weight(overheadBytes: number, mostCount = this.missing.size): number {
    const sizes = [...this.missing.values()].sort((a, b) => b - a).slice(0, mostCount);
    return sizes.reduce((bytes, size) => bytes + size + overheadBytes, 0);
  }

  /** How many of the oldest messages that are not excused must go, for the rest to take at most `roomBytes`. */
  excessOver(roomBytes: number, overheadBytes: number): number {
    const sizes = this.lost().map((id) => (this.missing.get(id) ?? 0) + overheadBytes);
    let [count, bytes] = [0, sizes.reduce((sum, size) => sum + size, 0)];
    while (bytes > roomBytes && count < sizes.length) bytes -= sizes[count++];
    return count;
  }

  private lost(): string[] {
    return [...this.missing.keys()].filter((id) => !this.excused.has(id));
  }
}

/** How many more messages of this size certainly find room, if no receiver takes any. */
export function roomFor(bytes: number, scene: Scene, accounts: readonly Account[]): number {
  const counts = (scene.hasStore ? (['store', 'memory'] as const) : (['memory'] as const)).map((place) => {
    const isSmall = (place === 'store') === scene.hasStore;
    const roomBytes = (isSmall ? scene.roomBytes : undefined) ?? DEFAULT_BYTES[place];
    // With a store, only the subscriber without a session keeps its messages in memory.
    const holders =
      place === 'memory' && scene.hasStore ? accounts.filter((_, i) => scene.receivers[i] === 'subscriber') : accounts;
    const usedBytes = holders.reduce((sum, account) => sum + account.weight(OVERHEAD_BYTES[place]), 0);
    return (USABLE_PART * roomBytes - usedBytes) / (holders.length * (bytes + OVERHEAD_BYTES[place]));
  });
  return Math.min(...counts);
}

/** Call after a burst into a store. The uplink has its share, whatever the others hold beyond their assured room. */
export function excuseOutage(uplink: Account, others: readonly Account[], scene: Scene): void {
  const { store: overheadBytes } = OVERHEAD_BYTES;
  const storeBytes = scene.roomBytes ?? DEFAULT_BYTES.store;
  const weigh = (mostCount?: number): number =>
    others.reduce((sum, account) => sum + account.weight(overheadBytes, mostCount), 0);
  if (uplink.weight(overheadBytes) > UPLINK_PART * (storeBytes - weigh()) - storeBytes / 16)
    for (const account of others) account.excuseSpare();
  uplink.excuseOldest(uplink.excessOver(UPLINK_PART * (storeBytes - weigh(ASSURED_COUNT)), overheadBytes));
}
