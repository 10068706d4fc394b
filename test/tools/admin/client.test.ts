// The typed client: what it sends, how it reads responses, and what the compiler refuses.
import { expect, test } from 'vitest';
import { type ApiCall, ApiError, readReply, requestOf } from '../../../src/tools/admin/client.ts';

test('a request escapes its parameters and leaves out those that are undefined', () => {
  const input = { name: 'a/b?{name}', limit: 5, search: undefined, to: 'x&y=$&', body: { to: null } };
  expect(requestOf('POST /queues/{name}/move', input)).toEqual({
    method: 'POST',
    target: '/api/v4/queues/a%2Fb%3F%7Bname%7D/move?limit=5&to=x%26y%3D%24%26',
    body: '{"to":null}',
  });
  expect(requestOf('GET /nodes')).toEqual({ method: 'GET', target: '/api/v4/nodes', body: undefined });
});

test.each([
  [404, '{"code":216,"error":"queue","message":"no such queue: q","detail":"q"}', 'queue', 'no such queue: q'],
  [200, '{"code":111,"message":"no rules"}', undefined, 'no rules'],
  [502, '<html>', undefined, 'HTTP status 502'],
  [200, 'null', undefined, 'HTTP status 200'],
])('the response %i %s is an error', (status, text, id, message) => {
  const reply = readReply(status, text);
  expect(reply).toBeInstanceOf(ApiError);
  expect(reply).toMatchObject({ status, id, message });
});

test('a reload that was applied in part is a reply', () => {
  expect(readReply(200, '{"code":209,"data":{}}')).toEqual({ code: 209, data: {} });
});

/** Checked by `make check`; never run. */
async function mistakes(call: ApiCall): Promise<unknown[]> {
  const { data } = await call('GET /queues/{name}', { name: 'q' });
  return [
    // @ts-expect-error no such path
    call('GET /queue'),
    // @ts-expect-error no such method
    call('PUT /queues'),
    // @ts-expect-error the path parameter is missing
    call('GET /queues/{name}'),
    // @ts-expect-error no such query parameter
    call('GET /queues', { serach: 'q' }),
    // @ts-expect-error it takes no parameters
    call('GET /nodes', { limit: 1 }),
    // @ts-expect-error a limit is a number
    call('GET /queues', { limit: '1' }),
    // @ts-expect-error no such field in the body
    call('POST /queues/{name}/move', { name: 'q', body: { target: 'r' } }),
    // @ts-expect-error no such field in an account
    call('PUT /mqtt/groups/{name}', { name: 'g', body: { password: 'p' } }),
    // @ts-expect-error no such field in the response
    data.mesages,
  ];
}
void mistakes;
