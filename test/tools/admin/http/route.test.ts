// An operation's declaration: what it makes of a request, how it is described, and what the compiler checks.
import * as v from 'valibot';
import { expect, test } from 'vitest';
import type { Json } from '../../../../src/tools/admin/admin.ts';
import { fail } from '../../../../src/tools/admin/http/answer.ts';
import { forAdmins, type RawCall, type RouteParts, route } from '../../../../src/tools/admin/http/route.ts';
import {
  ANY,
  arrayOf,
  component,
  FLAG,
  given,
  INT,
  parameter,
  TEXT,
  whole,
} from '../../../../src/tools/admin/http/schema.ts';
import { Components } from '../../../../src/tools/admin/openapi/components.ts';

const ECHO = route('POST /things/{name}', {
  text: '',
  role: 'operator',
  query: { limit: parameter('rows', whole(1, 9), 3), keep: forAdmins(parameter('', FLAG, false)) },
  body: given(v.strictObject({ tags: v.array(TEXT), on: v.optional(FLAG, true) })),
  reply: { data: ANY },
  errors: ['queue'],
  find: (_, { params }) => (params.name === 'known' ? 7 : fail('queue')),
  handle: ({ query, body, found }) => ({ data: { ...query, ...body, found } }),
});

async function answer(name: string, query: string, body: Json): Promise<unknown> {
  const call = { params: { name }, query: new Map(new URLSearchParams(query)), body, caller: { role: 'operator' } };
  return JSON.parse(String((await ECHO.handle(call as unknown as RawCall, {} as RouteParts)).body));
}

test('a handler gets converted values, defaults and what was found', async () => {
  const data = { limit: 5, keep: false, tags: ['a'], on: true, found: 7 };
  expect(await answer('known', 'limit=5&keep=false', { tags: ['a'] })).toEqual({ code: 0, data });
});

test.each<[string, string, Json, string, string | undefined, string]>([
  ['other', 'limit=x', 5, 'queue', undefined, ''],
  ['known', 'limit=10', {}, 'query', 'limit must be a number from 1 to 9', ''],
  ['known', 'limit=1e0', {}, 'query', 'limit must be a number from 1 to 9', ''],
  ['known', 'keep=1', {}, 'query', 'keep must be true or false', ''],
  ['known', 'keep=true', {}, 'role', 'only an admin can use keep', ''],
  ['known', '', [], 'value', 'the body must be an object', ''],
  ['known', '', {}, 'missing', 'tags', '/tags'],
  ['known', '', { tags: ['a', 1] }, 'value', 'tags must be text', '/tags/1'],
  ['known', '', { tags: [], 'a/~': 1 }, 'value', 'unknown key a/~', '/a~1~0'],
])('%s?%s with %j is refused as %s', async (name, query, body, error, detail, pointer) => {
  expect(await answer(name, query, body)).toMatchObject({ error, pointer, ...(detail && { detail }) });
});

const ROW = component('Row', v.object({ id: whole(1, 9), state: v.optional(v.nullable(TEXT), 'on') }));

test('a named schema is described once, with its bounds and defaults', () => {
  const schemas = new Components();
  expect(schemas.describe(arrayOf(ROW))).toEqual({ type: 'array', items: { $ref: '#/components/schemas/Row' } });
  expect(schemas.named.Row).toEqual({
    type: 'object',
    properties: {
      id: { type: 'integer', minimum: 1, maximum: 9 },
      state: { anyOf: [{ type: 'string' }, { type: 'null' }], default: 'on' },
    },
    required: ['id'],
  });
});

test('what cannot be described is refused', () => {
  expect(() => new Components().describe(v.object({ a: ROW, b: component('Row', TEXT) }))).toThrow('Row');
  expect(() => new Components().describe(v.date())).toThrow('date');
});

/** Checked by `make check`; never run. */
function mistakes(): void {
  const spec = { text: '', role: 'viewer', reply: { data: INT } } as const;
  // @ts-expect-error data is a number
  route('GET /', { ...spec, handle: () => ({ data: '1' }) });
  // @ts-expect-error the error is not declared
  route('GET /', { ...spec, handle: () => fail('queue') });
  // @ts-expect-error the path has no such parameter
  route('GET /{name}', { ...spec, handle: ({ params }) => ({ data: params.id.length }) });
  // @ts-expect-error the route declares no data
  route('GET /', { text: '', role: 'viewer', handle: () => ({ data: 1 }) });
}
void mistakes;
