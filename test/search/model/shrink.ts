// Makes a failing script small by leaving things out: runs of steps first, then any element or key at any depth
// (delta debugging). Works on scripts from files too, which the shrinkers of fast-check cannot do.

/** Tries to take each part out of `value`, in place. */
async function prune(value: unknown, stillFails: () => Promise<boolean>): Promise<void> {
  if (typeof value !== 'object' || value === null) return;
  if (Array.isArray(value)) {
    for (let size = Math.ceil(value.length / 2); size >= 1; size = Math.floor(size / 2)) {
      for (let at = value.length - size; at >= 0; at -= size) {
        const taken = value.splice(at, size);
        if (!(await stillFails())) value.splice(at, 0, ...taken);
      }
    }
    for (const element of value) await prune(element, stillFails);
    return;
  }
  const record = value as Record<string, unknown>;
  // From the last key on: without most of its steps, a script runs faster.
  for (const [key, part] of Object.entries(record).reverse()) {
    if (key === 'do' || part === undefined) continue;
    record[key] = undefined;
    if (await stillFails()) continue;
    record[key] = part;
    await prune(part, stillFails);
  }
}

/** A script that still fails, and no longer does if any one part is left out. */
export async function shrink<Script>(script: Script, fails: (script: Script) => Promise<boolean>): Promise<Script> {
  const small = structuredClone(script);
  let text = '';
  while (text !== JSON.stringify(small)) {
    text = JSON.stringify(small);
    await prune(small, () => fails(JSON.parse(JSON.stringify(small))));
  }
  return JSON.parse(text);
}
