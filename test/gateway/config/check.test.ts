// `tidegate check`: output, masking and exit codes.
import { Writable } from 'node:stream';
import { describe, expect, test } from 'vitest';
import { ConfigError } from '../../../src/gateway/config/problem.ts';
import { type CheckOptions, check } from '../../../src/tools/cli/check.ts';
import { Authority, hasOpenssl } from '../../harness/certificates.ts';
import { tempFolder } from '../../harness/folders.ts';

class Sink extends Writable {
  text = '';
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString();
    done();
  }
}

async function run(text: string, options: CheckOptions = {}, files: Record<string, string> = {}) {
  const cwd = tempFolder({ 'a.conf': text, ...files });
  const [stdout, stderr] = [new Sink(), new Sink()];
  const code = await check({ config: 'a.conf', ...options }, { stdout, stderr }, { cwd, env: {} });
  return { code, out: stdout.text, err: stderr.text };
}

describe('check', () => {
  test('a good file gives 0 and nothing on standard error', async () => {
    expect(await run('mqtt.max_qos = 1')).toEqual({ code: 0, out: 'a.conf: ok\n', err: '' });
  });

  test('--files lists the files in use, however they are written', async () => {
    const toml = [
      ...['[auth]', "password_file = 'my users'", '# acl_file = "acl"', '[tables.t]', 'path = "data/t.db"'],
      ...['[listeners.ssl]', 'enable = false', 'certfile = "off.pem"', 'keyfile = "off.key"', ''],
    ].join('\r\n');
    const { code, out } = await run('', { config: 'a.toml', files: true }, { 'a.toml': toml, 'my users': '' });
    expect(code).toBe(0);
    expect(out.split('\n')).toEqual([
      expect.stringMatching(/^configuration\t-\t.*a\.toml$/),
      'read\tauth.password_file\tmy users',
      'store\ttables.t.path\tdata/t.db',
      '',
    ]);
  });

  test('warnings have a location and keep the exit code 0', async () => {
    const { code, out, err } = await run('plugin { libs = [] }');
    expect([code, out]).toEqual([0, 'a.conf: ok, 2 warnings\n']);
    expect(err).toMatch(/^a\.conf:1:8: plugin: .* \(warning\)$/m);
  });

  test.skipIf(!hasOpenssl())('certificates and revocation lists that expire are warned about', async () => {
    const authority = new Authority();
    const { cert, key } = authority.issue({ name: 'gateway' });
    const conf = (
      list: string,
    ): string => `listeners.ssl { bind = "127.0.0.1:0", certfile = "${cert}", keyfile = "${key}"
      cacertfile = "${authority.ca}", verify_peer = true, fail_if_no_peer_cert = true, crlfile = "${list}" }`;
    const { code, err } = await run(conf(authority.listFor(-9, -5)));
    expect(code).toBe(0);
    expect(err).toMatch(/listeners\.ssl\.certfile: .* expires in 1 day, .*\(warning\)/);
    expect(err).toMatch(/listeners\.ssl\.crlfile: .* expired on .* are refused \(warning\)/);
    expect((await run(conf(authority.listFor(-1, 90)))).err).not.toContain('crlfile');
    authority.remove();
  });

  test('an invalid file throws its errors', async () => {
    await expect(run('mqtt.max_qos = 7')).rejects.toBeInstanceOf(ConfigError);
  });

  test('an invalid rule expression is reported with its location', async () => {
    const wrong = run('rules.r { from = "a", to = "b",\n where = "payload." }');
    await expect(wrong).rejects.toThrow(/a\.conf:\d+:\d+: rules\.r\.where: Expected IDENTIFIER/);
  });

  test('files that cannot be read are warned about', async () => {
    expect((await run('auth.password_file = "none"')).err).toContain(
      'auth.password_file: none cannot be read: no such file',
    );
    expect((await run('auth.password_file = "pw"', {}, { pw: '' })).err).toBe('');
  });

  test('--print shows JSON with defaults, bytes, durations with their unit and no secret', async () => {
    const { out } = await run(
      'mqtt { max_packet_size = 2MB, send_timeout = 5s }\nauth { password { alice = s3cret } }',
      {
        print: true,
      },
    );
    const tree = JSON.parse(out);
    expect(tree).toMatchObject({
      mqtt: { max_packet_size: 2097152, send_timeout: '5s', max_qos: 2 },
      auth: { password: { alice: '***' } },
      listeners: { tcp: { bind: '127.0.0.1:1883' } },
    });
  });

  test('the output of --print is a configuration with the same limits', async () => {
    const { out } = await run(
      'mqtt.max_packet_size = 2MB\nlisteners { tcp.second { connect_timeout = 1500ms, bind = "127.0.0.1:0" } }\nbridges.nng.pub.p { enable = true, pub_url = "inproc://x", forwards = [ { local_topic = a } ] }',
      { print: true },
    );
    expect((await run(out, { print: true })).out).toBe(out);
  });
});
