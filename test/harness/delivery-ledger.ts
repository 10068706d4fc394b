// The check that no excuse of a model can switch off: every acknowledged message is delivered, still waits, or is
// counted under a reason that the manual allows in that situation. Its users say what is owed, and which debts each
// delivery or drop could stand for. A delivery or a counted drop settles one debt at most. Debts that name a line
// must also arrive in the order in which they were owed, with gaps at most.

/** One message that one receiver is owed. */
export interface Debt {
  readonly receiver: string;
  readonly id: string;
  /** What it keeps its order within, such as its topic. */
  readonly lines?: readonly string[];
}

interface Credit<D> {
  readonly count: number;
  readonly settles: D[];
}

export class DeliveryLedger<D extends Debt = Debt> {
  /** Describes each arrival that was out of order. */
  readonly disorders: string[] = [];
  private readonly ranks = new Map<D, number>();
  /** By receiver and line: what has arrived last. */
  private readonly latest = new Map<string, D>();
  /** For each debt, what could settle it. */
  private readonly credits = new Map<D, Credit<D>[]>();
  private readonly byId = new Map<string, D[]>();
  /** For each debt, the drops that could have been its own, but that the manual does not allow. */
  private readonly objections = new Map<D, Set<string>>();

  owe(debt: D): void {
    this.credits.set(debt, []);
    if (debt.lines !== undefined) this.ranks.set(debt, this.ranks.size);
    this.byId.set(debt.id, [...(this.byId.get(debt.id) ?? []), debt]);
  }

  /** All debts, or those of one message. */
  debts(id?: string): D[] {
    return id === undefined
      ? [...this.credits.keys()]
      : (this.byId.get(id) ?? []).filter((one) => this.credits.has(one));
  }

  /** Cancels the debts for which the manual makes no promise, such as those in memory at a crash. */
  cancel(debts: readonly D[]): void {
    for (const debt of debts) this.credits.delete(debt);
  }

  /** A copy has arrived, or waits in a queue. It stands for one of these debts. */
  found(debts: readonly D[]): void {
    this.credit(1, debts);
  }

  /** found() for copies in the order of their arrival. */
  arrived(debts: readonly D[]): void {
    this.found(debts);
    for (const debt of debts)
      for (const line of debt.lines ?? []) {
        const key = `${debt.receiver}\0${line}`;
        const before = this.latest.get(key) ?? debt;
        if ((this.ranks.get(before) ?? 0) > (this.ranks.get(debt) ?? 0))
          this.disorders.push(`${debt.receiver} got ${debt.id} after ${before.id} in ${line}`);
        this.latest.set(key, debt);
      }
  }

  /** `count` messages were counted as dropped. They may be any of `debts` for which that reason is allowed. */
  dropped(reason: string, count: number, debts: readonly D[], isAllowed: (debt: D) => boolean): void {
    const allowed = new Set(debts.filter(isAllowed));
    this.credit(count, [...allowed]);
    for (const debt of debts)
      if (!allowed.has(debt)) this.objections.set(debt, (this.objections.get(debt) ?? new Set<string>()).add(reason));
  }

  /** Describes the debts that nothing settles, among those of acknowledged messages. */
  losses(isAcknowledged: (debt: D) => boolean = () => true): string[] {
    for (const credits of this.credits.values()) for (const credit of credits) credit.settles.length = 0;
    const lost = this.debts().filter((debt) => isAcknowledged(debt) && !this.settle(debt, new Set()));
    return lost.map((debt) => {
      const reasons = [...(this.objections.get(debt) ?? [])];
      const why = reasons.length === 0 ? 'not counted' : `the manual does not allow ${reasons.join(' or ')} here`;
      return `${debt.receiver} lacks ${debt.id}: ${why}`;
    });
  }

  private credit(count: number, debts: readonly D[]): void {
    const credit: Credit<D> = { count, settles: [] };
    for (const debt of debts) this.credits.get(debt)?.push(credit);
  }

  /** Finds a credit for the debt, and moves other debts to other credits if necessary (bipartite matching). */
  private settle(debt: D, visited: Set<Credit<D>>): boolean {
    const credits = this.credits.get(debt) ?? [];
    const free = credits.find(({ count, settles }) => settles.length < count);
    if (free !== undefined) return free.settles.push(debt) > 0;
    for (const credit of credits) {
      if (visited.has(credit)) continue;
      visited.add(credit);
      const moved = credit.settles.findIndex((other) => this.settle(other, visited));
      if (moved < 0) continue;
      credit.settles[moved] = debt;
      return true;
    }
    return false;
  }
}

/** For runs whose configuration allows no drop: describes the messages of `owed` that are not in `arrived`. */
export function lossesOf(receiver: string, owed: Iterable<string>, arrived: Iterable<string>): string[] {
  const ledger = new DeliveryLedger();
  for (const id of owed) ledger.owe({ receiver, id });
  for (const id of arrived) ledger.found(ledger.debts(id));
  return ledger.losses();
}
