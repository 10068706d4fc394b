// The small server of `metrics`.
import { afterEach, expect, test, vi } from 'vitest';
import { systemClock } from '../../../../src/core/base/clock.ts';
import { nullLog } from '../../../../src/core/base/log/log.ts';
import { Metrics } from '../../../../src/core/base/metrics.ts';
import { WebAccess } from '../../../../src/tools/admin/access/access.ts';
import type { MetricsSettings } from '../../../../src/tools/admin/admin.ts';
import { MetricsServer } from '../../../../src/tools/admin/metrics/server.ts';
import { ask } from '../request.ts';
import { ADMIN, VIEWER } from '../stand-ins.ts';

const servers: MetricsServer[] = [];
async function start(more: Partial<MetricsSettings> = {}): Promise<number> {
  const metrics = new Metrics();
  metrics.cell({ name: 'tidegate_x_total', text: 'X.', type: 'counter', unit: 'items' });
  const settings: MetricsSettings = { host: '127.0.0.1', port: 0, auth: 'none', users: [ADMIN, VIEWER], ...more };
  const server = new MetricsServer({ clock: systemClock, log: nullLog, metrics, settings: () => settings });
  servers.push(server);
  await server.start();
  return server.port;
}
afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop(1000);
});

test('serves /metrics to anybody with auth none', async () => {
  const reply = await ask(await start(), 'GET', '/metrics', { user: null });
  expect([reply.status, reply.headers['content-type']]).toEqual([200, 'text/plain; version=0.0.4; charset=utf-8']);
  expect(reply.text).toContain('tidegate_x_total 0\n');
});

test('serves nothing else', async () => {
  const port = await start();
  for (const where of ['/api/v4/clients', '/healthz', '/../etc/passwd', '/%zz']) {
    expect((await ask(port, 'GET', where, { user: null })).status).toBe(404);
  }
  expect((await ask(port, 'POST', '/metrics', { user: null, body: '{}' })).status).toBe(405);
});

test('requires credentials with auth basic', async () => {
  const port = await start({ auth: 'basic' });
  expect((await ask(port, 'GET', '/metrics', { user: null })).status).toBe(401);
  expect((await ask(port, 'GET', '/metrics', { user: { ...ADMIN, password: 'no' } })).status).toBe(401);
  expect((await ask(port, 'GET', '/metrics', { user: VIEWER })).status).toBe(200);
});

test('lets nobody in with auth basic and no users', async () => {
  const port = await start({ auth: 'basic', users: [] });
  expect((await ask(port, 'GET', '/metrics', { user: null })).status).toBe(401);
  expect((await ask(port, 'GET', '/metrics')).status).toBe(401);
});

test('a busy port is an error that names the block', async () => {
  const port = await start();
  await expect(start({ port })).rejects.toMatchObject({
    code: 'TRANSPORT-BIND',
    message: expect.stringContaining(`metrics 127.0.0.1:${port}`),
  });
});

test('answers 500 to a request that fails unexpectedly, and continues', async () => {
  const port = await start({ auth: 'basic' });
  vi.spyOn(WebAccess.prototype, 'admit').mockRejectedValueOnce(new Error('unexpected'));
  expect((await ask(port, 'GET', '/metrics')).status).toBe(500);
  expect((await ask(port, 'GET', '/metrics')).status).toBe(200);
});
