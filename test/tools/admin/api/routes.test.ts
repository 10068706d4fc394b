// The list of routes as a whole: the description, the reference and the server agree with it.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { allRoutes } from '../../../../src/tools/admin/api/routes.ts';
import { CODES } from '../../../../src/tools/admin/http/answer.ts';
import { ask } from '../request.ts';
import { ConsoleStage, NO_RULES } from '../stand-ins.ts';

const ROUTES = await allRoutes();

let stage: ConsoleStage;
beforeEach(async () => {
  stage = await new ConsoleStage({ rules: NO_RULES }).start();
});
afterEach(() => stage.stop());

const REFERENCE = readFileSync(path.join(import.meta.dirname, '../../../../docs/reference/rest.md'), 'utf8');

function served(): string[] {
  return ROUTES.map(({ method, path }) => `${method} ${path}`).sort();
}

test('the description has every route and no other', async () => {
  const { json } = await ask(stage.server.port, 'GET', '/openapi.json');
  const described = Object.entries<object>(json.paths).flatMap(([where, operations]) =>
    Object.keys(operations).map((method) => `${method.toUpperCase()} ${where}`),
  );
  expect(described.sort()).toEqual(served());
  expect(json.openapi).toMatch(/^3\./);
  expect(json.info).toMatchObject({ title: expect.any(String), version: '1.2.3' });
});

test('the description names each operation once and every path parameter', async () => {
  const { json } = await ask(stage.server.port, 'GET', '/openapi.json');
  const operations = Object.entries<
    Record<string, { operationId: string; parameters: { name: string; in: string }[] }>
  >(json.paths).flatMap(([where, byMethod]) => Object.values(byMethod).map((operation) => ({ where, operation })));
  expect(new Set(operations.map(({ operation }) => operation.operationId)).size).toBe(operations.length);
  for (const { where, operation } of operations) {
    const named = operation.parameters.filter((p) => p.in === 'path').map((p) => `{${p.name}}`);
    expect(named, where).toEqual(where.match(/\{[^}]+\}/g) ?? []);
  }
});

test('the reference lists every route and no other', () => {
  const listed = [...REFERENCE.matchAll(/^### (GET|POST|PUT|DELETE) (.+)/gm)].map(
    ([, method, where]) => `${method} ${where}`,
  );
  expect(listed.sort()).toEqual(served());
});

test('the reference names the role of every route', () => {
  for (const { method, path: where, role } of ROUTES) {
    const section = REFERENCE.split('\n### ').find((text) => text.startsWith(`${method} ${where}\n`)) ?? '';
    expect(/^- Role: (\w+)/m.exec(section)?.[1], `${method} ${where}`).toBe(role === 'public' ? 'none' : role);
  }
});

test('the reference lists every code with its status', () => {
  const listed = [...REFERENCE.matchAll(/^\| (\d{3}) \| (\d{3}) \|/gm)].map(([, code, status]) => `${code} ${status}`);
  const known = Object.values(CODES).map(({ code, status }) => `${code} ${status}`);
  expect([...new Set(listed)].sort()).toEqual([...new Set(known)].sort());
});

test('every route that is not public refuses a caller without credentials', async () => {
  for (const { method, path: where, role } of ROUTES) {
    if (role === 'public') continue;
    const reply = await ask(stage.server.port, method, where.replaceAll(/\{[^}]+\}/g, 'x'), { user: null });
    expect([where, reply.status]).toEqual([where, 401]);
  }
});

test('every route answers an odd body or query without an internal error', async () => {
  for (const { method, path: where } of ROUTES) {
    // Streams do not end.
    if (where.endsWith('/events') || where.endsWith('/follow')) continue;
    const at = where.replaceAll(/\{[^}]+\}/g, '%F0%9F%92%A9');
    for (const body of method === 'GET'
      ? [undefined]
      : ['{', 'null', '[]', '{"data":null}', '{"type":{"a":[1]}}', '""']) {
      const reply = await ask(stage.server.port, method, at, { body });
      expect(reply.status, `${method} ${where} ${body}`).toBeLessThan(500);
    }
    expect((await ask(stage.server.port, method, `${at}?__proto__=1`)).status, where).toBe(400);
  }
});

test('a path is decoded once and may end in a slash; a wrong method gets the right ones', async () => {
  const { port } = stage.server;
  stage.broker.addClient('a/%2F é?');
  const { json } = await ask(port, 'GET', `/api/v4/%63lients/${encodeURIComponent('a/%2F é?')}/`);
  expect(json.data).toMatchObject([{ client_id: 'a/%2F é?' }]);
  expect((await ask(port, 'PUT', '/api/v4/clients/a')).headers.allow).toBe('GET, DELETE');
});
