// The state of a form: its values, the problems shown at its fields, and the props that bind an input to one key.
import { useState } from 'preact/hooks';
import type { ApiProblem } from '../../../admin/admin.ts';
import { ApiError } from '../../../admin/client.ts';
import { textOf } from './api.ts';

/** Messages by the path of their field, e.g. "forwards/0/qos"; "" is the form as a whole. */
export type Problems = ReadonlyMap<string, string>;

/** Assigns the problems of a document to the fields of its form. */
export type ByField = (problems: readonly ApiProblem[]) => Problems;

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

/** @param prefix the path of `values` within a larger form, with a trailing slash */
export function bindForm<T>(
  values: T,
  onValues: (values: T) => void,
  problems: Problems = new Map(),
  prefix = '',
): Form<T> {
  return {
    values,
    problems,
    set: (change) => onValues({ ...values, ...change }),
    field: (key) => ({
      value: values[key],
      onValue: (value) => onValues({ ...values, [key]: value }),
      problem: problems.get(prefix + key),
    }),
  };
}

export function useForm<T>(initial: T, problems?: Problems): Form<T> {
  const [values, setValues] = useState(initial);
  return bindForm(values, setValues, problems);
}

/** The problems to show for a failed request. */
export function problemsOf(error: unknown, byField: ByField): Problems {
  if (!(error instanceof ApiError)) return new Map([['', textOf(error)]]);
  return byField(error.problems.length > 0 ? error.problems : [{ pointer: error.pointer, message: textOf(error) }]);
}

/** Options that are labelled with their own values. */
export function literalOptions<T extends string>(values: readonly T[]): (readonly [T, string])[] {
  return values.map((value) => [value, value]);
}
