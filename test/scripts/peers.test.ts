// `make peers` on a system in a folder. Its PATH has stand-ins for apt, and none of the peers.
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';

const WANTS = 'etc/systemd/system/multi-user.target.wants';
const STAND_INS = {
  id: 'echo 0',
  dpkg: '',
  timeout: 'shift; exec "$@"',
  'apt-get': `for link in ${WANTS}/epmd.socket etc/rc2.d/S01prometheus; do ln -sf unit $link; done; usr/sbin/policy-rc.d
    echo "policy $?"`,
  'update-rc.d': 'echo "$@"',
};
const TOOLS = ['bash', 'chmod', 'comm', 'dirname', 'find', 'ln', 'rm', 'sort'];

test('it names the packages, starts no service, and disables only those that it has brought', () => {
  const root = tempFolder({});
  for (const name of ['bin', 'usr/sbin', 'etc/rc2.d', WANTS]) mkdirSync(`${root}/${name}`, { recursive: true });
  for (const link of [`${WANTS}/ssh.service`, 'etc/rc2.d/S01ssh']) symlinkSync('unit', `${root}/${link}`);
  const tools = TOOLS.map((name) => [name, `exec "$(command -pv ${name})" "$@"`]);
  for (const [name, text] of [...Object.entries(STAND_INS), ...tools])
    writeFileSync(`${root}/bin/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  cpSync(new URL('../../scripts/setup.sh', import.meta.url), `${root}/scripts/setup.sh`);
  const env = { PATH: `${root}/bin`, DPKG_ROOT: root };
  const { stderr } = spawnSync('bash', ['scripts/setup.sh', 'peers'], { cwd: root, env, encoding: 'utf8' });
  expect(stderr).toMatch(/installing these Debian packages.* prometheus/);
  expect(readFileSync(`${root}/apt.log`, 'utf8')).toBe('policy 101\npolicy 101\nprometheus disable\n');
  expect([readdirSync(`${root}/${WANTS}`), readdirSync(`${root}/usr/sbin`)]).toEqual([['ssh.service'], []]);
});

test('without micromamba, pip installs the libraries of the samples into .python', () => {
  const root = tempFolder({});
  mkdirSync(`${root}/bin`);
  const venv = `mkdir -p $3/bin; printf '#!/bin/sh\\necho "$@"' >$3/bin/python; chmod +x $3/bin/python`;
  const standIns = { id: 'echo 1000', node: 'shift 2; exec "$@"', python3: `[ "$2" = venv ] || exit 1; ${venv}` };
  const tools = [...TOOLS, 'mkdir'].map((name) => [name, `exec "$(command -pv ${name})" "$@"`]);
  for (const [name, text] of [...Object.entries(standIns), ...tools])
    writeFileSync(`${root}/bin/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  cpSync(new URL('../../scripts/setup.sh', import.meta.url), `${root}/scripts/setup.sh`);
  const { status } = spawnSync('bash', ['scripts/setup.sh', 'peers'], { cwd: root, env: { PATH: `${root}/bin` } });
  expect([status, readFileSync(`${root}/python.log`, 'utf8')]).toEqual([
    0,
    '-m pip install -q pynng numpy paho-mqtt>=2\n',
  ]);
});

test('micromamba installs NNG 1.11 apart from the Python, whose pynng may need an older one, and only once', () => {
  const root = tempFolder({});
  mkdirSync(`${root}/bin`);
  const micromamba = 'echo "$@" >>calls; mkdir -p $5/include/nng; : >$5/include/nng/nng.h';
  const standIns = { id: 'echo 1000', node: 'shift 2; exec "$@"', python3: '', micromamba };
  const tools = [...TOOLS, 'mkdir'].map((name) => [name, `exec "$(command -pv ${name})" "$@"`]);
  for (const [name, text] of [...Object.entries(standIns), ...tools])
    writeFileSync(`${root}/bin/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  cpSync(new URL('../../scripts/setup.sh', import.meta.url), `${root}/scripts/setup.sh`);
  const run = () =>
    spawnSync('bash', ['scripts/setup.sh', 'peers'], { cwd: root, env: { PATH: `${root}/bin` } }).status;
  expect([run(), run()]).toEqual([0, 0]);
  expect(readFileSync(`${root}/calls`, 'utf8')).toMatch(/^create .*\/\.nng -c conda-forge nng>=1\.11,<2\n$/);
});
