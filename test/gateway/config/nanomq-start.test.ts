// Starting as NanoMQ was started: its plain files, options and variables, and the rules of its key=value files.
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { runCli } from '../../../src/tools/cli/cli.ts';
import { converted } from '../../harness/converting.ts';
import { tempFolder } from '../../harness/folders.ts';
import { fakeIo } from '../../harness/io.ts';

function loaded(text: string, env: Record<string, string> = {}, nanomqDefaults = false, file = 'nanomq.conf') {
  const { config, warnings } = loadConfig({ file, env, nanomqDefaults, cwd: tempFolder({ [file]: text }) });
  return { config, binds: config.listeners.map(({ bind }) => bind), told: warnings.map(formatProblem).join('\n') };
}

describe('a plain nanomq.conf', () => {
  test.each([
    ['mqtt.max_packet_size = 1KB', 'MQTT on 0.0.0.0:1883'],
    ['', 'MQTT on 0.0.0.0:1883'],
    ['listeners.tcp.bind = "127.0.0.1:1"\nhttp_server { username = a, password = b }', 'http_server on 0.0.0.0'],
  ])('%j names what is on loopback here, and --nanomq-defaults', (text, what) => {
    expect(loaded(text).told).toMatch(new RegExp(`${what}.*--nanomq-defaults`));
    expect(loaded(text, {}, false, 'tidegate.conf').told).toBe('');
  });
});

describe('the options of `nanomq start`', () => {
  async function check(...words: string[]) {
    const file = path.join(tempFolder({ 'n.conf': 'mqtt.max_mqueue_len = 7' }), 'n.conf');
    const io = fakeIo();
    const code = await runCli(['check', '--print', '--conf', file, ...words], io);
    return { code, err: io.stderr.text(), printed: code === 0 ? JSON.parse(io.stdout.text()) : null };
  }
  test('--conf, --url, --http and the others set their keys; --set comes last', async () => {
    const urls = ['nmq-tcp://localhost:1884', 'nmq-ws://localhost:8085/mqtt', 'broker+tcp://:1885'];
    const others = ['--http', '-p', '30000', '-t', '4', '--log_level', 'info', '--set', 'log.level=debug'];
    expect((await check(...urls.flatMap((url) => ['--url', url]), ...others)).printed).toMatchObject({
      mqtt: { max_mqueue_len: 7 },
      listeners: {
        tcp: { bind: 'localhost:1884', url3: { bind: '0.0.0.0:1885' } },
        ws: { bind: 'localhost:8085/mqtt' },
      },
      http_server: { enable: true, port: 30000 },
      log: { level: 'debug' },
    });
  });
  test.each([
    [['--url', 'http://a:1'], '--url takes nmq-tcp://'],
    [['-c', 'other.conf'], 'name different files'],
  ])('%j is a usage error', async (words, text) => {
    expect(await check(...words)).toMatchObject({ code: 64, err: expect.stringContaining(text) });
  });
});

describe('NANOMQ_* variables', () => {
  const env = {
    NANOMQ_BROKER_URL: 'nmq-tcp://127.0.0.1:1884',
    NANOMQ_ALLOW_ANONYMOUS: 'False',
    NANOMQ_MSQ_LEN: '7',
    NANOMQ_LOG_TO: 'file|console',
  };
  test('apply with --nanomq-defaults', () => {
    expect(loaded('', env, true).config).toMatchObject({
      listeners: [{ bind: '127.0.0.1:1884', allowAnonymous: false }],
      mqtt: { maxMqueueLen: 7 },
      log: { to: ['file', 'console'] },
    });
  });
  test('are reported without it', () => {
    const { binds, told } = loaded('', env);
    expect(binds).toEqual(['127.0.0.1:1883']);
    expect(told).toContain('NANOMQ_* is read only with --nanomq-defaults');
  });
  test('a WebSocket URL adds to the TCP listener', () => {
    const { binds } = loaded('', { NANOMQ_WEBSOCKET_URL: 'nmq-ws://0.0.0.0:8083/mqtt' }, true);
    expect(binds).toEqual(['0.0.0.0:1883', '0.0.0.0:8083/mqtt']);
  });
  test('TLS and the HTTP server wait for the variable that enables them', () => {
    const tls = { NANOMQ_TLS_URL: 'tls+nmq-tcp://0.0.0.0:8883', NANOMQ_TLS_KEY_PATH: 'k', NANOMQ_TLS_CERT_PATH: 'c' };
    const off = { ...tls, NANOMQ_HTTP_SERVER_PORT: '9' };
    expect(loaded('', off, true)).toMatchObject({ binds: ['0.0.0.0:1883'], config: { httpServer: null } });
    expect(loaded('', { ...off, NANOMQ_TLS_ENABLE: 'true', NANOMQ_HTTP_SERVER_ENABLE: 'yes' }, true)).toMatchObject({
      binds: ['0.0.0.0:1883', '0.0.0.0:8883'],
      config: { httpServer: { port: 9 } },
    });
  });
  test('replace a value of the file with a warning, and give way to TIDEGATE__', () => {
    const { config, told } = loaded('mqtt.max_mqueue_len = 1', env, true);
    expect(config.mqtt.maxMqueueLen).toBe(7);
    expect(told).toContain('NANOMQ_MSQ_LEN: mqtt.max_mqueue_len: replaces the value in nanomq.conf');
    expect(loaded('', { ...env, TIDEGATE__mqtt__max_mqueue_len: '9' }, true).config.mqtt.maxMqueueLen).toBe(9);
  });
  test('NANOMQ_CONF_PATH names the file', () => {
    const cwd = tempFolder({ 'n.conf': 'mqtt.max_qos = 1' });
    expect(loadConfig({ cwd, env: { NANOMQ_CONF_PATH: 'n.conf' }, nanomqDefaults: true }).config.mqtt.maxQos).toBe(1);
  });
  test('a wrong value is an error that names the variable; one without effect is reported', () => {
    expect(() => loaded('', { NANOMQ_BROKER_URL: '1883' }, true)).toThrow(/NANOMQ_BROKER_URL: listeners: nmq-tcp/);
    expect(loaded('', { NANOMQ_DAEMON: 'true' }, true).told).toContain('NANOMQ_DAEMON: defaults: this variable has no');
  });
});

describe('key=value', () => {
  const repub = (number: number, host: string): string =>
    `rule.repub.${number}.address=mqtt-tcp://${host}:1883\nrule.repub.${number}.topic=out/${number}\n` +
    `rule.repub.${number}.keepalive=60\nrule.repub.event.publish.${number}.sql="SELECT payload FROM "in/#" "\n`;
  test('rule.repub.* becomes rules; one for another broker is reported', () => {
    const result = converted(`rule_option=ON\n${repub(1, 'localhost')}${repub(2, 'central.example')}`, 'old.conf');
    expect(result.load().config.rules).toMatchObject([{ from: ['in/#'], to: 'out/1' }]);
    expect(result.err).toContain('old.conf:6:1: rule.repub.2: not carried over: another broker needs a bridge');
  });
  test('a rule for another port of this machine is one for another broker', () => {
    const rule = repub(1, 'localhost').replace('1883', '9001');
    expect(converted(rule, 'old.conf').err).toContain('rule.repub.1: not carried over: another broker');
    expect(converted(`url=nmq-tcp://0.0.0.0:9001\n${rule}`, 'old.conf').load().config.rules).toHaveLength(1);
  });
  test('the rules survive a second conversion, to TOML', () => {
    const { out } = converted(repub(1, 'localhost'), 'old.conf');
    expect(converted(out, 'new.conf', {}, { to: 'toml' }).out).toContain('topic = "out/1"');
  });
  test.each(['rule_option=OFF', 'rule_option.repub=disable'])('%s leaves the rules out', (line) => {
    expect(converted(`${line}\n${repub(1, 'localhost')}`, 'old.conf').load().config.rules).toEqual([]);
  });
  test.each([
    ['true', ['ann']],
    ['false', []],
  ])('auth_enable=%s', (value, users) => {
    const result = converted(`auth_enable=${value}\nauth.1.login=ann\nauth.1.password=x\n`, 'old.conf');
    expect(result.load().config.auth.users.map(({ username }) => username)).toEqual(users);
    expect(result.err).not.toContain('unknown');
  });
});
