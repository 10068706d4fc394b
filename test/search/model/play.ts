// Runs a script against a broker and records a trace. One client acts at a time and the broker finishes its work in
// between, so the order of the trace is the order in which the broker saw things.
import { setImmediate as turn } from 'node:timers/promises';
import { Auditor } from './auditor.ts';
import { Client, type Unfinished } from './client.ts';
import { type Action, CLIENTS, type ClientName, type Login, type Script, type Step } from './script.ts';
import type { Machine, Subject } from './subject.ts';
import type { DiskState, Entry, Fact, Written } from './trace.ts';

/** Silence after which the broker owes nothing: the store holds a write back for 8 ms at most. */
const QUIET_MS = 13;
/** A failed write is retried after 250 ms. */
const RECOVERY_MS = 300;
/** Turns of the event loop in which any packet is answered, with a millisecond after every tenth. */
const ANSWER_TURNS = 130;

class Player {
  readonly trace: Entry[] = [];
  readonly written = new Set<string>();
  losses: string[] = [];
  private readonly auditor: Auditor;
  private readonly script: Script;
  private readonly subject: Subject;
  private readonly connections: Client[] = [];
  private readonly latest = new Map<ClientName, Client>();
  private readonly unfinished = new Map<string, Unfinished>();
  private disk: DiskState = 'ok';
  private watch: ((fact: Fact) => void) | null = null;

  constructor(script: Script, subject: Subject) {
    this.script = script;
    this.subject = subject;
    this.auditor = new Auditor(script.settings ?? {});
    if (subject.machine !== null) subject.machine.onDrop = (drop) => this.auditor.dropped(drop);
  }

  async run(): Promise<void> {
    for (const step of this.script.steps ?? []) await this.step(step);
    // Finally, all clients fetch their queued messages.
    for (const name of [...this.latest.keys()]) {
      (await this.connected(name)).slow = false;
      await this.settle();
    }
    const { machine } = this.subject;
    if (machine !== null) this.losses = this.auditor.losses(await machine.waiting());
    for (const text of this.subject.errors) this.note({ is: 'broken', text });
    for (const client of this.connections) client.drop(null);
  }

  private async step(step: Step): Promise<void> {
    const { machine } = this.subject;
    const name = ('client' in step && step.client) || CLIENTS[0];
    if (step.do === 'send') (await this.connected(name)).act(step.actions ?? []);
    else if (step.do === 'drop') this.latest.get(name)?.drop('dropped');
    else if (step.do === 'connect' && !(machine && step.killAfter)) await this.connect(name, step.login);
    else if (machine !== null) await this.disturb(machine, step, name);
    await this.settle();
  }

  private async disturb(machine: Machine, step: Step, name: ClientName): Promise<void> {
    if (step.do === 'wait') await this.pass((step.seconds ?? 200) * 1000);
    else if (step.do === 'send and leave') await this.sendAndLeave(name, step.actions ?? [], step.back);
    else if (step.do === 'set clock') machine.setClock(step.days ?? 1);
    else if (step.do === 'disk') this.setDisk(machine, step.full ? 'full' : 'ok');
    else if (step.do === 'reload') {
      this.note({ is: 'reloaded', access: step.access ?? {} });
      await machine.reload(step.access ?? {});
    } else if (step.do === 'kill' || step.do === 'stop') {
      if (step.do === 'kill') this.kill(machine);
      else this.note({ is: 'stopping' });
      await this.restart(machine, step.downSeconds);
    } else if (step.do === 'connect') {
      this.note({ is: 'doomed' });
      await this.killAtAnswer(machine, await this.dial(name, step.login), step.killAfter);
    } else if (step.do === 'send and kill') {
      const { action = { do: 'publish' } } = step;
      const client = await this.connected(name);
      this.note({ is: 'doomed' });
      client.act([action.do === 'publish' ? { ...action, times: 1 } : action]);
      await this.killAtAnswer(machine, client, step.turns);
    } else if (step.do === 'send and fail' && this.disk === 'ok') {
      const client = await this.connected(name);
      this.setDisk(machine, 'failing');
      client.act((step.messages ?? [{}]).map((content): Action => ({ do: 'publish', ...content })));
      await this.pass(QUIET_MS);
      machine.setDisk('ok');
      await this.pass(RECOVERY_MS);
      this.setDisk(machine, 'ok');
    }
  }

  private async sendAndLeave(name: ClientName, actions: Action[], back = false): Promise<void> {
    const client = await this.connected(name);
    if (client.state !== 'connected') return;
    client.act(actions);
    // One turn carries the bytes to the broker.
    await turn();
    client.end('dropped');
    const next = back ? await this.dial(name, client.login) : null;
    client.drop(null);
    await this.settle();
    next?.resume();
  }

  private note(fact: Fact): void {
    const entry = { ...fact, atMs: this.subject.nowMs };
    this.trace.push(entry);
    this.auditor.follow(entry);
    this.watch?.(fact);
  }

  private async dial(name: ClientName, changes?: Login): Promise<Client> {
    const login = { ...this.script.clients?.[name], ...changes };
    const { clientId = name } = login;
    const unfinished = this.unfinished.get(clientId) ?? new Map();
    this.unfinished.set(clientId, unfinished);
    const link = `${name}${this.connections.filter((other) => other.link.startsWith(name)).length + 1}`;
    const client = new Client(link, login, unfinished, (fact) => this.note(fact));
    this.connections.push(client);
    this.latest.set(name, client);
    await client.connect(this.subject, clientId, ({ qos, payload }) => {
      if (qos < 2) return;
      this.written.add(`${clientId} ${payload}`);
      this.auditor.written(clientId, String(payload));
    });
    return client;
  }

  private async connect(name: ClientName, changes?: Login): Promise<Client> {
    const client = await this.dial(name, changes);
    await this.settle();
    client.resume();
    await this.settle();
    return client;
  }

  private async connected(name: ClientName): Promise<Client> {
    const client = this.latest.get(name);
    return client?.state === 'connected' ? client : this.connect(name);
  }

  /** Lets time pass; clients that are not slow acknowledge meanwhile. */
  private async pass(ms: number): Promise<void> {
    const { subject } = this;
    const untilMs = subject.nowMs + ms;
    for (;;) {
      do await subject.drain();
      while (this.connections.some((client) => client.answer()));
      if (subject.machine === null || subject.nowMs >= untilMs) return;
      subject.machine.tick(untilMs);
    }
  }

  private async settle(): Promise<void> {
    const { subject, trace } = this;
    do await this.pass(QUIET_MS);
    while (subject.machine !== null && (trace.at(-1)?.atMs ?? 0) > subject.nowMs - QUIET_MS);
    this.note({ is: 'quiet' });
  }

  private setDisk(machine: Machine, state: DiskState): void {
    this.disk = state;
    this.note({ is: 'disk', state });
    machine.setDisk(state);
  }

  private kill(machine: Machine): void {
    this.watch = null;
    machine.kill();
    this.note({ is: 'killed' });
    for (const client of this.connections) client.drop(null);
  }

  private async killAtAnswer(machine: Machine, client: Client, turns = ANSWER_TURNS): Promise<void> {
    this.watch = (fact) => {
      const answer = fact.is === 'closed' || (fact.is === 'received' && fact.packet.cmd !== 'publish');
      if (answer && fact.link === client.link) this.kill(machine);
    };
    for (let i = 1; i <= turns && this.watch !== null; i++) {
      await turn();
      if (i % 10 === 0) machine.tick(this.subject.nowMs + 1);
    }
    if (this.watch !== null) this.kill(machine);
    await this.restart(machine);
  }

  private async restart(machine: Machine, downSeconds = 0): Promise<void> {
    await machine.stop();
    this.note({ is: 'stopped' });
    await machine.start(downSeconds * 1000);
    this.note({ is: 'started' });
  }
}

export interface Played {
  readonly trace: Entry[];
  /** These two are empty unless the subject has a machine. */
  readonly written: Written;
  readonly losses: readonly string[];
}

/** Closes the subject. */
export async function play(script: Script, subject: Subject): Promise<Played> {
  const player = new Player(script, subject);
  try {
    await player.run();
  } finally {
    await subject.close();
  }
  return player;
}
