// The OpenAPI 3.1 description, generated from the route list so that the two always agree. Called by api/routes.ts.

import type { Json, JsonObject } from '../admin.ts';
import { KEPT } from '../api/keeping.ts';
import { CODES, FAILURE } from '../http/answer.ts';
import type { ApiRoute } from '../http/route.ts';
import { annotated, component, componentsOf, INT, OPEN, object, type Shape } from './shape.ts';

const DONE = component('Done', object({ code: annotated(INT, { const: 0 }) }, OPEN));

/** A route's possible error statuses, derived from its inputs and role. */
function failuresOf(route: ApiRoute): readonly number[] {
  const found = [500, ...(route.fails ?? [])];
  if (route.role !== 'public') found.push(401, 403, 429);
  if (route.body !== undefined || route.query.length > 0) found.push(400);
  if (route.body !== undefined) found.push(408, 413);
  if (route.path.includes('{')) found.push(404);
  if (route.creates === 'always') found.push(409);
  return [...found, 503].sort((x, y) => x - y);
}

const STATUS_TEXTS: ReadonlyMap<number, string> = new Map([
  [400, 'a value, the body or a query parameter is wrong'],
  [401, 'credentials are missing or wrong'],
  [403, 'the role does not allow it, or the request comes from a page of another origin'],
  [404, 'not found'],
  [408, 'the body did not arrive in time'],
  [409, 'this name already exists, or the present state does not allow it'],
  [413, 'the body is too large'],
  [429, 'too many failed logins'],
  [500, 'the call failed inside the gateway'],
  [503, 'not possible right now'],
]);

function jsonContent({ schema }: Shape): JsonObject {
  return { 'application/json': { schema } };
}

function failure(description: string): JsonObject {
  return { description, content: jsonContent(FAILURE) };
}

/** The shape of a successful response. */
function successShape({ data, meta, whole }: ApiRoute): Shape {
  if (whole !== undefined) return whole;
  if (data === undefined) return DONE;
  return object({ code: INT, [isOptional(data) ? 'data?' : 'data']: data, ...(meta === undefined ? {} : { meta }) });
}

/** `data` may be absent, as when a change is not kept. */
function isOptional(data: Shape): boolean {
  return data === KEPT || data.schema.additionalProperties === true;
}

/** The names between braces. */
function pathParameters(path: string): string[] {
  return path
    .split('/')
    .filter((part) => part.startsWith('{'))
    .map((part) => part.slice(1, -1));
}

function answersOf(route: ApiRoute): JsonObject {
  const { produces, creates } = route;
  const content = produces === undefined ? jsonContent(successShape(route)) : { [produces]: { schema: {} } };
  const answers: Record<string, Json> = { [creates === 'always' ? '201' : '200']: { description: 'done', content } };
  if (creates === 'if-missing') answers['201'] = { description: 'added', content };
  for (const status of failuresOf(route)) answers[String(status)] = failure(STATUS_TEXTS.get(status) ?? 'failed');
  if (route.path === '/readyz') answers['503'] = { description: 'not ready', content };
  return { ...answers, default: failure('failed') };
}

function operation(route: ApiRoute): JsonObject {
  const parameters: Json[] = [
    ...pathParameters(route.path).map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } })),
    ...route.query.map(({ name, text, type }) => ({ name, in: 'query', description: text, schema: { type } })),
  ];
  return {
    summary: route.text,
    operationId: `${route.method.toLowerCase()}${route.path.replaceAll(/[^A-Za-z0-9]+/g, '_').replace(/_$/, '')}`,
    parameters,
    ...(route.body === undefined
      ? {}
      : { requestBody: { required: route.bodyOptional !== true, content: jsonContent(route.body) } }),
    ...(route.role === 'public' ? { security: [] } : { 'x-role': route.role }),
    responses: answersOf(route),
  };
}

/** The components that the routes refer to, in alphabetical order. */
function namedSchemas(routes: readonly ApiRoute[]): JsonObject {
  const shapes = [FAILURE, ...routes.map(successShape), ...routes.flatMap(({ body }) => body ?? [])];
  return Object.fromEntries(Object.entries(componentsOf(shapes)).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/**
 * The whole document.
 * @param documents schemas of bridges and rules, by name
 */
export function describe(
  routes: readonly ApiRoute[],
  version: string,
  documents: Readonly<Record<string, JsonObject>> = {},
): JsonObject {
  const paths: Record<string, Record<string, Json>> = Object.create(null);
  for (const route of routes) {
    paths[route.path] ??= Object.create(null);
    paths[route.path][route.method.toLowerCase()] = operation(route);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'Tidegate REST API',
      version,
      description: 'Paths and shapes of NanoMQ under /api/v4, plus extensions.',
    },
    servers: [{ url: '/' }],
    security: [{ basic: [] }, { bearer: [] }, { session: [] }],
    paths,
    components: {
      schemas: { ...namedSchemas(routes), ...documents },
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' },
        session: { type: 'apiKey', in: 'cookie', name: 'tidegate_session' },
      },
    },
    'x-codes': Object.entries(CODES).map(([name, row]) => ({ name, ...row })),
  };
}
