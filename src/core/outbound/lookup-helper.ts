// The process that calls getaddrinfo(3) for lookup.ts. That call cannot be cancelled: in the gateway's own process, two
// that wait for silent name servers would block every other lookup and the exit. The helper does not keep this process
// alive. It ends when it is idle, when it stops responding, and with this process.
import { type ChildProcess, spawn } from 'node:child_process';
import { basename } from 'node:path';

/** The addresses in the system's order, or the code of its error. */
export type LookupAnswer = string[] | string;

interface Question {
  readonly sinceMs: number;
  early(ipv4: string[]): void;
  settle(answer: LookupAnswer | null): void;
}

/** A reply with only an id confirms that the lookup has begun. */
interface Reply {
  readonly id: number;
  readonly ipv4?: string[];
  readonly answer?: LookupAnswer;
}

const IDLE_MS = 5000;
/** A helper must confirm a question within this time. At a limit of tasks, Node.js hangs as it starts. */
const CONFIRM_MS = 3000;
/** Lookups are given up when none of them has ended for this long. */
export const LONGEST_LOOKUP_MS = 120_000;
/** Names that a helper resolves at once. Each may take two threads, and libuv gives lookups half of its threads. */
const CAPACITY = 32;
/** An answer that takes longer is waiting for a name server. */
const SLOW_MS = 250;
/** These are meant for the gateway, and reach the helper when they are sent to a whole service or process group. */
const SERVICE_SIGNALS: readonly string[] = ['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGUSR1', 'SIGUSR2'];

/**
 * Some routers drop AAAA queries, so a slow name is also looked up for IPv4 alone (RFC 8305 section 3). Only SIGKILL
 * ends the helper without waiting for its threads.
 */
const PROGRAM = `
  const { lookup } = require('node:dns/promises');
  for (const signal of ${JSON.stringify(SERVICE_SIGNALS)}) process.on(signal, () => {});
  process.on('disconnect', () => process.kill(process.pid, 'SIGKILL'));
  process.on('message', ({ id, host, family }) => {
    const reply = (fields) => process.send({ id, ...fields }, () => {});
    const ask = async (family) => (await lookup(host, { family, all: true, verbatim: true })).map((one) => one.address);
    const slow = setTimeout(() => family === 0 && ask(4).then((ipv4) => reply({ ipv4 }), () => {}), ${SLOW_MS});
    ask(family).catch((error) => error.code).then((answer) => { clearTimeout(slow); reply({ answer }); });
    reply({});
  });`;

export class LookupHelper {
  /** It crashed or hung before its first reply, so another helper would most likely do the same. */
  failedToStart = false;
  private readonly child: ChildProcess;
  /** Oldest first. */
  private readonly asked = new Map<number, Question>();
  private lastId = 0;
  private confirmedId = 0;
  private hasEnded = false;
  private timer: NodeJS.Timeout | undefined;
  private readonly kill = (): void => void this.child.kill('SIGKILL');

  /** Throws if this program cannot start Node.js. */
  constructor() {
    // A program that is packed into an executable of its own would start itself.
    if (!basename(process.execPath).startsWith('node')) throw new Error('no Node.js to start');
    const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith('NODE_'));
    const env = { ...Object.fromEntries(inherited), UV_THREADPOOL_SIZE: String(4 * CAPACITY) };
    this.child = spawn(process.execPath, ['-e', PROGRAM], { env, stdio: ['ignore', 'ignore', 'ignore', 'ipc'] });
    this.child.on('error', () => this.ended());
    this.child.on('exit', (_, signal) => {
      this.failedToStart = this.confirmedId === 0 && !SERVICE_SIGNALS.includes(signal ?? '');
      this.ended();
    });
    this.child.on('message', (reply: Reply) => this.replied(reply));
    // A helper that hangs would not notice that this process has gone.
    if (this.child.pid !== undefined) process.on('exit', this.kill);
    this.child.unref();
    this.child.channel?.unref();
  }

  /** False once it has ended, or while a new name would queue behind others that get no answer. */
  get isUsable(): boolean {
    if (!this.child.connected || this.child.killed || this.hasEnded) return false;
    const [oldest] = this.asked.values();
    return this.asked.size < CAPACITY || performance.now() - oldest.sinceMs < SLOW_MS;
  }

  /** Resolves to null if the helper does not work. `early` gets the IPv4 addresses if they are known first. */
  ask(host: string, family: number, early: Question['early']): Promise<LookupAnswer | null> {
    return new Promise((settle) => {
      this.child.send({ id: ++this.lastId, host, family }, () => {});
      this.asked.set(this.lastId, { sinceMs: performance.now(), early, settle });
      if (this.lastId === this.confirmedId + 1) this.watch();
    });
  }

  private replied({ id, ipv4, answer }: Reply): void {
    this.confirmedId = Math.max(this.confirmedId, id);
    if (ipv4 !== undefined) this.asked.get(id)?.early(ipv4);
    if (answer !== undefined) {
      this.asked.get(id)?.settle(answer);
      this.asked.delete(id);
    }
    this.watch();
  }

  private watch(): void {
    const confirmed = this.confirmedId === this.lastId;
    const expire = (): void => {
      if (this.timer !== timer) return;
      if (confirmed) this.settleAll('EAI_AGAIN');
      this.kill();
    };
    const limitMs = !confirmed ? CONFIRM_MS : this.asked.size > 0 ? LONGEST_LOOKUP_MS : IDLE_MS;
    // A reply that arrived while this process was busy is read first.
    const timer = setTimeout(() => setImmediate(expire), limitMs).unref();
    clearTimeout(this.timer);
    this.timer = timer;
  }

  private ended(): void {
    this.hasEnded = true;
    clearTimeout(this.timer);
    process.removeListener('exit', this.kill);
    this.settleAll(null);
  }

  private settleAll(answer: LookupAnswer | null): void {
    for (const { settle } of this.asked.values()) settle(answer);
    this.asked.clear();
  }
}
