// Two gateway processes that share a broker in PostgreSQL, each behind a wire of its own that can be cut.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { KillGateway, type Program } from './kill-gateway.ts';
import { freePort } from './port.ts';
import { postgresUrl, Wire } from './postgres.ts';
import { until } from './wait.ts';

const PATIENCE_MS = 80_000;

export interface PairOptions {
  readonly broker: string;
  readonly lease: string;
  /** The ports of the database's hosts. */
  readonly hosts: readonly number[];
  /** More configuration, by node. */
  readonly conf?: (name: string) => string;
  /** Written into each node's folder. */
  readonly files?: Readonly<Record<string, string>>;
  /** The program of "a", if it is another version. */
  readonly first?: Program;
}

/** A node's row in `GET /cluster`. */
export interface NodeRow {
  readonly name: string;
  readonly can_take_over?: boolean | null;
  readonly reason?: string | null;
}

export class TestNode {
  readonly name: string;
  readonly process: KillGateway;
  readonly wires: readonly Wire[];
  readonly mqtt: number;
  readonly http: number;

  private constructor(name: string, process: KillGateway, wires: readonly Wire[], mqtt: number, http: number) {
    this.name = name;
    this.process = process;
    this.wires = wires;
    this.mqtt = mqtt;
    this.http = http;
  }

  static async make(program: Program, name: string, options: PairOptions): Promise<TestNode> {
    const { broker, lease, hosts, conf, files = {} } = options;
    const wires = await Promise.all(hosts.map((port) => Wire.to(port)));
    const [mqtt, http] = [await freePort(), await freePort()];
    const url = postgresUrl(...wires.map(({ port }) => port));
    const text = `listeners.tcp { bind = "127.0.0.1:${mqtt}" }
      http_server { ip_addr = "127.0.0.1", port = ${http}, auth_type = no_auth }
      persistence { url = "${url}", broker = ${broker}, node = ${name}, lease = ${lease} }
      ${conf?.(name) ?? ''}`;
    const node = new TestNode(name, new KillGateway(program, text), wires, mqtt, http);
    for (const [file, content] of Object.entries(files)) node.write(file, content);
    return node;
  }

  path(file: string): string {
    return join(this.process.folder, file);
  }

  write(file: string, text: string): void {
    writeFileSync(this.path(file), text, { mode: 0o600 });
  }

  /** Waits until this node says that `standby` can take over, or that it cannot for this reason. */
  async sees(standby: TestNode, verdict: true | RegExp): Promise<void> {
    let row: NodeRow | undefined;
    await until(async () => {
      const { data } = (await this.call('GET', '/api/v4/cluster')).body as { data?: { nodes: NodeRow[] } };
      row = data?.nodes.find(({ name }) => name === standby.name);
      return verdict === true ? row?.can_take_over : row?.can_take_over === false && verdict.test(row.reason ?? '');
    }, `${this.name} says of ${standby.name}: ${verdict}`).catch((error: Error) => {
      throw new Error(`${error.message}, not ${JSON.stringify(row)}`);
    });
  }

  /** Status 0 if it does not answer. @param login "name:password" */
  async call(
    method: string,
    path: string,
    body?: unknown,
    login?: string,
  ): Promise<{ status: number; body: Record<string, unknown> }> {
    try {
      const response = await fetch(`http://127.0.0.1:${this.http}${path}`, {
        method,
        headers: {
          'content-type': 'application/json',
          connection: 'close',
          ...(login && { authorization: `Basic ${btoa(login)}` }),
        },
        body: body === undefined ? undefined : JSON.stringify(body),
        signal: AbortSignal.timeout(method === 'GET' ? 2000 : PATIENCE_MS),
      });
      return { status: response.status, body: (await response.json()) as Record<string, unknown> };
    } catch {
      return { status: 0, body: {} };
    }
  }

  /** Waits until it has started in this role. */
  async becomes(role: 'owner' | 'standby'): Promise<void> {
    await until(() => this.is(role), `${this.name} is ${role}`).catch((error: Error) => {
      throw new Error(`${error.message}:\n${this.process.log}`);
    });
  }

  async is(role: 'owner' | 'standby'): Promise<boolean> {
    const { status, body } = await this.call('GET', '/readyz?bridges=false');
    return body.role === role && body.gateway === 'ok' && status === (role === 'owner' ? 200 : 503);
  }

  async remove(): Promise<void> {
    if (this.process.running) await this.process.kill();
    await this.process.remove();
    for (const wire of this.wires) wire.close();
  }
}

/** Starts "a" as the owner and "b" as its standby. */
export async function startPair(program: Program, options: PairOptions): Promise<[TestNode, TestNode]> {
  const [a, b] = [
    await TestNode.make(options.first ?? program, 'a', options),
    await TestNode.make(program, 'b', options),
  ];
  try {
    await a.process.start();
    await a.becomes('owner');
    await b.process.start();
    return [a, b];
  } catch (error) {
    await Promise.all([a.remove(), b.remove()]);
    throw error;
  }
}
