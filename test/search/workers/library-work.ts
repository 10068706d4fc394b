// Acknowledged work with two workers on `tidegate/nng`, whose jobs run side by side and sometimes throw. Each round has
// one event amid its jobs. The judge reads what the workers' function did:
//   1. Each job has one id, and no two jobs share one.
//   2. All jobs commit, and those of a topic do so first in their order.
//   3. Unless something was killed, no job commits twice, and the jobs of a topic never overlap.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Firehose } from '../../harness/firehose.ts';
import { KillGateway, type Program } from '../../harness/kill-gateway.ts';
import { Random } from '../../harness/random.ts';
import { bundledScript } from '../../harness/script.ts';

const confWith = (window: number) => `listeners.tcp { bind = "127.0.0.1:0" }
log { level = info, format = json }
persistence { path = "{dir}/data/t.db", sync = ack }
bridges.nng.req.w { enable = true, req_url = "ipc://{dir}/w.ipc", window = ${window}, order = topic, max_attempts = 5
  work = [ { local_topic = "job/#", frame = topic, remote_topic = "{job_id} {topic}", nng_delimiter = " " } ] }`;
const EVENTS = ['close', 'reload', 'stop', 'kill of a worker', 'kill of the gateway'] as const;
const [TOPICS, JOBS_PER_TOPIC] = [12, 25];
/** Without a new commit for this long, the rest counts as missing. */
const PATIENCE_MS = 60_000;

class Judge {
  readonly counts = { commits: 0, repeats: 0, throws: 0 };
  readonly complaints: string[] = [];
  readonly readyPids = new Set<number>();
  /** The topics whose jobs a kill may repeat. */
  readonly exposed = new Set<string>();
  /** Jobs by their ids, and ids by their jobs. */
  private readonly partners = new Map<string, string>();
  private readonly running = new Set<string>();
  private readonly due = new Map<string, number>();

  see(line: string): void {
    const [pid, step, id, topic, number] = line.split(' ');
    const complain = (what: string) => this.complaints.push(`${what}: ${line}`);
    const [job, due] = [`${topic} ${number}`, this.due.get(topic) ?? 0];
    if (step === 'ready') this.readyPids.add(Number(pid));
    else if (step === 'error') {
      if (!line.includes('a connection ended')) complain('an error');
    } else if (step === 'begin') {
      if ((this.partners.get(id) ?? job) !== job || (this.partners.get(job) ?? id) !== id) complain('a wrong id');
      if (this.running.has(topic) && !this.exposed.has(topic)) complain('an overlap');
      this.partners.set(id, job).set(job, id);
      this.running.add(topic);
    } else {
      this.running.delete(topic);
      if (step === 'throw') this.counts.throws++;
      else if (Number(number) >= due) {
        if (Number(number) > due) complain('a gap');
        this.due.set(topic, Number(number) + 1);
        this.counts.commits++;
      } else if (this.exposed.has(topic)) this.counts.repeats++;
      else complain('a repeat');
    }
  }
}

export async function libraryWork(program: Program, rounds: number, seed: number) {
  const [random, judge, gateway] = [new Random(seed), new Judge(), new KillGateway(program, confWith(16))];
  const script = await bundledScript(`${import.meta.dirname}/library-worker.ts`);
  const [url, file] = [`ipc://${gateway.folder}/w.ipc`, `${gateway.folder}/steps`];
  const steps = openSync(file, 'a+');
  const startWorker = () => spawn(process.execPath, [script, url, file, `${random.below(1e9)}`], { stdio: 'ignore' });
  const crew = [startWorker(), startWorker()];
  let partial = '';
  const commits = async (count: number) => {
    const isDone = () => judge.counts.commits >= count && crew.every(({ pid = 0 }) => judge.readyPids.has(pid));
    for (let lastMs = Date.now(); !isDone() && judge.complaints.length === 0; await sleep(5)) {
      const [before, lines] = [judge.counts.commits, (partial + readFileSync(steps, 'utf8')).split('\n')];
      partial = lines.pop() ?? '';
      for (const line of lines) judge.see(line);
      if (judge.counts.commits > before) lastMs = Date.now();
      if (Date.now() - lastMs > PATIENCE_MS) judge.complaints.push(`${count - before} jobs are missing`);
    }
  };
  try {
    await gateway.start();
    for (let round = 0; round < rounds && judge.complaints.length === 0; round++) {
      const [event, jobs] = [EVENTS[round % EVENTS.length], TOPICS * JOBS_PER_TOPIC];
      const device = await Firehose.connect(gateway.port);
      for (let i = 0; i < TOPICS; i++) {
        if (event.startsWith('kill')) judge.exposed.add(`job/${round}/${i}`);
        await device.publish(`job/${round}/${i}`, 1, JOBS_PER_TOPIC, (n) => Buffer.from(String(n)));
      }
      await device.until(() => device.acknowledged === jobs);
      device.end();
      await commits(round * jobs + 1 + random.below(jobs / 2));
      if (event === 'reload') await gateway.reload(confWith(2 + random.below(100)));
      else if (event === 'stop') await gateway.stop();
      else if (event === 'kill of the gateway') await gateway.kill();
      else {
        const at = random.below(crew.length);
        crew[at].kill(event === 'close' ? 'SIGTERM' : 'SIGKILL');
        await once(crew[at], 'exit');
        crew[at] = startWorker();
      }
      await gateway.start();
      await commits((round + 1) * jobs);
    }
    return { ...judge.counts, complaints: judge.complaints };
  } finally {
    for (const worker of crew) worker.kill('SIGKILL');
    closeSync(steps);
    await gateway.remove();
  }
}
