// Files whose form differs from what their author sees: pasted from a page, or written for NanoMQ's parser.
import { describe, expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { formatProblem } from '../../../src/gateway/config/problem.ts';
import { load, problems, warnings } from '../../harness/config-files.ts';
import { tempFolder } from '../../harness/folders.ts';

const SAMPLES = {
  toml: '[listeners.tcp]\nbind = "127.0.0.1:1883"\nmax_qos = 1 # x\n\n[log]\nto = [ "console" ]\nlevel = "info"\n',
  conf: 'listeners.tcp {\n  bind = "127.0.0.1:1883"\n  max_qos = 1 # x\n}\nlog { level = info }\n',
};

/** All that `check` says, or null if the file means the same as the clean one. */
function said(text: string, clean: string, ext: string): string | null {
  try {
    const loaded = load(text, { ext });
    const isSame = JSON.stringify(loaded.tree) === JSON.stringify(load(clean, { ext }).tree);
    return isSame ? null : loaded.warnings.map(formatProblem).join('\n');
  } catch (error) {
    return (error as Error).message;
  }
}

describe.each(Object.entries(SAMPLES))('a pasted .%s', (ext, clean) => {
  test.each(['00A0', '200B', '202F', '3000'])('reads the same with U+%s at any place, or names it', (code) => {
    const odd = String.fromCharCode(Number.parseInt(code, 16));
    const silent = [...`${clean} `].flatMap((_, i) => {
      if (!/[\s=[\]{},]/.test(clean.slice(Math.max(0, i - 1), i + 1))) return [];
      const text = said(clean.slice(0, i) + odd + clean.slice(i), clean, ext);
      return text === null || text.toUpperCase().includes(code) ? [] : [`${i}: ${text}`];
    });
    expect(silent).toEqual([]);
  });

  test.each([
    ['a code fence', `\`\`\`${ext}\n${clean}\`\`\`\n`, /^1:.*code fence of Markdown \(```\): delete it/],
    ['its last line', `${clean}\`\`\`\n`, /code fence of Markdown/],
    ['a fence of tildes', `~~~\n${clean}~~~\n`, /code fence of Markdown \(~~~\)/],
    ['curly quotes', clean.replaceAll('"', '\u201d'), /^2:.*curly quote \u201d/],
    ['entities', clean.replaceAll('"', '&quot;'), /^2:.*HTML entity &quot;/],
    ['full-width signs', clean.replaceAll('=', '\uff1d'), /^2:.*full-width \uff1d: write =/],
  ])('names %s', (_, text, wanted) => {
    expect(problems(text, { ext })[0]).toMatch(wanted);
  });
});

test('an error of TOML shows the character, not its number', () => {
  expect(problems('/ note\n', { ext: 'toml' })[0]).toContain('unexpected character "/"');
  expect(problems('[log]\nlevel ~ "info"\n', { ext: 'toml' })[0]).toContain('found "~"');
  expect(problems('[log]\nlevel =\u00a0"info"\n', { ext: 'toml' })[0]).toContain('U+00A0 (a no-break space)');
});

describe('commas that NanoMQ does not need', () => {
  const START = 'listeners.tcp.bind = "127.0.0.1:1883"\nauth.allow_anonymous = true\n';
  const nanomq = (text: string, file = 'nanomq.conf', nanomqDefaults = false) =>
    loadConfig({ file, cwd: tempFolder({ [file]: START + text }), nanomqDefaults });

  // Each ~ is a space in the file for NanoMQ and a comma in its twin.
  test.each([
    'log { to = [console]~level = warn }',
    'log { level = info~to = [console] }',
    'log { level = "info"~format = "json" }',
    'log { to = [console~file]~rotation { count = 3~size = 1MB }~level = info }',
    'log { level = info }~mqtt { max_mqueue_len = 5 }',
    'log.level = info~mqtt.max_mqueue_len = 5',
    'auth.password { "a":"b"~"c":"d" }',
    'auth.acl.rules = [ { permit = deny~topics = ["a/#"~"b/#"] }~{ permit = allow } ]',
  ])('%s', (text) => {
    const loaded = nanomq(text.replaceAll('~', ' '));
    expect(loaded.tree).toEqual(nanomq(text.replaceAll('~', ', ')).tree);
    const missing = loaded.warnings.filter(({ message }) => message.startsWith('a comma or a new line is missing'));
    expect(missing).toHaveLength(text.split('~').length - 1);
    expect(loaded.files).toHaveLength(1);
  });

  test('two texts without even a space between them are two items', () => {
    const text = 'auth.acl.rules = [{ permit = deny, topics = ["a/1""b/1"] }]';
    expect(nanomq(text).config.auth.acl?.[0].topics).toEqual(['a/1', 'b/1']);
    expect(warnings(text)).toEqual([expect.stringContaining('these two texts are joined into one')]);
  });

  test('a warning names disk_cache_size, and not the key that it becomes', () => {
    const { warnings: all } = nanomq(`bridges.mqtt.cache { disk_cache_size = 500 }
      bridges.mqtt.up { server = "mqtt-tcp://127.0.0.1:1", max_send_queue_len = 32, forwards = [{ local_topic = a }] }`);
    const found = all.filter(({ key }) => key.endsWith('max_send_queue_len')).map(({ message }) => message);
    expect(found).toEqual([expect.stringContaining('bridges.mqtt.cache.disk_cache_size')]);
  });

  test('a file of another name counts as one of NanoMQ by its keys, or by the flag', () => {
    const line = 'log { to = [console] level = info }\n';
    expect(nanomq(`${line}system { daemon = false }`, 'a.conf').config.log.level).toBe('info');
    expect(nanomq(line, 'a.conf', true).config.log.level).toBe('info');
    expect(() => nanomq(line, 'a.conf')).toThrow('a comma or a new line expected');
  });

  test('other files join two texts as HOCON says, with a warning', () => {
    const text = 'auth.acl.rules = [{ permit = deny, topics = ["a" "b"] }]';
    expect(load(text).config.auth.acl?.[0].topics).toEqual(['a b']);
    expect(warnings(text)).toEqual([expect.stringContaining('these two texts are joined into one')]);
  });
});

test('verify_peer = false on an NNG bridge that dials names the key that is meant', () => {
  const text = `bridges.nng.pub.p { enable = true, mode = dial, pub_url = "tls+tcp://127.0.0.1:1"
    tls { verify_peer = false }, forwards = [{ local_topic = a }] }`;
  expect(warnings(text)).toContainEqual(expect.stringContaining('checks its peer with ca, verify and servername'));
});
