// biome-ignore-all lint/suspicious/noTemplateCurlyInString: ${...} is a proxy template here
// Access log lines: content and escaping.
import { describe, expect, it } from 'vitest';
import { type AccessEntry, jsonLine, textLine } from '../../../src/features/proxy/access-log.ts';
import { LOG_FIELDS } from '../../../src/features/proxy/keys/log-format.ts';
import { compileLine } from '../../../src/features/proxy/log-format.ts';
import { facts } from '../../harness/proxy-parts.ts';

const entry = (fields: Partial<AccessEntry> = {}): AccessEntry => ({
  timeMs: Date.UTC(2024, 0, 2, 3, 4, 5, 6),
  remoteAddress: '10.0.0.7',
  remotePort: '50312',
  listener: 'p',
  version: 5,
  clientId: 'dev',
  username: null,
  rewrittenClientId: 'ng-dev',
  upstreams: ['10.0.1.1:1883', '10.0.1.2:1883'],
  bytesReceived: 120,
  bytesSent: 45,
  sessionMs: 1234.5,
  status: 200,
  reason: 'closed by client',
  facts: facts({ version: 5, clientId: 'dev', keepAlive: 30, sni: 'a.test' }),
  ...fields,
});

describe('a JSON line', () => {
  it('has all fields, null for missing values', () => {
    expect(JSON.parse(jsonLine(entry()))).toEqual({
      time: '2024-01-02T03:04:05.006Z',
      remote_addr: '10.0.0.7',
      remote_port: 50312,
      listener: 'p',
      mqtt_version: 5,
      clientid: 'dev',
      username: null,
      rewritten_clientid: 'ng-dev',
      upstream_addr: '10.0.1.1:1883, 10.0.1.2:1883',
      bytes_received: 120,
      bytes_sent: 45,
      session_time: 1.2345,
      status: 200,
      reason: 'closed by client',
    });
    expect(JSON.parse(jsonLine(entry({ version: 0, upstreams: [] })))).toMatchObject({
      mqtt_version: null,
      upstream_addr: null,
    });
  });

  it('contains no terminal control characters', () => {
    const line = jsonLine(entry({ clientId: 'a\u009b31m\u202e\u2028\n"\\' }));
    expect(line.trimEnd()).toMatch(/^[ -~]*$/);
    expect(JSON.parse(line).clientid).toBe('a\u009b31m\u202e\u2028\n"\\');
  });
});

describe('a text line', () => {
  it('is one line with everything in its place', () => {
    expect(textLine(entry())).toBe(
      '10.0.0.7:50312 [2024-01-02T03:04:05.006Z] p 5 "dev" "-" "ng-dev" "10.0.1.1:1883, 10.0.1.2:1883" 200 120 45 1.234 "closed by client"\n'.replace(
        '1.234',
        (1.2345).toFixed(3),
      ),
    );
  });

  it('escapes quotes, backslashes, control and high bytes as NGINX does', () => {
    expect(textLine(entry({ clientId: 'q"\\é\n\t\x7f' }))).toContain('"q\\x22\\x5C\\xC3\\xA9\\x0A\\x09\\x7F"');
  });
});

describe('a custom format', () => {
  it('is a template, escaped, with - for missing values', () => {
    const line = compileLine(
      '${remote_addr} [${time}] "${clientid}" ${username} ${sni} ${status} ${session_time} \\é ${will_topic}',
    );
    expect(line(entry({ clientId: 'a"\n${username}' }))).toBe(
      '10.0.0.7 [2024-01-02T03:04:05.006Z] "a\\x22\\x0A${username}" - a.test 200 1.234 \\é -\n'.replace(
        '1.234',
        (1.2345).toFixed(3),
      ),
    );
  });

  it('is a list of keys, in its order, null for missing values', () => {
    const line = compileLine(['status', 'clientid', 'username', 'sni', 'keep_alive', 'ssl_client_serial']);
    expect(line(entry({ clientId: '\u202e' }))).toBe(
      '{"status":200,"clientid":"\\u202e","username":null,"sni":"a.test","keep_alive":30,"ssl_client_serial":null}\n',
    );
  });

  it('knows every field that a configuration may name', () => {
    const full = entry({
      username: 'u',
      facts: facts({ sni: 's', certCn: 'c', tlsVersion: 't', willTopic: 'w', username: 'u' }),
    });
    const missing = LOG_FIELDS.filter((name) => JSON.parse(compileLine([name])(full))[name] === null);
    expect(missing.filter((name) => !name.startsWith('ssl_'))).toEqual([]);
  });
});
