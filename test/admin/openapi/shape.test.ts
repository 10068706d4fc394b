// Shapes of the REST API: the types inferred from them, and what the compiler checks of a handler.
import { describe, expect, expectTypeOf, it } from 'vitest';
import { data, fail } from '../../../src/admin/http/answer.ts';
import { route } from '../../../src/admin/http/route.ts';
import {
  arrayOf,
  component,
  INT,
  nullable,
  object,
  TEXT,
  type TypeOf,
  words,
} from '../../../src/admin/openapi/shape.ts';

const ROW = component('Row', object({ id: INT, 'state?': nullable(words('on', 'off')) }));

describe('a shape', () => {
  it('has the type of its schema', () => {
    expectTypeOf<TypeOf<typeof ROW>>().toEqualTypeOf<{ readonly id: number; readonly state?: 'on' | 'off' | null }>();
    expect(ROW.components?.Row.required).toEqual(['id']);
  });

  it('carries the components nested in it', () => {
    expect(object({ first: nullable(ROW), rows: arrayOf(ROW) }).components).toEqual(ROW.components);
  });

  it('refuses two components of one name', () => {
    expect(() => object({ a: ROW, b: component('Row', TEXT) })).toThrow('Row');
  });

  it('decides what a handler may return', () => {
    const spec = { text: '', role: 'viewer' } as const;
    route('GET', '/', { ...spec, data: ROW, handle: ({ body }) => (body === null ? fail('value') : data({ id: 1 })) });
    // @ts-expect-error id is a number
    route('GET', '/', { ...spec, data: ROW, handle: () => data({ id: '1' }) });
    // @ts-expect-error id is missing
    route('GET', '/', { ...spec, data: ROW, handle: async () => data({}) });
    // @ts-expect-error the route declares no data
    route('GET', '/', { ...spec, handle: () => data({ id: 1 }) });
  });
});
