// A bound on the errors within the loops of one expression. CEL's all(), exists(), || and && go on after an error, and
// an error costs as much as a hundred steps: unbounded, 2 KB of the wrong type take seconds. Used by expression.ts.
import { TextTooLong } from '../../base/linear-pattern.ts';

/** One error is allowed for this many JSON values that a message may have. */
const VALUES_AN_ERROR = 20;

type Evaluate = (evaluator: unknown, node: unknown, context: unknown) => unknown;

export class LoopErrors {
  private left = 0;
  private last: unknown = null;

  /** Counts the errors of a node of the library's tree. Past the bound it gives `ending`, to end its loop. */
  guard(node: object, ending: boolean): void {
    let evaluate: Evaluate = Reflect.get(node, 'evaluate');
    const guarded: Evaluate = (evaluator, self, context) => {
      if (this.left < 0) return ending;
      try {
        return evaluate.call(node, evaluator, self, context);
      } catch (error) {
        if (error instanceof TextTooLong) this.left = -1;
        else if (error !== this.last) this.left--;
        this.last = error;
        throw error;
      }
    };
    // A node replaces its own function at the first call.
    Object.defineProperty(node, 'evaluate', {
      get: () => guarded,
      set: (next: Evaluate) => {
        evaluate = next;
      },
    });
  }

  /** The result of `evaluate`; throws the last error if there were too many. */
  within(maxValues: number, evaluate: () => unknown): unknown {
    this.left = maxValues / VALUES_AN_ERROR;
    // Most of an error's cost is its stack, which nobody reads.
    const { stackTraceLimit } = Error;
    Reflect.set(Error, 'stackTraceLimit', 0);
    try {
      const value = evaluate();
      if (this.left < 0) throw this.last;
      return value;
    } finally {
      Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
    }
  }
}
