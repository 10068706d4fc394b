// Converts the authentication and authorization settings of a mosquitto.conf. They apply to all listeners or, with
// per_listener_settings, to each. Runs after the listeners are placed. An unsupported plugin turns off anonymous access
// to what it guarded. Sources: mosquitto.conf(5), observed behaviour of mosquitto 2.0.11 and 2.1.
import type { Report } from '../report.ts';
import { put } from '../text/grow.ts';
import type { BlockNode } from '../text/node.ts';
import type { ConversionDraft, PluginDraft, SecurityDraft, Settings } from './draft.ts';
import { carry, tell } from './lines.ts';
import type { PlacedListener } from './place.ts';

/** Imports a plugin that guards all listeners. Returns 'unknown' if it is unsupported, 'reported' after a problem. */
export type PluginImport = (plugin: PluginDraft, root: BlockNode, report: Report) => 'taken' | 'reported' | 'unknown';

export function placeSecurity(
  draft: ConversionDraft,
  listeners: readonly PlacedListener[],
  root: BlockNode,
  report: Report,
  importPlugin: PluginImport,
): void {
  const isClosed = placeShared(draft, listeners, root, report, importPlugin);
  for (const listener of listeners) placeOwn(draft, listener, isClosed, report, importPlugin);
}

/** Returns whether an unsupported plugin guarded all listeners. */
function placeShared(
  draft: ConversionDraft,
  listeners: readonly PlacedListener[],
  root: BlockNode,
  report: Report,
  importPlugin: PluginImport,
): boolean {
  const { security, perListener, at } = draft;
  const { settings } = security;
  carry(settings.line('password_file'), root, 'auth.password_file');
  carry(settings.line('acl_file'), root, 'auth.acl_file');
  const unasked = guards(security, root, report, importPlugin);
  const local = listeners.some((listener) => listener.implicit === 'local');
  const implicit = listeners.some((listener) => listener.implicit !== null);
  const line = settings.line('allow_anonymous');
  let open = settings.flag('allow_anonymous') ?? implicit;
  if (implicit && line !== undefined && !open && local) {
    const message = 'mosquitto 2.0 accepts any client if no listener is defined; 2.1 and Tidegate do not';
    report.change(line.at, line.key, message);
  }
  if (perListener) open = local;
  put(root, 'auth.allow_anonymous', open && !unasked, line?.at ?? at);
  if (listeners.some((listener) => listener.implicit === 'default') && line === undefined && !perListener) {
    const message =
      'no listener is named and allow_anonymous is not given: ' +
      'mosquitto 2.0 accepts any client from anywhere; so does Tidegate';
    report.change(at, 'allow_anonymous', message);
  }
  return unasked;
}

function placeOwn(
  draft: ConversionDraft,
  listener: PlacedListener,
  isClosed: boolean,
  report: Report,
  importPlugin: PluginImport,
): void {
  const { block, implicit } = listener;
  const { security, settings: own, at } = listener.draft;
  const { settings } = draft.perListener ? security : draft.security;
  placeKeys(settings, own, block, report);
  placeClientIds(settings, own, block);
  carry(security.settings.line('password_file'), block, 'password_file');
  carry(security.settings.line('acl_file'), block, 'acl_file');
  const word = own.line('listener_allow_anonymous');
  if (!draft.perListener) {
    const unasked = isClosed || guards(security, null, report, importPlugin);
    if (unasked) put(block, 'allow_anonymous', false, at);
    else if (word !== undefined) put(block, 'allow_anonymous', own.flag('listener_allow_anonymous') === true, word.at);
    return;
  }
  const unasked = guards(security, null, report, importPlugin) || isClosed;
  const line = word ?? settings.line('allow_anonymous');
  const said = own.flag('listener_allow_anonymous') ?? settings.flag('allow_anonymous');
  const byDefault = isFirst(draft, listener) || implicit !== null;
  const open = 'mosquitto 2.0 accepts any client on the default listener unless allow_anonymous is set';
  if (byDefault && said === null) report.change(at, 'allow_anonymous', `${open}; so does Tidegate, 2.1 does not start`);
  if (isFirst(draft, listener))
    tell(settings.line('auto_id_prefix'), report, 'applies here; mosquitto 2.0 ignores it for the default listener');
  put(block, 'allow_anonymous', (said ?? byDefault) && !unasked, line?.at ?? at);
}

function isFirst(draft: ConversionDraft, { draft: listener }: PlacedListener): boolean {
  return listener.settings === draft.first.settings;
}

/** The keys of a listener with psk_hint. Without any, no client can connect, as in mosquitto. */
function placeKeys(settings: Settings, own: Settings, block: BlockNode, report: Report): void {
  const hint = own.line('psk_hint');
  if (hint === undefined || !block.fields.has('psk_hint')) return;
  carry(settings.line('psk_file'), block, 'psk_file');
  if (settings.has('psk_file')) return;
  block.fields.delete('psk_hint');
  put(block, 'enable', false, hint.at);
  report.change(hint.at, hint.key, 'without psk_file nobody can connect: the listener is written with enable = false');
}

/** Whether empty client ids are allowed, and the prefix of generated ones. */
function placeClientIds(settings: Settings, own: Settings, block: BlockNode): void {
  carry(settings.when('allow_zero_length_clientid', false), block, 'allow_empty_clientid', false);
  // The prefix for all listeners is left out where a listener generates no ids.
  const isIdle = block.fields.has('allow_empty_clientid') || block.fields.has('use_username_as_clientid');
  const shared = isIdle ? undefined : settings.line('auto_id_prefix');
  carry(own.line('listener_auto_id_prefix') ?? shared, block, 'auto_clientid_prefix');
}

/** Whether an unsupported plugin is configured. With `root`, it guards all listeners and may be imported. */
function guards(security: SecurityDraft, root: BlockNode | null, report: Report, importPlugin: PluginImport): boolean {
  let unasked = false;
  for (const plugin of security.plugins) {
    // It is consulted before password_file and acl_file, as in mosquitto.
    const isAlone = security.plugins.length === 1;
    const outcome = root !== null && isAlone ? importPlugin(plugin, root, report) : 'unknown';
    if (outcome === 'taken') continue;
    unasked = true;
    if (outcome === 'reported') continue;
    const message =
      `${plugin.path} would not be asked who may log in and what they may do; ` +
      'with --accept-weaker, its listeners refuse anonymous clients';
    report.refuse(plugin.at, plugin.key, message);
  }
  return unasked;
}
