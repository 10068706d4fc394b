// One gateway with a store for a whole file of tests. Each test gives it its own tables by a reload.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connectAsync } from 'mqtt';
import { expect } from 'vitest';
import { systemClock } from '../../../src/core/base/clock.ts';
import { tempFolder } from '../../harness/folders.ts';
import { testGateway } from '../../harness/gateway.ts';
import { until } from '../../harness/wait.ts';

export type TableBench = Awaited<ReturnType<typeof tableBench>>;

/** @param lasting configuration that every test has */
export async function tableBench(lasting = '') {
  const head = `listeners.tcp.bind = "127.0.0.1:0"
    http_server { port = 0, username = admin, password = "right-Pw" }
    persistence { path = "${tempFolder()}/t.db", sync = off }
    ${lasting}\n`;
  /** `aheadMs` sets the gateway's wall clock. */
  const clock = { ...systemClock, aheadMs: 0, now: (): number => Date.now() + clock.aheadMs };
  const made = await testGateway(head, 60_000, clock);
  const device = await connectAsync(`mqtt://127.0.0.1:${made.port}`, { reconnectPeriod: 0, protocolVersion: 5 });
  const url = `http://${String(made.messages.find(({ id }) => id === 'GW-READY')?.fields?.http)}/api/v4`;
  const total = (name: string, table: string, more = {}): number =>
    made.gateway.metrics.value(`tidegate_table_${name}_total`, { table, ...more }) ?? 0;
  const queueOf = (table: string) => made.gateway.broker.queues.find(`table:${table}`);
  return {
    gateway: made.gateway,
    messages: made.messages,
    device,
    clock,
    total,
    async use(conf: string): Promise<void> {
      writeFileSync(join(made.folder, 'test.conf'), head + conf);
      expect(await made.gateway.reload({ allowLockout: true })).toMatchObject({ ok: true });
    },
    /** What a dry run says about tables. */
    async dryRun(conf: string): Promise<unknown> {
      writeFileSync(join(made.folder, 'test.conf'), head + conf);
      const result = await made.gateway.reload({ dryRun: true });
      const warnings = result.ok ? result.report?.warnings : null;
      return Array.isArray(warnings) ? warnings.filter((one) => String(one).startsWith('tables.')) : result;
    },
    async send(topic: string, payloads: readonly (string | Buffer)[], qos: 0 | 1 | 2 = 1): Promise<void> {
      await Promise.all(payloads.map((payload) => device.publishAsync(topic, payload, { qos })));
      // Its answer shows that the gateway has read all before it.
      if (qos === 0) await device.publishAsync('unheard', '', { qos: 1 });
    },
    /** Waits until each row that was sent is in the table or a dead letter. */
    async drained(table: string): Promise<void> {
      await until(
        () => queueOf(table)?.depth === 0,
        () => `${table} is written: ${JSON.stringify(made.gateway.faults())}`,
      );
    },
    problemOf: (table: string) => made.gateway.faults().find(({ part }) => part === `queues.table:${table}`)?.problem,
    async reasons(table: string): Promise<unknown[]> {
      const reasons = [];
      for await (const { reason } of queueOf(table)?.deadLetters?.browse() ?? []) reasons.push(reason);
      return reasons;
    },
    logged: (id: string, table: string) => made.messages.filter((one) => one.id === id && one.fields?.table === table),
    async ask(method: string, path: string, body?: object): Promise<unknown> {
      const headers = { authorization: `Basic ${btoa('admin:right-Pw')}`, 'content-type': 'application/json' };
      const response = await fetch(url + path, { method, headers, body: body && JSON.stringify(body) });
      const answer = (await response.json()) as { data?: unknown };
      return answer.data ?? answer;
    },
    async stop(): Promise<void> {
      await device.endAsync(true);
      await made.stop();
    },
  };
}

/** A table, and a rule that fills it from the topic of the same name. */
export function tableConf(name: string, keys: string, set = 'n = "payload.n"'): string {
  return `tables.${name} { commit_interval = 5ms, ${keys} }
    rules.${name} { from = "${name}", to_table = ${name}, set { ${set} } }\n`;
}

export function numbers(first: number, end: number): number[] {
  return Array.from({ length: end - first }, (_, i) => first + i);
}

export function readings(first: number, end: number): string[] {
  return numbers(first, end).map((n) => JSON.stringify({ n }));
}
