// `tidegate doctor`: asks the gateways of this machine about their MQTT bridges, so that the test of a peer does not
// log in beside a connected bridge. The test itself stays in this process, because the gateway may be an older version
// whose test erases sessions.

import type { JsonObject } from '../../admin/admin.ts';
import { wantedBlock } from '../../admin/api/bridge-document.ts';
import type { BridgeStatusJson } from '../../admin/api/bridges.ts';
import type { Loaded, Tree } from '../../config/config.ts';
import { readMqttBridge } from '../../config/documents.ts';
import { valueAt } from '../../config/keep.ts';
import { MQTT_BRIDGE } from '../../config/schema/remote.ts';
import { isTree } from '../../config/tree.ts';
import { type ExistingUplink, existingUplink } from '../../gateway/features/probe/existing.ts';
import { mqttBridgeOptions } from '../../gateway/options.ts';
import { CtlClient } from '../ctl/client.ts';
import type { LocalGateway } from '../ctl/local.ts';

/**
 * Returns null if a gateway that may run this file cannot be asked.
 * @param others the process ids of the gateways that run another file
 * @param set the arguments of `--set`
 */
export async function runningUplinks(
  loaded: Loaded,
  gateways: readonly LocalGateway[],
  others: readonly number[],
  set: readonly string[],
): Promise<ExistingUplink[] | null> {
  const all: ExistingUplink[] = [];
  for (const { pid, path, open, trusted } of gateways) {
    const isOther = others.includes(pid);
    const own = open && trusted ? await uplinksOf(CtlClient.local(path), loaded, isOther, set).catch(() => null) : null;
    if (own === null && !isOther) return null;
    all.push(...(own ?? []));
  }
  return all;
}

async function uplinksOf(
  client: CtlClient,
  { tree }: Loaded,
  runsOtherFile: boolean,
  set: readonly string[],
): Promise<ExistingUplink[]> {
  const { data: rows } = await client.call('GET /mqtt/bridges');
  const changed = rows.length === 0 || runsOtherFile ? [] : await changedParts(client);
  return rows.map((row) => {
    const part = `bridges.mqtt.${row.name}`;
    const document = documentIn(row);
    const own = valueAt(tree, ['bridges', 'mqtt', row.name]);
    // REST masks secrets, so ours stand in for them. They are the gateway's only if it runs our files as they are.
    const read = readMqttBridge(row.name, document, isTree(own) ? own : document);
    if (!read.ok) throw new Error(read.problems[0].message);
    const isEdited = runsOtherFile || changed.includes(part) || set.some((one) => one.startsWith(`${part}.`));
    const hasOtherSecrets = isEdited && JSON.stringify(document).includes('***');
    const status = { ...row, clientId: row.effective_clientid };
    return { ...existingUplink(mqttBridgeOptions(read.value), status), hasOtherSecrets };
  });
}

/** The parts in which the gateway differs from its files. checkRunning() reports a dry run that fails. */
async function changedParts(client: CtlClient): Promise<readonly string[]> {
  const [node] = (await client.call('GET /nodes')).data;
  // An older version would take the dry run for a reload.
  if (node.degraded === undefined || node.ready !== true) return [];
  const reply = await client.call('POST /reload', { dry_run: true }).catch(() => null);
  return reply?.data?.changed ?? [];
}

/** A row has the bridge's status beside its keys. */
function documentIn(row: BridgeStatusJson): Tree {
  const keys = MQTT_BRIDGE.inside?.kind === 'fields' ? MQTT_BRIDGE.inside.fields : {};
  const block = Object.fromEntries(Object.entries(row).filter(([key]) => Object.hasOwn(keys, key)));
  return wantedBlock(block as JsonObject, true, null) as Tree;
}
