// A short-lived gateway in a temporary folder, for references that are read from a running one.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../src/core/base/clock.ts';
import type { Log } from '../../src/core/base/log/log.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../src/gateway/gateway.ts';

/**
 * Starts a gateway, calls `read` with it and the "host:port" of its HTTP server, and stops it.
 * @param conf HOCON; {dir} stands for the folder
 */
export async function withGateway<T>(
  conf: string,
  read: (gateway: Gateway, http: string) => T | Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(join(tmpdir(), 'reference-'));
  const file = join(folder, 'all.conf');
  writeFileSync(file, conf.replaceAll('{dir}', folder));
  const load = (): ReturnType<typeof loadConfig> => loadConfig({ file, env: {}, cwd: folder });
  let http = '';
  const log: Log = (_, id, fields) => {
    if (id === 'GW-READY') http = String(fields?.http);
  };
  const gateway = createGateway(load(), { log, clock: systemClock, load, relog: () => {} });
  try {
    await gateway.start();
    return await read(gateway, http);
  } finally {
    await gateway.stop(0);
    rmSync(folder, { recursive: true, force: true });
  }
}
