// Converts the plugins that come with mosquitto 2.1, and takes them out of the draft. Those for passwords and ACLs
// become the options that they replace. Whatever stays in the draft is left to security.ts, which refuses a plugin that
// it does not know. Sources: plugins/, src/plugin_basic_auth.c and src/plugin_acl_check.c of mosquitto 2.1.
import { dirname, join } from 'node:path';
import type { Report } from '../report.ts';
import { put } from '../text/grow.ts';
import type { BlockNode } from '../text/node.ts';
import type { ConversionDraft, PluginDraft, SecurityDraft } from './draft.ts';

/** The plugins that decide nothing about access, with what is different without each. */
const HARMLESS: ReadonlyMap<string, string> = new Map([
  ['message_timestamp', 'messages get no User Property with their time'],
  ['add_properties', 'messages get no User Properties with their time and publisher'],
  ['connection_state', 'the state of clients is not published on its topics'],
  ['client_lifetime_stats', 'its statistics are not published'],
  ['payload_size_stats', 'its statistics are not published'],
  ['client_properties', 'publishers are not logged'],
  ['print_ip_on_publish', 'publishers are not logged'],
]);

function nameOf({ path }: PluginDraft): string {
  return /(?:^|[/\\])mosquitto_(\w+)(?:\.so|\.dll)?$/.exec(path)?.[1] ?? '';
}

export function placePlugins(draft: ConversionDraft, root: BlockNode, report: Report): void {
  const scopes = [draft.security, draft.first.security, ...draft.listeners.map(({ security }) => security)];
  const taken = new Set<PluginDraft>();
  for (const plugin of new Set(scopes.flatMap(({ plugins }) => plugins))) {
    const difference = HARMLESS.get(nameOf(plugin));
    if (difference !== undefined) report.change(plugin.at, plugin.key, `not carried over: ${difference}`);
    else if (nameOf(plugin) === 'persist_sqlite') placeStore(plugin, draft, root, report);
    else if (nameOf(plugin) === 'sparkplug_aware')
      for (const key of ['enable', 'certificates']) put(root, `sparkplug.${key}`, true, plugin.at);
    else continue;
    taken.add(plugin);
  }
  for (const scope of scopes) {
    const left = scope.plugins.filter((plugin) => !taken.has(plugin) && !becomesOption(plugin, scope, scopes));
    scope.plugins.splice(0, scope.plugins.length, ...left);
  }
}

/**
 * In mosquitto the first source that answers decides, and the broker's come before a listener's. Here a listener's file
 * replaces the broker's, and dynamic security is asked first. So a file is carried over only where order cannot matter.
 * @param scopes the broker's is the first
 */
function becomesOption(plugin: PluginDraft, scope: SecurityDraft, scopes: readonly SecurityDraft[]): boolean {
  const name = nameOf(plugin);
  const line = name === 'password_file' || name === 'acl_file' ? plugin.options.get(name) : undefined;
  const overlapping = scope === scopes[0] ? scopes : [scopes[0], scope];
  const later = scope.plugins.slice(scope.plugins.indexOf(plugin));
  if (line === undefined || later.some((other) => nameOf(other) === 'dynamic_security')) return false;
  if (overlapping.some(({ settings }) => (settings.text(name) ?? line.value) !== line.value)) return false;
  scope.settings.set(name, line);
  return true;
}

function placeStore(
  { at, key, options }: PluginDraft,
  { global }: ConversionDraft,
  root: BlockNode,
  report: Report,
): void {
  const folder = global.text('persistence_location') ?? dirname(options.get('db_file')?.value ?? '');
  put(root, 'persistence.path', join(folder, 'tidegate.db'), at);
  report.change(at, key, "begins with an empty database: the plugin's sessions and retained messages are not read");
}
