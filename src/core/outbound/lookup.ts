// Resolves host names with the system's resolver. It runs in a helper process, or in this one if no helper works.
//  - All who ask for a name share one lookup, which goes on if they give up.
//  - A name's last answer stands in for one that does not come in time (RFC 8767), so a resolver that is slower than a
//    dial's timeout still leads to a connection.
import { lookup } from 'node:dns/promises';
import { isIP, isIPv6 } from 'node:net';
import { remember } from '../base/collections/bounded.ts';
import { LONGEST_LOOKUP_MS, type LookupAnswer, LookupHelper } from './lookup-helper.ts';

export interface LookupOptions {
  /** Ends the wait; by default, WAIT_MS does. */
  readonly signal?: AbortSignal;
  /** 4, 6, or 0 for both. */
  readonly family?: number;
  /** Gets the IPv4 addresses if they are known before the whole answer. */
  readonly early?: (addresses: readonly string[]) => void;
}

interface SharedLookup {
  readonly answer: Promise<LookupAnswer>;
  /** Resolves only if the IPv4 addresses come first. */
  readonly ipv4: Promise<string[]>;
}

/** Enough for the 5 s that a silent first name server takes. */
const WAIT_MS = 6000;
/** How long the IPv6 addresses are awaited once those of IPv4 are known. */
const IPV6_MS = 2000;
/** The age up to which an answer may stand in (RFC 8767 section 5), and the number of names that are remembered. */
const STALE_MS = 86_400_000;
const REMEMBERED = 1000;
/** After a helper has failed to start, names are resolved in this process for this long. */
const HELPER_PAUSE_MS = 60_000;

/** Like the resolver itself, these belong to the process and not to one gateway. */
let helper: LookupHelper | null = null;
let nextHelperMs = 0;
const lookups = new Map<string, SharedLookup>();
const lastAnswers = new Map<string, { readonly addresses: readonly string[]; readonly atMs: number }>();

/** The addresses of a host, at least one. Rejects with the code ENOTFOUND or EAI_AGAIN. */
export async function lookupHost(host: string, options: LookupOptions = {}): Promise<string[]> {
  if (isIP(host) !== 0) return [host];
  // The C library would read a name only up to a NUL.
  if (host === '' || host.includes('\0')) throw lookupError(host, 'ENOTFOUND');
  const { family = 0 } = options;
  const answer = await waitFor(sharedLookup(host, family), lastAddresses(host, family), options);
  if (typeof answer !== 'string' && answer.length > 0) return [...new Set(answer)];
  // RFC 6761 section 6.3, for systems that do not know these names.
  if (/(^|\.)localhost\.?$/i.test(host)) return [family === 6 ? '::1' : '127.0.0.1'];
  throw lookupError(host, answer === 'ENOTFOUND' || answer === 'EINVAL' ? 'ENOTFOUND' : 'EAI_AGAIN');
}

/** What the last lookup of a name found; empty if that is too long ago, or the name has ceased to exist. */
export function lastAddresses(host: string, family = 0): readonly string[] {
  const last = lastAnswers.get(`${family} ${host}`);
  return last !== undefined && performance.now() - last.atMs < STALE_MS ? last.addresses : [];
}

function lookupError(host: string, code: 'ENOTFOUND' | 'EAI_AGAIN'): Error {
  const text = code === 'ENOTFOUND' ? 'no such host name' : 'the name servers do not answer';
  return Object.assign(new Error(`${host}: ${text} (${code})`), { code });
}

function sharedLookup(host: string, family: number): SharedLookup {
  const key = `${family} ${host}`;
  const running = lookups.get(key);
  if (running !== undefined) return running;
  let early: (addresses: string[]) => void = () => {};
  const ipv4 = new Promise<string[]>((resolve) => {
    early = resolve;
  });
  const shared = { ipv4, answer: askSystem(host, family, early) };
  lookups.set(key, shared);
  void shared.answer.then((answer) => {
    lookups.delete(key);
    if (answer === 'ENOTFOUND') lastAnswers.delete(key);
    else if (Array.isArray(answer))
      remember(lastAnswers, key, { addresses: answer, atMs: performance.now() }, REMEMBERED);
  });
  return shared;
}

/** Resolves to the best addresses so far if the wait ends first. Its timer keeps the process alive meanwhile. */
function waitFor(shared: SharedLookup, last: readonly string[], options: LookupOptions): Promise<LookupAnswer> {
  const { signal, early } = options;
  return new Promise((resolve) => {
    let ipv4: string[] | null = null;
    let waiting = true;
    const end = (answer: LookupAnswer): void => {
      waiting = false;
      clearTimeout(timer);
      signal?.removeEventListener('abort', giveUp);
      resolve(answer);
    };
    const giveUp = (): void => end(ipv4 === null ? [...last] : [...ipv4, ...last.filter(isIPv6)]);
    let timer = setTimeout(giveUp, signal === undefined ? WAIT_MS : LONGEST_LOOKUP_MS);
    signal?.addEventListener('abort', giveUp);
    if (signal?.aborted) giveUp();
    void shared.answer.then((answer) => end(Array.isArray(answer) ? answer : (ipv4 ?? answer)));
    void shared.ipv4.then((addresses) => {
      if (!waiting) return;
      ipv4 = addresses;
      clearTimeout(timer);
      // Behind a router that drops AAAA queries, only the first lookup waits for them.
      timer = setTimeout(giveUp, last.length > 0 && !last.some(isIPv6) ? 0 : IPV6_MS);
      early?.(addresses);
    });
  });
}

/** Never rejects. A helper that is killed is replaced once; after that, getaddrinfo is called here after all. */
async function askSystem(host: string, family: number, early: (ipv4: string[]) => void): Promise<LookupAnswer> {
  const answer = (await askHelper(host, family, early)) ?? (await askHelper(host, family, early));
  if (answer !== null) return answer;
  try {
    return (await lookup(host, { family, all: true, verbatim: true })).map(({ address }) => address);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? 'EAI_AGAIN';
  }
}

async function askHelper(host: string, family: number, early: (ipv4: string[]) => void): Promise<LookupAnswer | null> {
  if (performance.now() < nextHelperMs) return null;
  try {
    if (helper === null || !helper.isUsable) helper = new LookupHelper();
    const asked = helper;
    const answer = await asked.ask(host, family, early);
    if (asked.failedToStart) nextHelperMs = performance.now() + HELPER_PAUSE_MS;
    return answer;
  } catch {
    // Memory or descriptors are short, or there is no Node.js to start.
    return null;
  }
}
