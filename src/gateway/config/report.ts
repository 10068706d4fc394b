// The report of an import: settings changed, omitted, refused as less secure, or invalid. Filled by the imports in
// gateway/config/mosquitto/ and config/nanomq/, returned by config/converting.ts. Holds no values that may be secret.
import type { Position, Problem } from './problem.ts';

/** The findings of one import, in the order found. */
export class Report {
  /** Carried over with another meaning, or left out: each with its consequence. */
  readonly changes: Problem[] = [];
  /** Would weaken security; nothing is written unless the user overrides this. */
  readonly refused: Problem[] = [];
  /** Like `refused`, but cannot be overridden. */
  readonly impossible: Problem[] = [];
  /** Invalid for the other broker too, and without an obvious meaning. */
  readonly wrong: Problem[] = [];
  private readonly needless: { at: Position; key: string }[] = [];

  change(at: Position, key: string, message: string): void {
    this.changes.push({ at, key, message });
  }

  /** @param consequence the behaviour without the setting */
  refuse(at: Position, key: string, consequence: string): void {
    this.refused.push({ at, key, message: `cannot be carried over: ${consequence}` });
  }

  never(at: Position, key: string, message: string): void {
    this.impossible.push({ at, key, message });
  }

  invalid(at: Position, key: string, message: string): void {
    this.wrong.push({ at, key, message });
  }

  /** Makes no difference to any client. */
  cosmetic(at: Position, key: string): void {
    this.needless.push({ at, key });
  }

  /** All lines to print; cosmetic items share one line. */
  lines(): Problem[] {
    return [...this.changes, ...this.cosmetics()];
  }

  private cosmetics(): Problem[] {
    if (this.needless.length === 0) return [];
    const names = [...new Set(this.needless.map(({ key }) => key))];
    const message = `left out, no client sees a difference: ${names.join(', ')}`;
    return [{ at: this.needless[0].at, key: 'needless here', message }];
  }
}
