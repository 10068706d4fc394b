// Sockets of `tidegate/nng`, addresses and gateways that end with their test.
import { onTestFinished } from 'vitest';
import { createGateway } from '../../../../src/tools/library/library.ts';
import * as nng from '../../../../src/tools/library/nng/nng.ts';
import { tempFolder } from '../../../harness/folders.ts';

const closing = (open: typeof nng.dial): typeof nng.dial => {
  return async (...args) => {
    const socket = await open(...args);
    onTestFinished(() => socket.close({ timeoutMs: 0 }));
    return socket;
  };
};

export const [dial, listen] = [closing(nng.dial), closing(nng.listen)];

export function ipcUrl(): string {
  return `ipc://${tempFolder()}/a`;
}

export const URLS = ['ipc', 'tcp://127.0.0.1:0', 'ws://127.0.0.1:0/a', 'inproc://nng-test'];
export const urlOf = (url: string) => (url === 'ipc' ? ipcUrl() : url);
export const quietly = { onError: () => {} };

export async function embedded(bridge: string) {
  const gateway = createGateway({ hocon: `listeners.tcp.bind = "127.0.0.1:0"\n${bridge}` });
  await gateway.start();
  onTestFinished(() => gateway.stop(0));
  return gateway;
}

/** A worker that never answers. The list of its jobs grows. */
export async function openJobsAt(url: string): Promise<string[]> {
  const jobs: string[] = [];
  void (await dial('rep0', url)).serve((job) => new Promise(() => jobs.push(String(job))), {
    concurrency: 16,
    graceMs: 0,
  });
  return jobs;
}
