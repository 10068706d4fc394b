// Resolves host names with the system's resolver, in a helper process. getaddrinfo(3) cannot be cancelled: in this
// process, two calls that wait for silent name servers would block every other lookup and the exit.
//  - All who ask for a name share one lookup. It goes on if they give up, and its answer is kept for the next to ask,
//    so a resolver that is slower than a dial's timeout still leads to a connection.
//  - The helper keeps this process alive only while somebody waits. It ends when it is idle, and with this process.
import { type ChildProcess, spawn } from 'node:child_process';
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { basename } from 'node:path';

export interface LookupOptions {
  /** Ends the wait; by default, WAIT_MS does. */
  readonly signal?: AbortSignal;
  /** 4, 6, or 0 for both. */
  readonly family?: number;
}

/** The addresses in the system's order, or the code of its error. */
type Answer = string[] | string;

interface SharedLookup {
  readonly answer: Promise<Answer>;
  waiting: number;
}

/** Enough for the 5 s that a silent first name server takes. */
const WAIT_MS = 6000;
/** Longer than the backoff of those who try again. */
const KEEP_MS = 600_000;
const IDLE_MS = 5000;
/** A helper that says nothing for this long is taken for hung. */
const HUNG_MS = 120_000;
/** Names that a helper resolves at once. Each may take two threads, and libuv gives lookups half of its threads. */
const CAPACITY = 32;
/** An answer that takes longer is waiting for a name server. */
const SLOW_MS = 250;

/**
 * Some routers drop AAAA queries, so a slow name is also looked up for IPv4 alone (RFC 8305 section 3). Only SIGKILL
 * ends the helper without waiting for its threads; SIGUSR1, sent to a whole service, would open its inspector.
 */
const HELPER = `
  const { lookup } = require('node:dns/promises');
  const running = new Map();
  const ask = (host, family) => {
    const key = family + host;
    if (!running.has(key))
      running.set(key, lookup(host, { family, all: true, verbatim: true }).finally(() => running.delete(key)));
    return running.get(key);
  };
  process.on('SIGUSR1', () => {}).on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  process.on('message', ({ id, host, family }) => {
    const done = (answer) => { clearTimeout(slow); process.send({ id, answer }, () => {}); };
    const found = (entries) => done(entries.map(({ address }) => address));
    const slow = setTimeout(() => ask(host, family || 4).then(found, () => {}), ${SLOW_MS});
    ask(host, family).then(found, (error) => done(error.code));
  });`;

class Helper {
  private readonly child: ChildProcess;
  /** Oldest first. */
  private readonly asked = new Map<number, { readonly sinceMs: number; settle(answer: Answer | null): void }>();
  private lastId = 0;
  private timer: NodeJS.Timeout | undefined;

  /** Throws if this program cannot start Node.js. */
  constructor() {
    // A program that is packed into an executable of its own would start itself.
    if (!basename(process.execPath).startsWith('node')) throw new Error('no Node.js to start');
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('NODE_'));
    const env = { ...Object.fromEntries(inherited), UV_THREADPOOL_SIZE: String(4 * CAPACITY) };
    this.child = spawn(process.execPath, ['-e', HELPER], { env, stdio: ['ignore', 'ignore', 'ignore', 'ipc'] });
    this.child.on('error', () => this.end(null));
    // A signal is most likely the stop of the whole service, which a lookup in this process would hold up.
    this.child.on('exit', (_, signal) => this.end(signal === null || signal === 'SIGABRT' ? null : 'EAI_AGAIN'));
    this.child.on('message', ({ id, answer }: { id: number; answer: Answer }) => {
      this.asked.get(id)?.settle(answer);
      this.asked.delete(id);
      this.watch();
    });
    this.child.unref();
    this.child.channel?.unref();
  }

  /** False once it has ended, or while a new name would queue behind others that get no answer. */
  get isUsable(): boolean {
    if (!this.child.connected || this.child.killed) return false;
    const [oldest] = this.asked.values();
    return this.asked.size < CAPACITY || performance.now() - oldest.sinceMs < SLOW_MS;
  }

  /** Resolves to null if the helper does not work. */
  ask(host: string, family: number): Promise<Answer | null> {
    return new Promise((settle) => {
      this.child.send({ id: ++this.lastId, host, family }, () => {});
      this.asked.set(this.lastId, { sinceMs: performance.now(), settle });
      this.watch();
    });
  }

  private watch(): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.child.kill('SIGKILL'), this.asked.size === 0 ? IDLE_MS : HUNG_MS).unref();
  }

  private end(answer: Answer | null): void {
    clearTimeout(this.timer);
    for (const { settle } of this.asked.values()) settle(answer);
    this.asked.clear();
  }
}

/** Like the resolver itself, these belong to the process and not to one gateway. */
let helper: Helper | null = null;
const lookups = new Map<string, SharedLookup>();

/** The addresses of a host, at least one. Rejects with the code ENOTFOUND or EAI_AGAIN. */
export async function lookupHost(host: string, { signal, family = 0 }: LookupOptions = {}): Promise<string[]> {
  if (isIP(host) !== 0) return [host];
  // The C library would read a name only up to a NUL.
  if (host === '' || host.includes('\0')) throw lookupError(host, 'ENOTFOUND');
  const key = `${family} ${host}`;
  const shared = lookups.get(key) ?? share(key, askSystem(host, family));
  shared.waiting++;
  const answer = await waitFor(shared.answer, signal);
  shared.waiting--;
  if (answer !== null && lookups.get(key) === shared) lookups.delete(key);
  if (Array.isArray(answer)) return [...new Set(answer)];
  // RFC 6761 section 6.3, for systems that do not know these names.
  if (/(^|\.)localhost\.?$/i.test(host)) return [family === 6 ? '::1' : '127.0.0.1'];
  throw lookupError(host, answer === 'ENOTFOUND' || answer === 'EINVAL' ? 'ENOTFOUND' : 'EAI_AGAIN');
}

function lookupError(host: string, code: 'ENOTFOUND' | 'EAI_AGAIN'): Error {
  const text = code === 'ENOTFOUND' ? 'no such host name' : 'the name servers do not answer';
  return Object.assign(new Error(`${host}: ${text} (${code})`), { code });
}

function share(key: string, answer: Promise<Answer>): SharedLookup {
  const shared = { answer, waiting: 0 };
  const forget = (): void => void (lookups.get(key) === shared && lookups.delete(key));
  lookups.set(key, shared);
  void answer.then((found) => {
    if (shared.waiting === 0 && Array.isArray(found)) setTimeout(forget, KEEP_MS).unref();
    else forget();
  });
  return shared;
}

/** Resolves to null if the wait ends first. Its timer is what keeps the process alive meanwhile. */
function waitFor(answer: Promise<Answer>, signal: AbortSignal | undefined): Promise<Answer | null> {
  return new Promise((resolve) => {
    const end = (found: Answer | null): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', giveUp);
      resolve(found);
    };
    const giveUp = (): void => end(null);
    const timer = setTimeout(giveUp, signal === undefined ? WAIT_MS : HUNG_MS);
    signal?.addEventListener('abort', giveUp);
    if (signal?.aborted) giveUp();
    void answer.then(end);
  });
}

/** Never rejects. Without a helper, as when memory or descriptors are short, it calls getaddrinfo here after all. */
async function askSystem(host: string, family: number): Promise<Answer> {
  const answer = await askHelper(host, family).catch(() => null);
  if (answer !== null) return answer;
  try {
    return (await lookup(host, { family, all: true, verbatim: true })).map(({ address }) => address);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? 'EAI_AGAIN';
  }
}

async function askHelper(host: string, family: number): Promise<Answer | null> {
  if (helper === null || !helper.isUsable) helper = new Helper();
  return helper.ask(host, family);
}
