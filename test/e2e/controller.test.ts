// etc/examples/controller with real pynng and paho: the faults of docs/jobs/control.md, and the tests of
// docs/features/testing.md. Rules go by the real clock, so this takes a minute.
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { describe, expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';
import { ON_NEWER_NNG } from '../harness/libnng.ts';
import { freePort } from '../harness/port.ts';
import { PYTHON, sampleText } from '../harness/samples.ts';

const ROOT = path.join(import.meta.dirname, '../..');
const PATIENT = { interval: 50, timeout: 60_000 };

/** A copy of the sample in which the manual's commands work. */
function sampleFolder(): { cwd: string; sh: (line: string) => { status: number | null; stdout: string } } {
  const cwd = tempFolder();
  cpSync(path.join(ROOT, 'etc/examples/controller'), cwd, { recursive: true });
  mkdirSync(`${cwd}/node_modules`);
  symlinkSync(ROOT, `${cwd}/node_modules/tidegate`);
  const bin = tempFolder({ tidegate: `#!/bin/sh\nexec "${process.execPath}" "${ROOT}/dist/main.js" "$@"\n` });
  chmodSync(`${bin}/tidegate`, 0o755);
  const env = { ...process.env, PATH: `${bin}:${ROOT}/.python/bin:${process.env.PATH}` };
  return { cwd, sh: (line) => spawnSync('sh', ['-c', `(${line}) 2>&1`], { cwd, env, encoding: 'utf8' }) };
}

function python(source: string, lines: string[], ...args: string[]) {
  const env = { ...process.env, ...(PYTHON !== 'python3' && ON_NEWER_NNG) };
  const child = spawn(PYTHON ?? '', ['-c', source, ...args], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  createInterface(child.stdout).on('line', (line) => lines.push(line));
  onTestFinished(() => void child.kill('SIGKILL'));
  return child;
}

describe.skipIf(PYTHON === undefined)('the controller, with dist/main.js (needs pynng and paho-mqtt)', () => {
  test('lets the battery rest through each fault, and no late setpoint acts', { timeout: 170_000 }, async () => {
    const [program, port, http] = [await gatewayProgram(), await freePort(), await freePort()];
    const { cwd, sh } = sampleFolder();
    const conf = sampleText('controller/tidegate.conf').replace('1883', `${port}`).replace('8081', `${http}`);
    const gateway = new KillGateway(program, conf.replace('"data/', '"{dir}/').replace('/tmp/', `${cwd}/`));
    onTestFinished(() => gateway.kill().then(() => gateway.remove()));
    const [sent, actions]: string[][] = [[], []];
    const source = (name: string): string => sampleText(`controller/${name}.py`).replace('1883', `${port}`);
    const telling = source('controller').replace('socket.send(', 'print(reply, flush=True); $&');
    const startController = () => python(telling, sent, `ipc://${cwd}/tidegate-controller.ipc`);
    // Each action is printed with a time that was read before the deadline was checked.
    const timed = source('battery').replace('    watts, deadline = setpoint', '    now = time.time()\n$&');
    const acted = () =>
      actions.filter((line) => !line.startsWith('ignored')).map((line) => line.split(' W ').map(Number));
    const works = () => expect.poll(() => acted().at(-1)?.[0] ?? 0, PATIENT).toBeLessThan(-1000);
    const rests = () => expect.poll(() => acted().at(-1)?.[0], PATIENT).toBe(0);
    const ignored = (): number => actions.length - acted().length;

    await gateway.start();
    python(timed.replace('{power} W', '{power} W {now}'), actions);
    let [controller, meter] = [startController(), python(source('meter'), [])];
    expect(sh(`tidegate pub -p ${port} -r -q 1 -t limits/battery -m 3000`).status).toBe(0);
    await works();

    controller.kill('SIGKILL');
    await rests();
    const [sentCount, restartSeconds] = [sent.length, Date.now() / 1000];
    controller = startController();
    await works();
    const missed = sent.slice(sentCount).filter((line) => JSON.parse(line).deadline < restartSeconds + 2);
    expect(missed.length).toBeLessThanOrEqual(1);

    controller.kill('SIGSTOP');
    await rests();
    const ignoredCount = ignored();
    // The sample in its socket is a second younger than the last setpoint, and must expire too.
    await expect.poll(() => Date.now() / 1000 - (acted().at(-1)?.[1] ?? 0), PATIENT).toBeGreaterThan(2);
    controller.kill('SIGCONT');
    await expect.poll(ignored, PATIENT).toBeGreaterThan(ignoredCount);
    await works();

    meter.kill('SIGKILL');
    await once(meter, 'exit');
    await rests();
    await expect.poll(() => JSON.parse(sent.at(-1) ?? '').watts, PATIENT).toBe(0);
    meter = python(source('meter'), []);
    await works();

    await gateway.kill();
    await rests();
    await gateway.start();
    const restartedCount = sent.length;
    await works();

    const setpoints = sent.map((line) => JSON.parse(line) as { watts: number; deadline: number });
    const isCovered = ([watts, at]: number[]) => setpoints.some((one) => one.watts === watts && at < one.deadline);
    expect(acted().filter((action) => action[0] !== 0 && !isCovered(action))).toEqual([]);

    // The manual's comparison, on what this gateway has recorded.
    const page = readFileSync(path.join(ROOT, 'docs/features/testing.md'), 'utf8');
    const commands = /^tidegate ctl -c[^`]*/m.exec(page)?.[0] ?? '';
    const changed = sh(commands.replace('-c tidegate.conf', `--url http://127.0.0.1:${http}`));
    expect(changed).toMatchObject({
      status: 1,
      stdout: expect.stringMatching(/^[1-9]\d* of \d+ setpoints differ\n$/m),
    });
    const same = sh('python3 compare.py day.jsonl controller.py controller.py');
    expect(same).toMatchObject({ status: 0, stdout: expect.stringMatching(/^0 of \d+ setpoints differ\n$/) });
    const versions =
      'for v in 1 2; do mkdir $v; echo "from law import step" >$v/c.py; echo "step = lambda *_: $v" >$v/law.py; done';
    expect(sh(`${versions}; python3 compare.py day.jsonl 1/c.py 2/c.py`).stdout).toMatch(
      /^([1-9]\d*) of \1 setpoints/m,
    );
    const lines = readFileSync(`${cwd}/day.jsonl`, 'utf8').trimEnd().split('\n');
    const deadlines = lines.map((line) => JSON.parse(line).time / 1000 + 3);
    expect(deadlines).toContain(setpoints[restartedCount + 1].deadline);
  });

  test.for(['node --test', 'python3 -m unittest'])('passes `%s`, but not without its limit', (command) => {
    const { cwd, sh } = sampleFolder();
    const passed = sh(command);
    expect(passed.status, passed.stdout).toBe(0);
    writeFileSync(`${cwd}/controller.py`, sampleText('controller/controller.py').replace('max(-limit', 'max(-9999'));
    expect(sh(command)).toMatchObject({ status: 1, stdout: expect.stringContaining('-3000') });
  });
});
