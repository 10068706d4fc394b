// A bound on the errors within the loops of one expression. CEL's all(), exists(), || and && go on after an error, and
// an error costs as much as a hundred steps: unbounded, 2 KB of the wrong type take seconds. Used by expression.ts.
import { TextTooLong } from '../../core/base/text/linear-pattern.ts';

/** One error is allowed for this many JSON values that a message may have. */
const VALUES_AN_ERROR = 20;

type Evaluate = (evaluator: unknown, node: unknown, context: unknown) => unknown;

export class LoopErrors {
  private left = 0;
  private last: unknown = null;

  /** Counts the errors of the left operand of || or &&. Past the bound it is false. */
  guardOperand(operand: object): void {
    wrap(operand, (evaluate) => (evaluator, node, context) => {
      if (this.left < 0) return false;
      try {
        return evaluate(evaluator, node, context);
      } catch (error) {
        this.count(error);
        throw error;
      }
    });
  }

  /**
   * Counts the errors of the predicate of all() or exists(). Past the bound it gives `ending`, to end the loop. The
   * library keeps only the first failure in a loop over `range`, so later ones are not handed to it.
   */
  guardPredicate(range: object, predicate: object, ending: boolean): void {
    let failed = false;
    wrap(range, (evaluate) => (evaluator, node, context) => {
      failed = false;
      return evaluate(evaluator, node, context);
    });
    wrap(predicate, (evaluate) => (evaluator, node, context) => {
      if (this.left < 0) return ending;
      const isFirst = !failed;
      try {
        const value = evaluate(evaluator, node, context);
        if (typeof value === 'boolean') return value;
        failed = true;
        if (isFirst) return value;
      } catch (error) {
        this.count(error);
        failed = true;
        if (isFirst) throw error;
      }
      return !ending;
    });
  }

  private count(error: unknown): void {
    if (error instanceof TextTooLong) this.left = -1;
    else if (error !== this.last) this.left--;
    this.last = error;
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

/** Puts `around` in front of the function that evaluates a node of the library's tree. */
function wrap(node: object, around: (evaluate: Evaluate) => Evaluate): void {
  let wrapped = around(Reflect.get(node, 'evaluate').bind(node));
  // A node replaces its own function at the first call, and then calls it: that call passes `around` twice.
  Object.defineProperty(node, 'evaluate', {
    get: () => wrapped,
    set: (next: Evaluate) => {
      wrapped = around(next.bind(node));
    },
  });
}
