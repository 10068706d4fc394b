// The job "Send an alarm to a phone": the page's rules in a real gateway, against a stand-in for each service.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { promisify } from 'node:util';
import { connectAsync } from 'mqtt';
import { expect, it, onTestFinished } from 'vitest';
import { CHAT_SERVICES, ChatStandIn } from '../../harness/chat-stand-ins.ts';
import { gatewayProgram, KillGateway } from '../../harness/kill-gateway.ts';
import { onLoopback } from '../../harness/loopback.ts';

const PAGE = readFileSync(new URL('../../../docs/jobs/phone.md', import.meta.url), 'utf8');
const MACHINES = ['boiler', 'Kühlraum "2"', '冷库'];
const PATIENT = { timeout: 60_000 };

/** The line that makes the body for a service. */
function lineOf(service: string): string {
  const pattern =
    service === 'ntfy' ? /^ {2}(value = .*)$/m : new RegExp(`^\\| ${service} \\|.*\`(set .*)\` \\|$`, 'm');
  return pattern.exec(PAGE)?.[1] ?? '';
}

it('each service gets the alarms and all-clears once and in order, through an outage, a kill and 429', async () => {
  const chats = new Map<string, ChatStandIn>();
  const conf = [
    'listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/t.db"',
    /^rules\.hot \{.*?^\}/ms.exec(PAGE)?.[0].replace('3s', '100ms'),
    'rules.hung { from = ["alarm/#"], to_webhook = hung }',
    `webhooks.hung.url = "http://127.0.0.1:${await onLoopback(createServer(() => {}))}/"`,
  ];
  for (const [name, service] of Object.entries(CHAT_SERVICES)) {
    const chat = new ChatStandIn(service);
    chat.outage = [500, 502, 503, 504, 401][chats.size];
    chats.set(name, chat);
    conf.push(`rules.${name} { from = ["alarm/#"], ${lineOf(name)}, to_webhook = ${name} }`);
    conf.push(`webhooks.${name}.url = "http://127.0.0.1:${await onLoopback(chat.server)}${service.path}"`);
  }
  const program = await gatewayProgram();
  const gateway = new KillGateway(program, conf.join('\n'));
  onTestFinished(async () => {
    await gateway.remove();
    program.remove();
  });
  await gateway.start();
  const client = await connectAsync({ host: '127.0.0.1', port: gateway.port, reconnectPeriod: 0 });
  await client.subscribeAsync('alarm/#');
  const texts: string[] = [];
  client.on('error', () => {}).on('message', (_, payload) => texts.push(JSON.parse(String(payload)).text));
  for (const heat of ['85', '70']) {
    const count = texts.length + MACHINES.length;
    for (const machine of MACHINES) await client.publishAsync(`sensor/${machine}/heat`, heat, { qos: 1 });
    await expect.poll(() => texts, PATIENT).toHaveLength(count);
  }
  expect([texts[0], texts[3]]).toEqual([expect.stringMatching(/^boiler is too hot since 2/), 'boiler has cooled down']);

  const ctl = (...words: string[]) =>
    promisify(execFile)(process.execPath, [program.main, 'ctl', '-c', 'kill.conf', ...words], { cwd: gateway.folder });
  await expect(ctl('webhook', 'test', 'Slack')).rejects.toMatchObject({ stdout: 'status 502: cannot POST /***\n' });
  await expect.poll(() => gateway.log, PATIENT).toMatch(/HOOK-DOWN.*"webhook":"Slack".*status 502: cannot POST/);
  expect(gateway.log).not.toContain('hush');

  await gateway.kill();
  client.end(true);
  await gateway.start();
  for (const chat of chats.values()) chat.outage = null;
  for (const chat of chats.values()) await expect.poll(() => chat.texts, PATIENT).toEqual(texts);
  expect(await ctl('webhook', 'test', 'ntfy', '--payload', 'Hello')).toMatchObject({ stdout: 'status 200: ok\n' });
  expect(chats.get('ntfy')?.texts.at(-1)).toBe('Hello');
});
