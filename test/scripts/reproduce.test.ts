// A release is byte-identical regardless of folder, umask, time zone, locale and number of processors.
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { describe, expect, it } from 'vitest';

const ROOT = path.join(import.meta.dirname, '../..');
const reason = spawnSync('dpkg-deb', ['--version']).status === 0 ? '' : ' (no dpkg-deb on this machine)';

describe.skipIf(reason !== '')(`a release${reason}`, () => {
  it('built twice is byte-identical', () => {
    const env = { ...process.env, ARCHS: 'all' };
    const { stdout, stderr, status } = spawnSync('scripts/release/reproduce.sh', {
      cwd: ROOT,
      env,
      encoding: 'utf8',
      timeout: 570_000,
    });
    const differs = stdout.match(/^DIFFERS .*$/gm);
    expect({ status, differs }, stderr.slice(0, 2000)).toEqual({ status: 0, differs: null });
    const same = [...stdout.matchAll(/^same +(.*)$/gm)].map(([, name]) => name.replace(/\d+\.\d+\.\d+/, '*'));
    expect(same).toEqual(['SHA256SUMS', 'tidegate-*.tgz', 'tidegate-slim_*_all.deb', 'tidegate.cdx.json']);
  }, 600_000);
});
