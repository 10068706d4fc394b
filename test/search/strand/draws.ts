// Draws the commands of run.ts: any key of the schema with a value of its type, and every command that changes
// something. Addresses are ports of the box on loopback, and files lie in its folder.
import { readFileSync } from 'node:fs';
import { loadConfig } from '../../../src/gateway/config/load.ts';
import { configKeys } from '../../../src/gateway/edits/keys.ts';
import type { Box } from '../../features/sites/boxes.ts';
import type { Random } from '../../harness/random.ts';

/** The names that the box has; any other block gets a new name. */
const NAMES: readonly (readonly [string, readonly string[]])[] = [
  ['listeners.tcp.*', ['listeners.tcp', 'listeners.tcp', 'listeners.tcp.second']],
  ['bridges.mqtt.*', ['bridges.mqtt.up']],
  ['bridges.nng.pub.*', ['bridges.nng.pub.out']],
  ['site.operators.*', ['site.operators.anna', 'site.operators.bob']],
];
/** Most blocks of the schema are of no concern to this box, so those that are get drawn more often. */
const NEAR = [
  'listeners.tcp.',
  'auth.',
  'mqtt.',
  'bridges.mqtt.',
  'bridges.nng.pub.',
  'site.',
  'log.',
  'persistence.',
  'plugins',
];
const ADDRESS = /(bind|server|servers|url|addr|redis|interface|discover\.\w+)$/;
const FILE = /(file|path|dir|plugins|public_key|ca|cert|key|ticket_keys)$/;
const KEYS = configKeys();

export interface Command {
  readonly words: readonly string[];
  /** It needs the role admin, whatever its options. */
  readonly isAdmins: boolean;
}

/** A key with its value, as a file has it, and as --set takes it if it can. */
interface Setting {
  readonly hocon: string;
  readonly pairs: readonly string[];
}

/** Mostly one that `check` would accept, since the others end at the first step. */
function drawSetting(random: Random, box: Box): Setting {
  const { spare } = box.ports;
  const required = [
    [`proxy.new.bind=127.0.0.1:${spare}`, 'proxy.new.default=local'],
    [`listeners.ws.new.bind=127.0.0.1:${spare}`],
    [`webhook.url=http://127.0.0.1:${spare}`],
    [`tracing.url=http://127.0.0.1:${spare}`],
    [`auth.http_auth.auth_req.url=http://127.0.0.1:${spare}`],
    [`auth.ldap.url=ldap://127.0.0.1:${spare}`, 'auth.ldap.base_dn=dc=x'],
    ['quotas.new.per=listener'],
    ['rules.new.from=s/#', 'rules.new.to=r'],
    ...['sub', 'push', 'pull', 'pair', 'req', 'rep'].map((type) => [
      `bridges.nng.${type}.new.${type}_url=tcp://127.0.0.1:${spare}`,
    ]),
  ];
  for (;;) {
    const drawn = drawAny(random, box);
    const blockOf = (pair: string): string => /^(.*?\.new\.|auth\.\w+\.|\w+\.)/.exec(pair)?.[0] ?? pair;
    const more = required.find(([first]) => blockOf(first) === blockOf(drawn.hocon)) ?? [];
    const hocon = [...more.map((pair) => pair.replace(/=(.*)/, ' = "$1"')), drawn.hocon].join('\n');
    const setting = { hocon, pairs: drawn.pairs.length === 0 ? [] : [...more, ...drawn.pairs] };
    try {
      const text = `${readFileSync(`${box.folder}/${box.file}`, 'utf8')}\n${hocon}`;
      if (random.below(10) > 0) loadConfig({ text: { text, dialect: 'hocon' }, env: { SITE: box.name } });
      return setting;
    } catch {
      // Another one.
    }
  }
}

function drawAny(random: Random, box: Box): Setting {
  const prefix = random.below(5) === 0 ? '' : random.pick(NEAR);
  const near = KEYS.filter(({ key }) => key.startsWith(prefix));
  // A block's own keys would be lost among those of the blocks inside it.
  const own = near.filter(({ key }) => !key.slice(prefix.length).replace('*.', '').includes('.'));
  const info = random.pick(own.length > 0 && random.below(4) > 0 ? own : near);
  const named = NAMES.find(([pattern]) => info.key.startsWith(pattern));
  const key = (named ? info.key.replace(named[0], random.pick(named[1])) : info.key).replaceAll('*', 'new');
  if (random.below(12) === 0) {
    const names = key.split('.[]')[0].split('.');
    return { hocon: `${names.slice(0, 1 + random.below(names.length)).join('.')} = null`, pairs: [] };
  }
  const value = drawValue(random, box, key, info.type);
  const [list, inner] = key.split('.[].');
  if (inner === undefined) return { hocon: `${key} = ${JSON.stringify(value)}`, pairs: [`${key}=${value}`] };
  const rule = /forwards$/.test(list) ? 'local_topic = "s/#", ' : '';
  return { hocon: `${list} = [{ ${rule}${inner.replaceAll('.[]', '')} = ${JSON.stringify(value)} }]`, pairs: [] };
}

function drawValue(random: Random, { ports, folder }: Box, key: string, type: string): string {
  if (/text/.test(type) && ADDRESS.test(key)) {
    const place = `127.0.0.1:${random.pick(Object.values(ports))}`;
    const scheme = /(bind|addr)$/.test(key)
      ? ''
      : /server/.test(key)
        ? 'mqtt-tcp://'
        : /nng/.test(key)
          ? 'tcp://'
          : 'http://';
    if (key === 'persistence.url') return `postgres://u@127.0.0.1:${ports.spare}/d`;
    return /(ip_addr|interface)$/.test(key) ? '127.0.0.1' : scheme + place;
  }
  if (/text/.test(type) && FILE.test(key)) {
    const files = [
      'data/new',
      'data/more/new',
      'data/site.db',
      'data',
      'site.conf/below',
      'data/link',
      'tidegate.d/9.conf',
    ];
    return random.pick([
      ...files,
      'code/good.mjs',
      'code/refuses.mjs',
      'code/throws.mjs',
      'code/exits.mjs',
      `${folder}/none`,
    ]);
  }
  if (key === 'http_server.port') return String(random.pick(Object.values(ports)));
  if (type.includes(' | ') && !/size|duration|number/.test(type))
    return random.pick(type.replace('list of ', '').split(' | ')).replaceAll('"', '');
  if (type.includes('size')) return random.pick(['0', '1', '40', '700', '64KB', '8MB']);
  if (type.includes('duration')) return random.pick(['0', '1ms', '1s', '10m']);
  if (type.includes('number')) return random.pick(['0', '1', '2', '4', '1000']);
  return random.pick(['x', 'other/#', 's/#', '']);
}

export function drawCommand(random: Random, box: Box, name: string): Command {
  const some = (oneIn: number, ...words: string[]): string[] => (random.below(oneIn) === 0 ? words : []);
  const ctl = (...words: string[]): string[] => ['ctl', '--site', box.name, ...words];
  const flags = [...some(5, '--confirm-within', '4s'), ...some(12, '--allow-lockout')];
  const settings = Array.from({ length: random.pick([1, 1, 1, 2]) }, () => drawSetting(random, box));
  const pairs = settings.flatMap((setting) => setting.pairs);
  const kind = random.below(100);
  const admins = (words: string[]): Command => ({ words, isAdmins: true });
  if (kind < 30 || (kind < 62 && pairs.length === 0)) {
    box.write(name, settings.map(({ hocon }) => hocon).join('\n'));
    const terms = ['--only', box.name, '--settle', '1s', '--confirm-within', '6s'];
    return admins([
      'sites',
      'rollout',
      `${box.folder}/${name}`,
      ...terms,
      ...some(3, '--restart'),
      ...some(12, '--allow-lockout'),
    ]);
  }
  if (kind < 62) return admins(ctl('set', ...pairs, ...(random.below(3) > 0 ? ['--keep'] : []), ...flags));
  const bridge = random.pick(['up', 'up', 'out']);
  if (kind < 72)
    return {
      words: ctl('bridge', random.pick(['disable', 'disable', 'enable']), bridge, ...some(3, '--keep'), ...flags),
      isAdmins: false,
    };
  if (kind < 78) return admins(ctl('restart', ...flags));
  const document = (value: object): string => {
    box.write(name, JSON.stringify(value));
    return `${box.folder}/${name}`;
  };
  const changed = { server: `mqtt-tcp://127.0.0.1:${random.pick(Object.values(box.ports))}`, clientid: box.name };
  return random.pick<() => Command>([
    () => admins(ctl('bridge', 'remove', bridge, ...some(2, '--keep'), ...flags)),
    () => admins(ctl('bridge', 'change', 'up', document(changed), ...some(2, '--keep'), ...flags)),
    () => admins(ctl('rule', 'put', 'r', document({ from: 's/#', to: 'r' }), ...some(2, '--keep'), ...flags)),
    () => admins(ctl('unset', random.pick(NEAR).replace(/\.$/, ''), ...flags)),
    () => admins(ctl('reload', ...flags)),
    () => admins(ctl('confirm')),
    () => admins(ctl('confirm')),
    () => admins(ctl('revert')),
    () => admins(ctl('user', 'set', 'eve', '--role', 'admin', ...some(2, '--keep'))),
    () => ({ words: ctl('kick', 'device', '--session'), isAdmins: false }),
    () => ({ words: ctl('queue', 'purge', 'mqtt:up'), isAdmins: false }),
  ])();
}
