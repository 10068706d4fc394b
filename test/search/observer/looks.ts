// Everything that claims only to look, taken from the commands and routes themselves. A command or route counts as a
// look unless ACTS names it, so a new one is run from its first day. One that has a dry run is run with that.
import type { Command } from 'commander';
import { allRoutes } from '../../../src/tools/admin/api/routes.ts';
import { wholeProgram } from '../../../src/tools/cli/cli.ts';

const ROUTES = await allRoutes();

export interface CommandLook {
  readonly name: string;
  readonly args: readonly string[];
}

export interface RouteLook {
  readonly name: string;
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
}

/** Those that are meant to change something, and have no dry run. */
export const ACTS = [
  /^(start|init|passwd|pub|sub|bench|nng \w+|sites forget|store import)$/,
  /^ctl (kick|confirm|revert|cluster hand-over|sparkplug rebirth|user \w+|recording (replay|stop))$/,
  /^ctl (queue (purge|retry|move|delete)|rule forget|webhook test)$/,
  /^ctl mqtt (import|\w+ (set|password|enable|disable|remove|add))$/,
  /^POST \/(cluster\/handover|mqtt\/publish(_batch)?|reload\/(confirm|revert)|recording\/(replays|play)|logout)$/,
  /^POST \/test_webhook$/,
  /^POST \/(queues\/.*|sparkplug\/nodes\/.*|mqtt\/dynamic_security\/commands|proxy\/upstreams\/.*)$/,
  /^(PUT|DELETE) \/(clients|queues|retained|delayed|recording|users)\//,
  /^(PUT|DELETE) \/mqtt\/(users|groups|roles|default_access|dynamic_security)/,
];

const UPLINK = { server: 'mqtt-tcp://127.0.0.1:1', forwards: [{ local_topic: 'other/#' }] };
const PUB = { enable: true, pub_url: 'inproc://other', forwards: [{ local_topic: 'other/#' }] };
const RULE = { from: ['up/#'], to: 'set/by-rule', qos: 1 };
const TRIAL = { type: 'pub', rule: { local_topic: 'up/#' }, topic: 'up/1', payload: 'tried' };

/** The files that the arguments name. */
export const FILES = {
  'new.json': JSON.stringify({ name: 'other', ...UPLINK }),
  'changed.json': JSON.stringify(UPLINK),
  'rule.json': JSON.stringify(RULE),
  'trial.json': JSON.stringify(TRIAL),
};

/** The arguments of each look whose name fits; one that no entry fits gets none. `{dir}` is the site's folder. */
const ARGUMENTS: readonly [RegExp, ...string[]][] = [
  [/^check$/, '-c {conf} --print'],
  [/^doctor$/, '-c {conf}'],
  [/^backup$/, '-c {conf} {dir}/saved'],
  [/^restore$/, '{dir}/saved'],
  [/^convert$/, '{conf} --to toml'],
  [/^completion$/, 'bash'],
  [/^store /, '{dir}/site.db'],
  [/^sites$/, '{desk}'],
  [/^sites rollout$/, '{desk} --signing-key {dir}/desk.key --set log.level=debug'],
  [/^ctl bridge add$/, '{dir}/new.json'],
  [/^ctl bridge change$/, 'central {dir}/changed.json'],
  [/^ctl bridge test$/, '{dir}/trial.json'],
  [/^ctl bridge /, 'central', 'spare', 'pub', 'sub', 'push', 'pull', 'pair', 'req', 'rep'],
  [/^ctl queue (peek|export)$/, 'client:away', 'client:away --dead', 'mqtt:central', 'nng:req:req'],
  [/^ctl rule put$/, 'copy {dir}/rule.json'],
  [/^ctl rule test$/, 'copy --topic up/1 --payload tried'],
  [/^ctl rule (show|remove)$/, 'copy'],
  [/^ctl rule (silent|alarms)$/, 'quiet'],
  [/^ctl recording (messages|export)$/, '#'],
  [/^ctl mqtt \w+ show$/, 'nobody'],
  [/^ctl sparkplug metrics$/, 'group node'],
  [/^ctl (set)$/, 'mqtt.max_session_expiry=1s', 'bridges.mqtt.central.clean_start=true'],
  [/^ctl unset$/, 'mqtt'],
  [/^ctl explain$/, 'device publish up/1'],
  [/^ctl store backup$/, '{dir}/copy.db --force'],
  [/^ctl follow$/, '# --seconds 1'],
  [/^ctl top$/, '--count 1'],
  [/^ctl wait$/, '--timeout 1s'],
];

/** The value of a path's parameters, by the first entry that fits. */
const PARAMETERS: readonly [RegExp, string][] = [
  [/\/nng\/bridges\//, 'push'],
  // The site cannot do without the other one.
  [/^DELETE .*\/bridges\//, 'spare'],
  [/\/bridges\//, 'central'],
  [/\/queues\//, 'client:away'],
  [/\/rules\/.*\/(silent|alarms)/, 'quiet'],
  [/\/rules\//, 'copy'],
  [/\/(retained|values)\//, 'up%2Fstate'],
  [/\/configuration\//, 'bridges'],
  [/./, 'away'],
];

const QUERIES: readonly [RegExp, string][] = [
  [/explain$/, 'clientid=device&topic=up/1&action=publish'],
  [/\/(mqtt\/messages|follow|recording\/(messages|export))$/, 'topic=%23'],
  [/\/recording\/series$/, 'topic=up/1'],
];

const BODIES: readonly [RegExp, ...unknown[]][] = [
  [/^POST \/mqtt\/bridges$/, { name: 'other', ...UPLINK }],
  [/^PUT \/mqtt\/bridges\//, UPLINK],
  [/^POST \/nng\/bridges$/, { type: 'pub', name: 'other', ...PUB }],
  [/^PUT \/nng\/bridges\//, { enable: true, push_url: 'inproc://other', forwards: PUB.forwards }],
  [/^POST \/bridges$/, { other: UPLINK }],
  [/\/bridges\/switch\//, { data: { bridge_switch: false } }],
  [/\/bridges\/sub\//, { data: { subscription: [{ remote_topic: 'up/#' }] } }],
  [/\/bridges\/unsub\//, { data: { unsubscription: [{ topic: 'set/#' }] } }],
  [/^PUT \/bridges\//, { central: UPLINK }],
  [/\/nng\/test$/, TRIAL],
  [/\/test_connection$/, { type: 'mqtt', name: 'central' }, { type: 'pair', name: 'pair' }],
  [/\/rules\/test$/, { rule: 'copy', topic: 'up/1', payload: 'tried' }],
  [/^PUT \/rules\//, RULE],
  [/\/sparkplug\/decode$/, { payload_base64: 'CAE=' }],
  [/^POST \/config$/, { values: { 'mqtt.max_session_expiry': '1s' } }],
  [/\/config\/patch$/, { patch: { bridges: { mqtt: { central: { clean_start: true } } } } }],
  [/^PUT \/(?:mqtt\/)?users\//, { password: 'another-password' }],
  [/^PUT \/mqtt\/(?:groups\/|roles\/|default_access)/, {}],
  [/\/login$/, { username: 'admin', password: 'pw-admin' }],
];

function valuesFor<T>(table: readonly [RegExp, ...T[]][], name: string, otherwise: T): T[] {
  const [, ...values] = table.find(([pattern]) => pattern.test(name)) ?? [null, otherwise];
  return values;
}

function isAct(name: string): boolean {
  return ACTS.some((pattern) => pattern.test(name));
}

/** Every command that does something by itself, by its words. */
export async function allCommands(): Promise<Map<string, Command>> {
  const below = (command: Command, words: string[]): [string, Command][] => [
    ...(Reflect.get(command, '_actionHandler') ? [[words.join(' '), command] as [string, Command]] : []),
    ...command.commands.flatMap((inner) => below(inner, [...words, inner.name()])),
  ];
  return new Map(below(await wholeProgram(), []));
}

export async function commandLooks(): Promise<CommandLook[]> {
  return [...(await allCommands())].flatMap(([name, { options }]) => {
    const dry = options.some(({ long }) => long === '--dry-run') ? ['--dry-run'] : [];
    if (dry.length === 0 && isAct(name)) return [];
    return valuesFor(ARGUMENTS, name, '').map((args) => ({ name, args: [...args.split(' ').filter(Boolean), ...dry] }));
  });
}

export function routeName({ method, path }: { method: string; path: string }): string {
  return `${method} ${path.replace('/api/v4', '')}`;
}

export function routeLooks(): RouteLook[] {
  return ROUTES.flatMap((route) => {
    const [name, { method }] = [routeName(route), route];
    const isDry = 'dry_run' in (route.query ?? {});
    if (!isDry && isAct(name)) return [];
    const [query] = isDry ? ['dry_run=true'] : valuesFor(QUERIES, name, '');
    const path = `${route.path.replaceAll(/\{\w+\}/g, valuesFor(PARAMETERS, name, '')[0])}?${query}`;
    return (method === 'GET' ? [undefined] : valuesFor(BODIES, name, undefined)).map((body) => ({
      name,
      method,
      path,
      body,
    }));
  });
}
