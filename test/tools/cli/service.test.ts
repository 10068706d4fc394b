// What root does for the service: the files that it creates, and what `doctor` and `check` say of them. The service's
// user is `nobody`, and systemctl is a script that prints the unit.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { runCli } from '../../../src/tools/cli/cli.ts';
import type { Finding } from '../../../src/tools/cli/doctor/finding.ts';
import { isForService } from '../../../src/tools/cli/service.ts';
import { fakeIo } from '../../harness/io.ts';

const NOBODY = 65534;
let [top, etc, state, conf] = ['', '', '', ''];

beforeEach(() => {
  // The folders of other tests may lie below one that the service's user cannot enter.
  top = mkdtempSync('/tmp/tidegate-service-');
  [etc, state, conf] = [join(top, 'etc'), join(top, 'state'), join(top, 'etc/tidegate.conf')];
  for (const folder of [etc, state]) mkdirSync(folder);
  for (const folder of [top, etc]) chmodSync(folder, 0o755);
  if (process.getuid?.() === 0) chownSync(state, NOBODY, NOBODY);
  vi.stubEnv('PATH', `${top}:${process.env.PATH}`);
  vi.stubEnv('TIDEGATE_RUN', join(top, 'run'));
  setUnit();
  setConf('');
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(top, { recursive: true });
});

function setUnit(more: Record<string, string> = {}): void {
  const ExecStart = `{ path=tidegate ; argv[]=tidegate start -c ${conf} ; ignore_errors=no ; pid=0 }`;
  const unit = { LoadState: 'loaded', ActiveState: 'active', User: 'nobody', ExecStart, ...more };
  const lines = Object.entries(unit).map((entry) => entry.join('='));
  writeFileSync(join(top, 'systemctl'), `#!/bin/sh\necho '${lines.join('\n')}'\n`, { mode: 0o755 });
}

function setConf(text: string, file = conf): void {
  writeFileSync(file, `listeners.tcp.bind = "127.0.0.1:0"\n${text}`);
  chmodSync(file, 0o644);
}

function privateFile(file: string, gid = 0, mode = 0o600): string {
  writeFileSync(file, '');
  chownSync(file, 0, gid);
  chmodSync(file, mode);
  return file;
}

async function run(...words: string[]): Promise<{ code: number; out: string; err: string }> {
  const io = fakeIo();
  return { code: await runCli(words, io), out: io.stdout.text(), err: io.stderr.text() };
}

async function failures(file = conf): Promise<Finding[]> {
  const { code, out } = await run('doctor', '-c', file, '--json');
  const found = JSON.parse(out).filter(({ state }: Finding) => state === 'fail');
  expect(code).toBe(found.length > 0 ? 1 : 0);
  return found;
}

function access(file: string): [number, number] {
  const { gid, mode } = statSync(file);
  return [gid, mode & 0o777];
}

test.for([
  [{ ActiveState: 'failed', Result: 'exit-code' }, ['service']],
  [{ ActiveState: 'activating', SubState: 'auto-restart', Result: 'exit-code' }, ['service']],
  [{ ActiveState: 'activating', SubState: 'auto-restart', Result: 'success' }, []],
  [{ ActiveState: 'inactive', SubState: 'dead', Result: 'success' }, []],
] as const)('doctor with a service in the state %j fails in %j, but not for another file', async ([unit, failed]) => {
  setUnit(unit);
  expect((await failures()).map(({ check }) => check)).toEqual(failed);
  setConf('', join(top, 'other.conf'));
  expect(await failures(join(top, 'other.conf'))).toEqual([]);
});

test.for([
  ['tidegate start', 'tidegate.conf', true],
  ['tidegate start', 'own.conf', false],
  ['tidegate start', '../tidegate.conf', false],
  ['tidegate start -c site.conf', 'site.conf', true],
  ['tidegate start -c sub/site.conf', 'site.conf', false],
  ['tidegate start -c $CONF', 'tidegate.conf', false],
  ['tidegate start -c $CONF', '/etc/tidegate/tidegate.conf', true],
  ['tidegate start', '/etc/tidegate/tidegate.toml', true],
] as const)("with `%s`, %s from the unit's working folder is the service's file: %s", ([command, file, expected]) => {
  const unit = new Map(Object.entries({ ExecStart: `{ argv[]=${command} ; pid=0 }`, WorkingDirectory: etc }));
  expect(isForService(unit, resolve(etc, file))).toBe(expected);
});

const RULE = 'rules.r { from = [a], set.a = topic, to_table = t }';
const tableAt = (file: string): string => `tables.t.path = "${file}", ${RULE}`;

describe("the unit's sandbox", () => {
  const forbidden = async (): Promise<string[]> =>
    (await failures()).flatMap(({ text }) => /^([\w.]+): .* its unit /.exec(text)?.[1] ?? []).sort();
  const mayMount = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/tmp']).status === 0;

  /** systemd-run makes these mounts, whatever it is told. `make tryboot` asks the real one. */
  function setSandbox(mounts: string, unit: Record<string, string> = { ProtectSystem: 'strict' }): void {
    const script = `#!/bin/sh
      echo "$@" >${top}/asked
      for word; do case $word in *Input=file:*) exec <"\${word#*:}" ;; *Output=file:*) exec >"\${word#*:}" ;; esac; done
      exec unshare --mount sh -ec '${mounts}; exec sh -s'\n`;
    writeFileSync(join(top, 'systemd-run'), script, { mode: 0o755 });
    setUnit(unit);
  }

  test('is called not checked if systemd does not answer, and a unit without one needs no answer', async () => {
    writeFileSync(join(top, 'systemd-run'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    expect((await run('doctor', '-c', conf)).out).not.toContain('not checked: the paths');
    setUnit({ ProtectHome: 'yes' });
    expect(await run('doctor', '-c', conf)).toMatchObject({
      code: 0,
      out: expect.stringContaining('not checked: the paths'),
    });
  });

  describe.skipIf(!mayMount)('in a namespace (needs mounts)', () => {
    const written = ['listeners.unix.path', 'log.dir', 'persistence.path', 'record.path', 'tables.t.path'];
    beforeEach(() => {
      symlinkSync(state, join(top, "it's $HOME"));
      setConf(`${tableAt(`${top}/it's $HOME/new/rows.db`)}, persistence.path = "${state}/store.db"
        log { to = [file], dir = "${state}" }, listeners.unix.path = "${state}/mqtt.sock"
        record { topics = [a], path = "${state}/past.db" }
        auth.password_file = "${privateFile(join(state, 'passwd'), NOBODY, 0o640)}"`);
    });

    test("systemd gets the unit's keys, but for the folders that it would give away", async () => {
      setSandbox('true', { ProtectHome: 'tmpfs', PrivateTmp: 'no', BindReadOnlyPaths: '/a:/a', StateDirectory: 'x' });
      expect(await failures()).toEqual([]);
      const asked = readFileSync(join(top, 'asked'), 'utf8').match(/(?<=--property=)(?!Type|Standard)\S+/g);
      expect(asked).toEqual(['ProtectHome=tmpfs', 'BindReadOnlyPaths=/a:/a']);
    });

    test('a read-only folder fails for all that is written there, in doctor and in check', async () => {
      setSandbox(`mount --bind -o ro ${state} ${state}`);
      expect(await forbidden()).toEqual(written);
      const { out } = await run('doctor', '-c', conf);
      expect(out).not.toMatch(/can be (created|written)/);
      expect(out.match(/^\w+ +(files|tables) +tables\.t/gm)).toHaveLength(1);
      expect((await run('check', '-c', conf)).err).toContain('its unit makes that place read-only');
      setConf(tableAt(`${state}/rows.db`), join(top, 'other.conf'));
      expect((await run('check', '-c', join(top, 'other.conf'))).err).not.toContain('its unit');
    });

    test('a private folder fails although it is writable, unless the unit binds another one there', async () => {
      setSandbox(`mount -t tmpfs none ${state}`);
      expect(await forbidden()).toEqual(['auth.password_file', ...written]);
      setUnit({ BindPaths: `/srv:${state}:rbind` });
      expect(await forbidden()).toEqual([]);
    });

    test('a folder that systemd makes for the service is writable', async () => {
      setConf(tableAt('/var/lib/plant/data/rows.db'));
      setSandbox('mount --bind -o ro /var/lib /var/lib', { ProtectSystem: 'strict', StateDirectory: 'other plant' });
      expect(await forbidden()).toEqual([]);
      setConf(tableAt('/var/lib/plant-2/rows.db'));
      expect(await forbidden()).toEqual(['tables.t.path']);
    });
  });
});

describe.skipIf(process.getuid?.() !== 0)('for the service (needs root)', () => {
  test("a new file in the service's folder can be read by its group, and elsewhere by nobody else", async () => {
    for (const folder of [etc, top]) {
      await run('passwd', '-cb', join(folder, 'passwd'), 'ann', 'secret');
      await run('init', 'central', '-o', join(folder, 'new.conf'));
      await run('convert', conf, '-o', join(folder, 'new.toml'));
      for (const name of ['passwd', 'new.conf', 'new.toml'])
        expect(access(join(folder, name)), name).toEqual(folder === etc ? [NOBODY, 0o640] : [0, 0o600]);
    }
    setConf(`auth.password_file = "${etc}/passwd"`);
    expect(await failures()).toEqual([]);
  });

  test('a file that is overwritten keeps its group and mode', async () => {
    const file = privateFile(join(etc, 'file.conf'), 4321, 0o660);
    expect((await run('passwd', '-cb', '--force', file, 'ann', 'secret')).code).toBe(0);
    expect((await run('init', 'central', '--force', '-o', file)).code).toBe(0);
    expect(access(file)).toEqual([4321, 0o660]);
  });

  test('a service that runs as root needs nothing shared', async () => {
    setUnit({ User: '' });
    await run('passwd', '-cb', join(etc, 'passwd'), 'ann', 'secret');
    setConf(`auth.password_file = "${etc}/passwd"`);
    expect([access(join(etc, 'passwd')), await failures()]).toEqual([[0, 0o600], []]);
  });

  test('doctor and check fail if only root can read a file, until the advice is followed', async () => {
    setConf(`auth.password_file = "${privateFile(join(top, 'passwd'))}"`);
    const found = await failures();
    expect(found).toMatchObject([{ text: expect.stringMatching(/^auth.password_file: .* as user nobody/) }]);
    expect(await run('check', '-c', conf)).toMatchObject({ code: 78, err: expect.stringContaining('as user nobody') });
    setConf(`auth.password_file = "${top}/passwd"`, join(top, 'other.conf'));
    expect(await failures(join(top, 'other.conf'))).toEqual([]);
    execFileSync('sh', ['-c', found[0].advice?.split('`')[1] ?? '']);
    expect([await failures(), (await run('check', '-c', conf)).err]).toEqual([
      [],
      expect.not.stringContaining('nobody'),
    ]);
  });

  test("the advice gives the service only a folder that holds nobody else's files", async () => {
    setUnit({ WorkingDirectory: state });
    mkdirSync(join(top, "ann's rows"));
    for (const shared of [etc, top]) {
      setConf(tableAt(`${shared}/rows.db`));
      expect(await failures()).toMatchObject([{ advice: `choose a path in ${state}, or in a new folder` }]);
    }
    for (const own of [`${etc}/new/rows`, `${top}/ann's rows`]) {
      setConf(tableAt(`${own}/rows.db`));
      execFileSync('sh', ['-c', (await failures())[0].advice?.split('`')[1] ?? '']);
      expect(await failures()).toEqual([]);
    }
    expect([etc, top].map((folder) => statSync(folder).uid)).toEqual([0, 0]);
  });

  test("the unit's groups count, and so do the folders on the way", async () => {
    mkdirSync(join(etc, 'keys'));
    chmodSync(join(etc, 'keys'), 0o755);
    setConf(`auth.password_file = "${privateFile(join(etc, 'keys/passwd'), 4321, 0o640)}"`);
    expect(await failures()).toHaveLength(1);
    setUnit({ SupplementaryGroups: '4321' });
    expect(await failures()).toEqual([]);
    chmodSync(join(etc, 'keys'), 0o700);
    expect(await failures()).toHaveLength(1);
  });

  test('a working folder that the service has not made yet leaves doctor in its own', async () => {
    setUnit({ WorkingDirectory: join(top, 'unmade') });
    expect(await failures()).toEqual([]);
  });

  test("the configuration and the store are judged too, from the unit's working folder", async () => {
    setUnit({ WorkingDirectory: state });
    privateFile(join(state, 'passwd'), NOBODY, 0o640);
    setConf('auth.password_file = passwd, persistence.path = "data.db"');
    expect(await failures()).toEqual([]);
    privateFile(join(state, 'data.db'));
    chmodSync(conf, 0o600);
    expect((await failures()).map(({ text }) => text.split(':')[0])).toEqual(['configuration', 'persistence.path']);
  });
});
