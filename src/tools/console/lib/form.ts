// The state of a form: its values, the problems shown at its fields, and the props that bind an input to one key.
import { useRef, useState } from 'preact/hooks';
import type { ApiProblem } from '../../admin/admin.ts';
import { ApiError } from '../../admin/client.ts';
import { textOf } from './api.ts';
import { Declined } from './change.ts';

/** Messages by the name of their field. */
export type Problems = ReadonlyMap<string, string>;

export interface Binding<V> {
  readonly value: V;
  readonly onValue: (value: V) => void;
  readonly problem: string | undefined;
}

export interface Form<T> {
  readonly values: T;
  readonly problems: Problems;
  set(change: Partial<T>): void;
  field<K extends keyof T & string>(key: K): Binding<T[K]>;
}

export function bindForm<T>(values: T, onValues: (values: T) => void, problems: Problems = new Map()): Form<T> {
  return {
    values,
    problems,
    set: (change) => onValues({ ...values, ...change }),
    field: (key) => ({
      value: values[key],
      onValue: (value) => onValues({ ...values, [key]: value }),
      problem: problems.get(key),
    }),
  };
}

export function useForm<T>(initial: T, problems?: Problems): Form<T> {
  const [values, setValues] = useState(initial);
  return bindForm(values, setValues, problems);
}

/**
 * A request that the user starts: whether it is under way, and how it last ended. It runs once at a time.
 * @param subject what it is about; the outcome is forgotten when that changes
 */
export function useAction<Input extends unknown[], T>(work: (...input: Input) => Promise<T>, subject: unknown = null) {
  const key = JSON.stringify(subject);
  const idle = { busy: false, value: null as T | null, error: null as unknown, key };
  const [state, setState] = useState(idle);
  const isRunning = useRef(false);
  const run = (...input: Input): void => {
    if (isRunning.current) return;
    isRunning.current = true;
    setState({ ...idle, busy: true });
    const end = (outcome: Partial<typeof idle>): void => {
      isRunning.current = false;
      setState({ ...idle, ...outcome });
    };
    work(...input).then(
      (value) => end({ value }),
      (error: unknown) => end(error instanceof Declined ? {} : { error }),
    );
  };
  return { ...(state.key === key ? state : { ...idle, busy: state.busy }), run };
}

/** The problems to show for a failed request. */
export function problemsOf(error: unknown): readonly ApiProblem[] {
  if (error instanceof ApiError && error.problems.length > 0) return error.problems;
  return [{ pointer: error instanceof ApiError ? error.pointer : '', message: textOf(error) }];
}

/** Options that are labelled with their own values. */
export function literalOptions<T extends string>(values: readonly T[]): (readonly [T, string])[] {
  return values.map((value) => [value, value]);
}
