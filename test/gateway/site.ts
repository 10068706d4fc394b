// A folder with a configuration and a store, and a gateway on it that can be reloaded and restarted.
import { rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Clock, systemClock } from '../../src/core/base/clock.ts';
import type { Fields } from '../../src/core/base/log/log.ts';
import type { Loaded } from '../../src/gateway/config/config.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { Gateway } from '../../src/gateway/gateway.ts';
import type { Caution, ChangeResult } from '../../src/tools/admin/admin.ts';
import { TestClient } from '../harness/client.ts';
import { tempFolder } from '../harness/folders.ts';

export class Site {
  readonly folder = tempFolder();
  readonly logged: { id: string; fields?: Fields }[] = [];
  readonly printed: string[] = [];
  private running: Gateway | null = null;
  private readonly wires = new Set<TestClient>();
  private readonly clock: Clock;

  constructor(clock = systemClock) {
    this.clock = clock;
  }

  get gateway(): Gateway {
    if (this.running === null) throw new Error('no gateway runs');
    return this.running;
  }

  /** The configuration in force. */
  get config(): Loaded['config'] {
    return Reflect.get(this.gateway, 'current').config;
  }

  /** `{dir}` in the text is the folder. Returns the file's path. */
  write(name: string, text: string): string {
    const file = path.join(this.folder, name);
    writeFileSync(file, text.replaceAll('{dir}', this.folder), { mode: 0o600 });
    return file;
  }

  /** Stops the gateway, if one runs, and starts one: on `conf`, or on the file as it is. */
  async start(conf?: string): Promise<void> {
    await this.stop();
    if (conf !== undefined) this.write('site.conf', conf);
    const { folder, clock } = this;
    const load = (set?: readonly string[], kept?: string, from?: Loaded) =>
      loadConfig({ file: 'site.conf', set, kept, cwd: folder, snapshot: from?.snapshot });
    const log = (_: unknown, id: string, fields?: Fields): void => void this.logged.push({ id, fields });
    const print = (line: string): void => void this.printed.push(line);
    const gateway = new Gateway(load(), { log, clock, load, relog: () => {}, print });
    await gateway.start();
    this.running = gateway;
  }

  reload(conf: string, caution?: Caution): Promise<ChangeResult> {
    this.write('site.conf', conf);
    return this.gateway.reload(caution);
  }

  /** A connection to this port, by default that of the first listener. */
  wire(port = this.gateway.bound[0].port, host?: string, version?: 4 | 5): TestClient {
    const wire = new TestClient(port, { host, version });
    for (const old of this.wires) if (!old.open) this.wires.delete(old);
    this.wires.add(wire);
    return wire;
  }

  /** Resolves once the client has acknowledged all that was queued for it. */
  async drain(wire: TestClient, clientId: string): Promise<string[]> {
    const owed = (): number => {
      const view = this.gateway.broker.client(clientId);
      return view === undefined ? 0 : view.queued + view.inflight;
    };
    while ((await wire.ping()) && owed() > 0);
    await wire.ping();
    return wire.messages.splice(0);
  }

  /** Of the console. */
  get url(): string {
    return `http://${this.logged.findLast(({ id }) => id === 'GW-READY')?.fields?.http}`;
  }

  /** Calls the REST API. @param login "name:password" */
  async call(method: string, where: string, body?: unknown, login?: string) {
    const authorization = login && { authorization: `Basic ${btoa(login)}` };
    const headers = { 'content-type': 'application/json', connection: 'close', ...authorization };
    const url = `${this.url}/api/v4${where}`;
    const response = await fetch(url, { method, headers, body: body === undefined ? undefined : JSON.stringify(body) });
    // biome-ignore lint/suspicious/noExplicitAny: tests look into any answer
    return { status: response.status, ...((await response.json()) as { message?: string; data?: any }) };
  }

  async stop(): Promise<void> {
    await this.running?.stop(2000);
    this.running = null;
  }

  async remove(): Promise<void> {
    for (const wire of this.wires) wire.destroy();
    await this.stop();
    // On a fake clock, a stop may give up on the store while its thread still closes the files.
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }
}
