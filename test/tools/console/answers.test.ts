// The gateway's own answers to common mistakes, as the Chinese console shows them.
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import * as v from 'valibot';
import { expect, onTestFinished, test } from 'vitest';
import { readText } from '../../../src/core/base/net/tls-files.ts';
import { listenErrorText, systemErrorText } from '../../../src/core/base/system/system-error.ts';
import { GAP, PHRASES, type PhraseId } from '../../../src/core/base/text/phrases.ts';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { NAME } from '../../../src/tools/admin/api/bridges.ts';
import { check, FILLED, type Schema, TOPIC_FILTER, TOPIC_NAME, whole } from '../../../src/tools/admin/http/schema.ts';
import { SYSTEM_ERRORS } from '../../../src/tools/console/chinese/errors.ts';
import { CHINESE_PHRASES } from '../../../src/tools/console/chinese/phrases.ts';
import { REFUSAL_WORDS } from '../../../src/tools/console/chinese/refusals.ts';
import { inChinese } from '../../../src/tools/console/lib/answers.ts';
import { caught } from '../../harness/thrown.ts';

const HAN = /\p{Script=Han}/u;
const IDS = Object.keys(PHRASES) as PhraseId[];

test.each(IDS.filter((id) => id in CHINESE_PHRASES))(
  'the phrase %s becomes its own translation, with the same values',
  (id) => {
    const fill = (table: typeof CHINESE_PHRASES) =>
      String(table[id]).replace(GAP, (_, gap) =>
        String(gap === 'what' ? table.number : gap === 'kind' ? table.list : `7${gap}`),
      );
    const gaps = (text = '') => text.match(GAP)?.sort();
    expect(gaps(CHINESE_PHRASES[id])).toEqual(gaps(PHRASES[id]));
    expect(inChinese(fill(PHRASES))).toBe(fill(CHINESE_PHRASES).trim());
  },
);

test('every phrase and every translated refusal is in use', () => {
  const root = path.join(import.meta.dirname, '../../../src');
  const source = readdirSync(root, { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.ts') && !name.includes('chinese'))
    .map((name) => readFileSync(path.join(root, name), 'utf8'))
    .join('');
  expect(IDS.filter((id) => !new RegExp(`PHRASES\\.${id}\\b|phrase\\('${id}'`).test(source))).toEqual([]);
  const pieces = Object.keys(REFUSAL_WORDS).flatMap((text) => text.split(/\{\w+\}/));
  expect(pieces.filter((text) => !source.includes(text))).toEqual([]);
});

test.each([
  ['connection refused (ECONNREFUSED)', '连接被拒绝（ECONNREFUSED）'],
  ['x could not connect again: the password would change', expect.stringContaining('密码将会改变')],
  ['clientid: is required with this preset: the device id', 'clientid：使用此预设时必填：设备 ID'],
  ['wait: has no effect without window', 'wait：没有 window 时无效'],
  ['mqtt.max_qos: 0 to 2 expected', 'mqtt.max_qos：应为 0 到 2 之间的值'],
  ['mode: listen | dial expected, not "x y"', 'mode：应为 listen | dial，而不是 "x y"'],
  ['qos: a whole number expected, not a list', 'qos：应为整数，而不是列表'],
])('%s is translated in its parts', (english, chinese) => {
  expect(inChinese(english)).toEqual(chinese);
});

test.each(['failed to start', 'a thing of no phrase expected', 'name must be odd', `${'x'.repeat(700)}: is missing`])(
  'text that is no phrase, or too long, stays whole: %#',
  (text) => expect(inChinese(text)).toBe(text),
);

test.each<[string, Schema, unknown]>([
  ['name', NAME, 'a b'],
  ['server', FILLED, ''],
  ['topic', TOPIC_NAME, 'a/#'],
  ['topic', TOPIC_FILTER, 'a/#/b'],
  ['limit', whole(1, 9), 10],
  ['role', v.picklist(['viewer', 'admin']), 'root'],
])('a wrong %s in a request is explained in Chinese', (name, schema, value) => {
  const flaw = check(schema, value, name);
  expect('id' in flaw && inChinese(flaw.detail)).toMatch(HAN);
});

test.each([
  'mqtt.max_qos=7',
  'mqtt.max_qos=x',
  'mqtt.max_packet_size=big',
  'record.keep=soon',
  'auth.allow_anonymous=perhaps',
  'log.level=loud',
  'listeners.tcp.bind=nowhere',
  'auth.jwt.zzzzzz=1',
  'bridges.nng.pub.p.pub_url=nowhere',
  'rules.r.from=a/b+',
  'rules.r.fallback_topic=a/+',
  'auth.jwt.secrett=x',
])('the setting %s is explained in Chinese', (setting) => {
  expect(inChinese(problemOf(setting))).toMatch(HAN);
});

function problemOf(setting: string): string {
  try {
    loadConfig({ file: '/dev/null', set: [setting], env: {} });
  } catch (error) {
    return (error as Error).message.split('\n').find((line) => line.includes(setting.split('=')[0])) ?? '';
  }
  return 'accepted without a problem';
}

test.each(Object.keys(SYSTEM_ERRORS))('the system error %s is known by its code, however it is worded', (code) => {
  const error = Object.assign(new Error(code), { code });
  expect(inChinese(`/a/file: ${listenErrorText(error)}`)).toBe(`/a/file：${SYSTEM_ERRORS[code]}（${code}）`);
  expect(inChinese(systemErrorText(error))).toContain(code);
});

test('a phrase without a translation stays English', () => {
  const { notThere } = CHINESE_PHRASES;
  onTestFinished(() => void Object.assign(CHINESE_PHRASES, { notThere }));
  Reflect.deleteProperty(CHINESE_PHRASES, 'notThere');
  expect(inChinese('x does not exist')).toBe('x does not exist');
});

test('a PEM text of the wrong kind is reported in Chinese', () => {
  const { message } = caught(() =>
    readText('-----BEGIN CERTIFICATE-----\n', 'PRIVATE KEY-----', PHRASES.privateKey),
  ) as Error;
  expect(inChinese(message)).toContain('其中没有私钥');
});
