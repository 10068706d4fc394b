// A whole gateway inside the test's process, on ports the system chooses. Used where a command or a client needs a real
// broker. stop() undoes everything; `messages` are the log lines so far.
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import type { Fields, Level } from '../../src/core/base/log/log.ts';
import type { MsgId } from '../../src/core/base/log/messages.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { createGateway, type Gateway } from '../../src/gateway/gateway.ts';
import { tempFolder } from './folders.ts';

const QUIET = 'listeners.tcp { bind = "127.0.0.1:0" }\npersistence { enable = false }\n';

export interface TestGateway {
  readonly gateway: Gateway;
  /** The port of the first listener. */
  readonly port: number;
  readonly folder: string;
  readonly messages: { level: Level; id: MsgId; fields?: Fields }[];
  stop(): Promise<void>;
}

/**
 * Starts a gateway with this configuration; by default it has only a loopback listener.
 * @param stopMs a test that reads what the stop has written needs a deadline that a busy machine can meet
 */
export async function testGateway(conf = QUIET, stopMs = 2000, clock: Clock = systemClock): Promise<TestGateway> {
  const folder = tempFolder();
  const file = path.join(folder, 'test.conf');
  writeFileSync(file, conf);
  const messages: TestGateway['messages'] = [];
  const load = (set?: readonly string[], kept?: string): ReturnType<typeof loadConfig> =>
    loadConfig({ file, set, env: {}, cwd: folder, kept });
  const gateway = createGateway(load(), {
    log: (level, id, fields) => messages.push({ level, id, fields }),
    clock,
    load,
    relog: () => {},
  });
  await gateway.start();
  return {
    gateway,
    port: gateway.bound[0].port,
    folder,
    messages,
    stop: async () => {
      await gateway.stop(stopMs);
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
