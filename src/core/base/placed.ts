// Puts what the features bring among the entries of a list, such as the sections of the configuration. Pure.

export interface ListPlace {
  /** The name of the entry that it follows. Without such an entry, it comes last. */
  readonly after?: string;
}

/** The entries of `own` in their order, each followed by those of `added` that name it. */
export function placed<T>(
  own: Readonly<Record<string, T>>,
  added: readonly (ListPlace & { readonly name: string; readonly value: T })[],
): [string, T][] {
  const names = new Set([...Object.keys(own), ...added.map(({ name }) => name)]);
  const withFollowers = ([name, value]: [string, T]): [string, T][] => [
    [name, value],
    ...added.filter(({ after }) => after === name).flatMap((one) => withFollowers([one.name, one.value])),
  ];
  const last = added.filter(({ after = '' }) => !names.has(after)).map((one): [string, T] => [one.name, one.value]);
  return [...Object.entries(own), ...last].flatMap(withFollowers);
}
