// Finds the gateways that run a configuration on this machine.
import { readlinkSync } from 'node:fs';
import { orNull } from '../../core/base/errors.ts';
import { boundFolders, markOf, runFolders } from '../../core/base/system/run-folder.ts';
import { CtlClient } from '../../tools/cli/ctl/client.ts';
import { type Env, type LocalGateway, localGateways } from '../../tools/cli/ctl/local.ts';

export interface RunningGateway extends LocalGateway {
  /** Null where /proc does not show it. */
  readonly workdir: string | null;
}

/** A gateway that does not answer, or whose control socket is out of reach, shows only by its lock on the store. */
export async function gatewaysOf(main: string, env: Env): Promise<RunningGateway[]> {
  const found: RunningGateway[] = [];
  const uid = process.getuid?.() ?? -1;
  const folders = new Set([...runFolders(env, uid), ...(env.TIDEGATE_RUN ? [] : boundFolders())]);
  for (const gateway of await localGateways(env, uid, undefined, [...folders])) {
    const { mark, path, pid } = gateway;
    const isOurs =
      mark === undefined
        ? await CtlClient.local(path)
            .runs(main)
            .catch(() => false)
        : mark === markOf(main);
    if (isOurs) found.push({ ...gateway, workdir: workdirOf(pid) });
  }
  return found;
}

function workdirOf(pid: number): string | null {
  return orNull(() => readlinkSync(`/proc/${pid}/cwd`));
}
