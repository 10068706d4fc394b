// What a backup is made of. A running gateway is asked, since only it knows its environment and what has been changed
// at run time. Otherwise the files are read as the service would read them.
import { existsSync, lstatSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { FOLDER } from '../../gateway/config/drop-ins.ts';
import { loadConfig, mainFileOf } from '../../gateway/config/load.ts';
import { inventoryOf } from '../../gateway/installation/inventory.ts';
import type { GatewayInventory } from '../../tools/admin/admin.ts';
import { askSystem } from '../../tools/cli/ask-system.ts';
import { CtlClient } from '../../tools/cli/ctl/client.ts';
import { isForService, serviceSettings, serviceUnit, workingFolder } from '../../tools/cli/service.ts';
import type { StartOptions } from '../../tools/cli/start.ts';
import { failed } from './copying.ts';
import { gatewaysOf, type RunningGateway } from './running.ts';

export interface BackupOrigin extends GatewayInventory {
  readonly main: string;
  /** False if the working folder is just the one in which this command was run. */
  readonly isWorkdirKnown: boolean;
  /** Of the running gateway, if its control socket was found. */
  readonly client: CtlClient | null;
}

export async function originOf({ config: file, set = [], nanomqDefaults }: StartOptions): Promise<BackupOrigin> {
  const named = mainFileOf({ file, nanomqDefaults, env: process.env });
  if (named === null) throw failed('no configuration file was found; name it with -c');
  const [main, cwd] = [resolve(named), process.cwd()];
  const gateways = await gatewaysOf(main, process.env);
  // A user who owns these could name any file in them too.
  const asked = chosen(gateways, [main, join(dirname(main), FOLDER)]);
  const reply = await asked?.client.call('GET /inventory').catch(() => null);
  if (asked && reply) return { ...reply.data, main, isWorkdirKnown: true, client: asked.client };

  const unit = await serviceUnit(askSystem);
  const isService = isForService(unit, main);
  const service = isService ? serviceSettings(unit) : { env: {}, set: [] };
  const given = { env: { ...process.env, ...service.env }, set: [...service.set, ...set] };
  const loaded = loadConfig({ file: named, nanomqDefaults, ...given });
  const running = asked ?? chosen(gateways, [loaded.config.persistence.path]);
  const ofService = isService ? workingFolder({ unit }) : null;
  const known = running?.workdir ?? (ofService !== null && existsSync(ofService) ? ofService : null);
  const isWorkdirKnown = known !== null || dirname(main) === cwd;
  return { ...inventoryOf([loaded], known ?? cwd, given), main, isWorkdirKnown, client: running?.client ?? null };
}

/**
 * Root also finds the sockets of strangers, who could pose as the gateway.
 * @param files their owners are believed, besides those of trusted sockets
 */
function chosen(
  gateways: readonly RunningGateway[],
  files: readonly string[],
): (RunningGateway & { readonly client: CtlClient }) | undefined {
  const users = files.filter(existsSync).map((file) => statSync(file).uid);
  const all = gateways.filter(({ open, trusted, path }) => open && (trusted || users.includes(lstatSync(path).uid)));
  const found = all.length === 1 ? all[0] : all.find(({ workdir }) => workdir === process.cwd());
  return found && { ...found, client: CtlClient.local(found.path) };
}
