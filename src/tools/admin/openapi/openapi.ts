// The OpenAPI 3.1 description, generated from the declarations of the operations.

import * as v from 'valibot';
import type { Json, JsonObject } from '../admin.ts';
import { CODES, type ErrorId, type FailureJson } from '../http/answer.ts';
import type { ApiRoute } from '../http/route.ts';
import { annotated, arrayOf, component, INT, open, type Schema, TEXT } from '../http/schema.ts';
import { Components } from './components.ts';

const DONE = component('Done', open({ code: annotated(INT, { const: 0 }) }));

const FAILURE = component(
  'Error',
  v.object({
    code: annotated(INT, { description: 'stable number of the failure: x-codes' }),
    error: annotated(TEXT, { description: 'stable id of the failure: the name in x-codes' }),
    message: TEXT,
    detail: v.optional(annotated(TEXT, { description: 'the part of the message that the id does not stand for' })),
    pointer: annotated(TEXT, { description: 'JSON pointer to what is wrong in the body' }),
    problems: v.optional(arrayOf(component('Problem', v.object({ pointer: TEXT, message: TEXT })))),
  }) satisfies Schema<unknown, Omit<FailureJson, 'error'>>,
);

/** The errors that a route declares, and those that follow from its role and inputs. */
function errorsOf({ errors = [], role, query, body, creates }: ApiRoute): readonly ErrorId[] {
  const found: ErrorId[] = ['internal', 'unavailable', ...errors];
  if (role !== 'public') found.push('anonymous', 'credentials', 'token', 'role', 'origin', 'tooMany');
  if (query !== undefined) found.push('query');
  if (body !== undefined) found.push('json', 'missing', 'value', 'slow', 'tooLarge');
  if (query !== undefined && 'trial' in query) found.push('reverted');
  if (creates === 'always') found.push('exists');
  return [...new Set(found)].filter((id) => CODES[id].status >= 400);
}

function jsonContent(schemas: Components, schema: Schema): JsonObject {
  return { 'application/json': { schema: schemas.describe(schema) } };
}

/** The names between braces. */
function pathParameters(path: string): string[] {
  return path
    .split('/')
    .filter((part) => part.startsWith('{'))
    .map((part) => part.slice(1, -1));
}

function answersOf(schemas: Components, route: ApiRoute): JsonObject {
  const { reply, produces = reply === undefined ? DONE : v.object({ code: INT, ...reply }), creates } = route;
  const content = typeof produces === 'string' ? { [produces]: { schema: {} } } : jsonContent(schemas, produces);
  const failure = jsonContent(schemas, FAILURE);
  const answers: Record<string, Json> = { [creates === 'always' ? '201' : '200']: { description: 'done', content } };
  if (creates === 'if-missing') answers['201'] = { description: 'added', content };
  const errors = errorsOf(route);
  for (const status of new Set(errors.map((id) => CODES[id].status))) {
    const ids = errors.filter((id) => CODES[id].status === status);
    answers[status] = { description: ids.map((id) => CODES[id].text).join('; '), 'x-errors': ids, content: failure };
  }
  if (route.path === '/readyz') answers['503'] = { description: 'not ready', content };
  return { ...answers, default: { description: 'failed', content: failure } };
}

function operation(schemas: Components, route: ApiRoute): JsonObject {
  const parameters: Json[] = [
    ...pathParameters(route.path).map((name) => ({ name, in: 'path', required: true, schema: { type: 'string' } })),
    ...Object.entries(route.query ?? {}).map(([name, entry]) => {
      const { description, ...schema } = schemas.describe(entry);
      return { name, in: 'query', description, required: entry.type !== 'optional', schema };
    }),
  ];
  return {
    summary: route.text,
    operationId: `${route.method.toLowerCase()}${route.path.replaceAll(/[^A-Za-z0-9]+/g, '_').replace(/_$/, '')}`,
    parameters,
    ...(route.body === undefined
      ? {}
      : { requestBody: { required: route.body.type !== 'nullable', content: jsonContent(schemas, route.body) } }),
    ...(route.role === 'public' ? { security: [] } : { 'x-role': route.role }),
    responses: answersOf(schemas, route),
  };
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
  const schemas = new Components();
  for (const route of routes) {
    paths[route.path] ??= Object.create(null);
    paths[route.path][route.method.toLowerCase()] = operation(schemas, route);
  }
  const named = Object.entries(schemas.named).sort(([a], [b]) => (a < b ? -1 : 1));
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
      schemas: { ...Object.fromEntries(named), ...documents },
      securitySchemes: {
        basic: { type: 'http', scheme: 'basic' },
        bearer: { type: 'http', scheme: 'bearer', bearerFormat: 'JWT' },
        session: { type: 'apiKey', in: 'cookie', name: 'tidegate_session' },
      },
    },
    'x-codes': Object.entries(CODES).map(([name, row]) => ({ name, ...row })),
  };
}
