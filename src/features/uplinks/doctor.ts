// `tidegate doctor`: asks the gateways of this machine about their MQTT bridges, so that the test of a peer does not
// log in beside a connected bridge.

import type { RemoteWindow } from '../../core/bridge/bridge.ts';
import type { Loaded, Tree } from '../../gateway/config/config.ts';
import { documentOf, readMqttBridge } from '../../gateway/config/documents.ts';
import { valueAt } from '../../gateway/config/keep.ts';
import { isTree } from '../../gateway/config/tree.ts';
import { mqttBridgeOptions } from '../../gateway/options.ts';
import type { JsonObject } from '../../tools/admin/admin.ts';
import { wantedBlock } from '../../tools/admin/api/bridge-document.ts';
import type { BridgeStatusJson } from '../../tools/admin/api/bridges.ts';
import { CtlClient } from '../../tools/cli/ctl/client.ts';
import type { LocalGateway } from '../../tools/cli/ctl/local.ts';
import { type ExistingUplink, existingUplink } from '../connection-test/existing.ts';
import { MQTT_BRIDGE } from './keys/schema.ts';
import { remoteWindow } from './line/window-watch.ts';

/**
 * Returns null if a gateway that may run this file cannot be asked.
 * @param others the process ids of the gateways that run another file
 */
export async function runningUplinks(
  loaded: Loaded,
  gateways: readonly LocalGateway[],
  others: readonly number[],
): Promise<ExistingUplink[] | null> {
  const all: ExistingUplink[] = [];
  for (const { pid, path, open, trusted } of gateways) {
    const own = open && trusted ? await uplinksOf(CtlClient.local(path), loaded).catch(() => null) : null;
    if (own === null && !others.includes(pid)) return null;
    all.push(...(own ?? []));
  }
  return all;
}

async function uplinksOf(client: CtlClient, { tree }: Loaded): Promise<ExistingUplink[]> {
  const uplinks: ExistingUplink[] = [];
  for (const row of (await client.call('GET /mqtt/bridges')).data) {
    const document = documentIn(row);
    const own = valueAt(tree, ['bridges', 'mqtt', row.name]);
    // REST masks secrets, so ours stand in for them, unless they belong to another URL. Then the masks stay.
    const withOurs = readMqttBridge(row.name, document, isTree(own) ? own : null);
    const read = withOurs.ok ? withOurs : readMqttBridge(row.name, document, document);
    if (!read.ok) throw new Error(read.problems[0].message);
    const remote = row.remote && { ...row.remote, connectedAt: row.remote.connected_at, window: windowIn(row) };
    const uplink = existingUplink(mqttBridgeOptions(read.value), { ...row, clientId: row.effective_clientid, remote });
    const isInDoubt = uplink.link !== null && isTree(own) && JSON.stringify(document).includes('***');
    const differs = isInDoubt && (await wouldChange(client, row.name, documentOf('mqtt', read.tree)));
    uplinks.push(differs ? { ...uplink, hasOtherSecrets: true } : uplink);
  }
  return uplinks;
}

/** Only the gateway can compare its secrets with ours, and a dry run does that. Rejects if it cannot tell. */
async function wouldChange(client: CtlClient, name: string, document: Tree): Promise<boolean> {
  const [node] = (await client.call('GET /nodes')).data;
  if (node.degraded === undefined) throw new Error('this version would take a dry run for a change');
  const { data } = await client.call('PUT /mqtt/bridges/{name}', { name, dry_run: true, body: document as JsonObject });
  return data?.restarts?.length !== 0;
}

function windowIn({ remote }: BridgeStatusJson): RemoteWindow | null {
  return remote?.window ? remoteWindow(remote.window.receive_maximum, remote.window.round_trip_ms) : null;
}

/** A row has the bridge's status beside its keys. */
function documentIn(row: BridgeStatusJson): Tree {
  const keys = MQTT_BRIDGE.inside?.kind === 'fields' ? MQTT_BRIDGE.inside.fields : {};
  const block = Object.fromEntries(Object.entries(row).filter(([key]) => Object.hasOwn(keys, key)));
  return wantedBlock(block as JsonObject, true, null) as Tree;
}
