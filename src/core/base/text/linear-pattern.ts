// A linear-engine regex with bounded run time. Input that could take more than about 50 ms is rejected up front. Made
// by pattern.ts; callers that match untrusted text treat TextTooLong as a refusal. The engine takes one step per
// character and active state; the number of states is estimated from the pattern.

/** At 50 to 90 ns each (Node.js 20, x64). */
const MOST_STEPS = 500_000;

/** What starting the engine costs. */
const CALL_STEPS = 32;
/** For each JSON value that a message may have. */
const STEPS_A_VALUE = 25;

/** One bound for all patterns of a schema or an expression, or a message of many texts would get one for each text. */
export class StepBudget {
  left = MOST_STEPS;

  /** Before each message. A higher limit on its JSON values raises the bound. */
  renew(maxValues: number): void {
    this.left = Math.max(MOST_STEPS, maxValues * STEPS_A_VALUE);
  }

  /** Makes `pattern` draw on this budget, and returns it. */
  share(pattern: RegExp): RegExp {
    if (pattern instanceof LinearPattern) pattern.budget = this;
    return pattern;
  }
}

/** The text is too long for the pattern, so it is unknown whether it matches. */
export class TextTooLong extends Error {
  constructor(characters: number, most: number) {
    super(`a text of ${characters} characters exceeds the limit of its pattern, ${most}`);
    this.name = 'TextTooLong';
  }
}

export class LinearPattern extends RegExp {
  /** Maximum input length in characters. */
  readonly most: number;
  /** Takes the place of `most`. */
  budget: StepBudget | null = null;
  private readonly states: number;

  /** @param states number of simultaneously active states, from statesOf() */
  constructor(source: string, states: number) {
    super(source, 'l');
    this.states = states;
    this.most = Math.floor(MOST_STEPS / states);
  }

  /** Throws TextTooLong. Called by test() as well (ECMA-262 section 22.2.6.16). */
  override exec(text: string): RegExpExecArray | null {
    const { budget } = this;
    const most = budget === null ? this.most : Math.floor(budget.left / this.states);
    if (text.length > most) throw new TextTooLong(text.length, Math.max(0, most));
    if (budget !== null) budget.left -= (text.length + 1) * this.states + CALL_STEPS;
    return super.exec(text);
  }
}

/** The engine tries each range of characters in a class as a state of its own. */
const RANGES: Readonly<Record<string, number>> = { '\\s': 10, '\\S': 11, '\\w': 4, '\\W': 5, '\\D': 2 };
const TOKEN = /\[(?:\\.|[^\]\\])*\]|\\.|\(\?:|./gs;

/** States for one token of a pattern. Choices and capturing groups take a step too. */
function rangesOf(token: string): number {
  if (token === '.') return 4;
  if (!token.startsWith('[')) return '^$)'.includes(token) || token === '(?:' ? 0 : (RANGES[token] ?? 1);
  const members = token.slice(1, -1).match(/\\.|.-[^\\]|./gs) ?? [];
  return members.map((member) => RANGES[member] ?? 1).reduce((sum, ranges) => sum + ranges, 0);
}

/**
 * An upper bound on the states that a pattern without counts can be in at once. Without ^ a match may begin at any
 * character, so all of the pattern counts. With ^, the part before the first choice is passed one token at a time.
 */
export function statesOf(source: string): number {
  const tokens: string[] = source.match(TOKEN) ?? [];
  const ranges = tokens.map(rangesOf);
  let fixed = 0;
  // With alternation, the leading ^ may not apply to every branch.
  if (tokens[0] === '^' && !tokens.includes('|')) {
    const repeated = tokens.findIndex((token) => '*+?'.includes(token));
    const group = tokens.findIndex((token) => token.startsWith('('));
    fixed = repeated < 0 ? tokens.length : Math.min(repeated - 1, group < 0 ? repeated : group);
  }
  return Math.max(
    ...ranges.slice(0, fixed),
    ranges.slice(fixed).reduce((sum, count) => sum + count, 0),
    1,
  );
}
