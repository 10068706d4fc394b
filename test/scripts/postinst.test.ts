// The package's script at an upgrade, with the real `check` and with stand-ins for the tools that change the machine.
import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { tempFolder } from '../harness/folders.ts';
import { gatewayProgram, KillGateway } from '../harness/kill-gateway.ts';

const SCRIPT = new URL('../../etc/debian/postinst', import.meta.url).pathname;
const CONF = `listeners.tcp.bind = "127.0.0.1:0", auth.password.a = \${ONLY_IN_THE_UNIT}\n`;

test('an upgrade checks the files as the running service reads them, and fails rather than restart it', async () => {
  const program = await gatewayProgram();
  const gateway = new KillGateway(program, CONF, { env: { ONLY_IN_THE_UNIT: 'two\nlines' } });
  onTestFinished(() => gateway.remove());
  await gateway.start();
  const bin = tempFolder();
  const tools = {
    ...Object.fromEntries(['getent', 'install', 'chgrp', 'chmod', 'systemd-tmpfiles'].map((name) => [name, ''])),
    ...{ groupadd: '', usermod: '' },
    ...{ 'deb-systemd-helper': '', 'deb-systemd-invoke': 'echo restarted', runuser: 'shift 3; exec "$@"' },
    systemctl: `case "$*" in *MainPID*) echo ${gateway.pid} ;; esac`,
    tidegate: `exec "${process.execPath}" "${program.main}" "$@"`,
  };
  for (const [name, text] of Object.entries(tools))
    writeFileSync(`${bin}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  const env = { PATH: `${bin}:${process.env.PATH}` };
  const upgrade = () => spawnSync('bash', [SCRIPT, 'configure', '1.4.0'], { env, encoding: 'utf8' });

  expect(upgrade()).toMatchObject({ status: 0, stdout: expect.stringContaining('kill.conf: ok') });

  gateway.conf = `${CONF}auth.acl_files = acl`;
  const { status, stdout, stderr } = upgrade();
  expect([status, stdout]).toEqual([1, '']);
  expect(stderr).toMatch(/kill\.conf:2:\d+: auth\.acl_files: .*acl_file\?.*dpkg --configure/s);
});
