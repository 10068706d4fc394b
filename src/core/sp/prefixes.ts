// The subscribed prefixes of a sub0 socket; an empty set matches nothing. Used by protocols/sub.ts and nanomsg.ts to
// filter locally, since pub0 peers send everything. Source: nng_sub(7), NNG_OPT_SUB_SUBSCRIBE.

export class Prefixes {
  /** True if everything matches, so matches() can be skipped. Read for every message. */
  everything = false;
  private readonly list: Uint8Array[] = [];

  /** Duplicates are allowed. */
  add(prefix: Uint8Array): void {
    this.list.push(Uint8Array.from(prefix));
    this.everything = this.list.some((known) => known.length === 0);
  }

  /** Removes one occurrence. */
  remove(prefix: Uint8Array): void {
    const at = this.list.findIndex((known) => Buffer.compare(known, prefix) === 0);
    if (at < 0) return;
    this.list.splice(at, 1);
    this.everything = this.list.some((known) => known.length === 0);
  }

  /** Whether bytes[start, end) begins with one of them. O(prefixes). */
  matches(bytes: Uint8Array, start: number, end: number): boolean {
    const { list } = this;
    for (let i = 0; i < list.length; i++) if (beginsWith(bytes, start, end, list[i])) return true;
    return false;
  }
}

function beginsWith(bytes: Uint8Array, start: number, end: number, prefix: Uint8Array): boolean {
  if (end - start < prefix.length) return false;
  for (let i = 0; i < prefix.length; i++) if (bytes[start + i] !== prefix[i]) return false;
  return true;
}
