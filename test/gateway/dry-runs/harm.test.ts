// A change that would do harm says so: in its dry run, where the console and `ctl` ask, and when it is applied.
import { describe, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../harness/port.ts';
import { Site } from '../site.ts';

const PATIENT = { timeout: 30_000 };
const BASE = `listeners.tcp.bind = "127.0.0.1:0", persistence.path = "{dir}/store.db"
  http_server { port = 0, auth_type = no_auth }\n`;

async function started(conf: string): Promise<Site> {
  const site = new Site();
  onTestFinished(() => site.remove());
  await site.start(BASE + conf);
  return site;
}

/** The warnings that match, after checking that the dry run and the reload itself agree on them. */
async function warningsOf(site: Site, conf: string, about: RegExp): Promise<string[]> {
  const matching = (lines: string[] = []): string[] => lines.filter((line) => about.test(line));
  site.write('site.conf', BASE + conf);
  const { data: dry } = await site.call('POST', '/reload?dry_run=true');
  const { data: real } = await site.call('POST', '/reload');
  expect(matching(dry.warnings)).toEqual(matching(dry.new_warnings));
  expect(matching(real.warnings)).toEqual(matching(dry.new_warnings));
  return matching(dry.new_warnings);
}

describe('a new `from` of a rule', () => {
  test.each([
    ['for', 'where = "payload == \'open\'", for = 1s', 'active'],
    ['silent_for', 'silent_for = 1s', 'silent'],
  ])('with %s names the raised alarms that it would forget', async (_, keys, figure) => {
    const rule = (from: string): string => `rules.door { from = ${from}, ${keys}, to = "alarm/{topic}" }`;
    const site = await started(rule('"door/+/+"'));
    const raised = async (): Promise<number> => (await site.call('GET', '/rules/door')).data[figure];
    const device = site.wire();
    await device.connect('device');
    for (const topic of ['door/a/1', 'door/a/2', 'door/b/1']) await device.publish(topic, 'open');
    await expect.poll(raised, PATIENT).toBe(3);
    expect(await warningsOf(site, rule('"door/#"'), /alarms/)).toEqual([]);
    expect(await warningsOf(site, rule('"door/b/#"'), /alarms/)).toEqual([
      'the rule door has raised alarms (2 in all), and their end would never be reported',
    ]);
    expect(await raised()).toBe(1);
  });
});

describe('a lower limit of the recording', () => {
  const record = (keys: string): string => `record { topics = "m/#", ${keys} }`;
  const recorded = async (site: Site): Promise<number> => (await site.call('GET', '/recording')).data.messages;

  async function filled(keys: string, payload: string): Promise<Site> {
    const site = await started(record(keys));
    const device = site.wire();
    await device.connect('device');
    for (let i = 0; i < 20; i++) await device.publish('m/a', payload);
    expect(await recorded(site)).toBe(20);
    return site;
  }

  test.for(['0', '1d'])('counts the messages that `keep` would delete, if it was %s', async (keep) => {
    const site = await filled('keep = 0', '1');
    const lastMs = Date.now();
    if (keep !== '0') expect(await warningsOf(site, record(`keep = ${keep}`), /recorded/)).toEqual([]);
    await expect.poll(() => Date.now() - lastMs, PATIENT).toBeGreaterThan(1100);
    expect(await warningsOf(site, record('keep = 1s'), /recorded/)).toEqual([
      '20 of the 20 recorded messages would be deleted, because they are older than record.keep',
    ]);
    await expect.poll(() => recorded(site), PATIENT).toBe(0);
  });

  test('estimates those that `max_size` would delete', async () => {
    const site = await filled('max_size = 1GB', 'x'.repeat(100_000));
    expect(await warningsOf(site, record('max_size = 100MB'), /recorded/)).toEqual([]);
    expect(await warningsOf(site, record('max_size = 1MB'), /recorded/)).toEqual([
      expect.stringMatching(/^about 1[01] of the 20 recorded messages would be deleted/),
    ]);
  });
});

describe('a pool without a usable server', () => {
  async function proxied(keys: string) {
    const [broker, port, closed] = [await started(''), await freePort(), await freePort()];
    const addr = `127.0.0.1:${broker.gateway.bound[0].port}`;
    const conf = (own: string): string => `proxy.front { bind = "127.0.0.1:${port}", ${own} }
      upstreams.good.servers = [{ addr = "${addr}" }]
      upstreams.drained.servers = [{ addr = "${addr}" }]
      upstreams.off.servers = [{ addr = "${addr}", down = true }]
      upstreams.ill { servers = [{ addr = "127.0.0.1:${closed}" }], health { type = tcp, interval = 100ms } }`;
    const site = await started(conf(keys));
    await site.call('POST', '/proxy/upstreams/drained/drain', { server: addr, drain: true });
    const states = async (): Promise<string> => JSON.stringify((await site.call('GET', '/proxy/upstreams')).data);
    await expect.poll(states, PATIENT).toContain('unhealthy');
    return { site, port, change: (own: string) => warningsOf(site, conf(own), /to the pool/) };
  }

  test('is named when it would get clients or topics, and only by that change', async () => {
    const { change } = await proxied('default = good');
    expect(await change('default = drained')).toEqual([
      'the proxy front would send clients to the pool drained, whose servers are all draining now',
    ]);
    expect(await change('default = drained, max_connections = 99')).toEqual([]);
    expect(await change('default = good, split = [{ percent = 5, upstream = ill }]')).toEqual([
      'the proxy front would send clients to the pool ill, whose servers are all unhealthy now',
    ]);
    expect(await change('default = good, topics = [{ filter = "cmd/#", upstream = off }]')).toEqual([
      'the proxy front would send the topics cmd/# to the pool off, whose servers are all down now',
    ]);
  });

  test('is named when a connected client would fall back to it', async () => {
    const { site, port, change } = await proxied(
      'default = drained, routes = [{ match = "clientid =~ ^a", upstream = good }]',
    );
    expect(await site.wire(port).connect('a1')).toMatch(/^0 /);
    expect(await change('default = drained')).toEqual([expect.stringContaining('clients to the pool drained')]);
  });
});

describe("the loss of a user's rights", () => {
  const rights = (topics: string, more = ''): string => `auth { no_match = deny, ${more}
    acl.rules = [
      { permit = allow, username = anna, action = publish, topics = ${topics} }
      { permit = allow, username = pump, action = subscribe, topics = ["#"] }
    ] }`;

  async function valuesOfPump(site: Site): Promise<number> {
    const pump = site.wire();
    await pump.connect('pump', 'pump');
    await pump.subscribe('#');
    return (await site.drain(pump, 'pump')).length;
  }

  test('names the retained values that would be withheld, although she has left', async () => {
    const site = await started(rights('["#"]'));
    const anna = site.wire();
    await anna.connect('laptop', 'anna');
    for (const topic of ['limit/pump', 'note']) await anna.publish(topic, '7', true);
    await anna.end();
    await site.start();
    expect(await warningsOf(site, rights('["note"]', 'check_retain_source = false'), /retained/)).toEqual([]);
    expect(await valuesOfPump(site)).toBe(2);
    await site.reload(BASE + rights('["#"]'));
    expect(await warningsOf(site, rights('["note"]'), /retained/)).toEqual([
      expect.stringContaining('the retained values on limit/pump, because user "anna" could no longer publish them'),
    ]);
    expect(await valuesOfPump(site)).toBe(1);
    expect(await warningsOf(site, rights('["note", "other"]'), /retained/)).toEqual([]);
  });

  test('is named by the dry run that removes her account', async () => {
    const site = await started('auth.dynamic_security.enable = true');
    await site.call('PUT', '/mqtt/roles/writer', { acls: [{ acltype: 'publishClientSend', topic: '#', allow: true }] });
    await site.call('PUT', '/mqtt/users/anna', { password: 'pw-anna', roles: [{ rolename: 'writer' }] });
    const anna = site.wire();
    await anna.connect('laptop', 'anna');
    await anna.publish('limit/pump', '7', true);
    await anna.end();
    const { data } = await site.call('DELETE', '/mqtt/users/anna?dry_run=true');
    expect(data.new_warnings).toContainEqual(expect.stringContaining('the retained values on limit/pump'));
  });
});
