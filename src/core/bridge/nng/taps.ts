// Listeners for incoming NNG messages by bridge name, whether or not the bridge is running. Made by gateway/; rules
// register takers, and in.ts calls them for each frame it publishes. A taker must not throw.
import type { Taker } from '../../mqtt/message.ts';

export class Taps {
  private readonly byName = new Map<string, Taker[]>();
  private inputBridge = '';
  private inputTurn = -1;

  noteInput(bridge: string, turn: number): void {
    this.inputBridge = bridge;
    this.inputTurn = turn;
  }

  /** The bridge whose frames this turn handles. The output of a rule does not show where its input came from. */
  inputOf(turn: number): string | null {
    return turn === this.inputTurn ? this.inputBridge : null;
  }

  /** A bridge's takers: a live array that lasts as long as the gateway. */
  of(name: string): readonly Taker[] {
    return this.list(name);
  }

  /** Returns a function that removes the taker. */
  add(name: string, taker: Taker): () => void {
    const list = this.list(name);
    list.push(taker);
    return () => {
      const at = list.indexOf(taker);
      if (at >= 0) list.splice(at, 1);
    };
  }

  private list(name: string): Taker[] {
    const known = this.byName.get(name);
    if (known !== undefined) return known;
    const made: Taker[] = [];
    this.byName.set(name, made);
    return made;
  }
}
