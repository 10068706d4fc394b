// The sockets of `tidegate/nng`, with each other and with an embedded gateway.
import { getEventListeners } from 'node:events';
import { statSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { joinFrame, splitFrame } from '../../../../src/tools/library/nng/nng.ts';
import { Random } from '../../../harness/random.ts';
import { dial, embedded, ipcUrl, listen, quietly, URLS, urlOf } from './sockets.ts';

const soon = () => ({ signal: AbortSignal.timeout(100) });

describe.for(URLS)('over %s', (url) => {
  test('frames of any size arrive whole and in order, awaited or not, and belong to the caller', async () => {
    const random = new Random(1);
    const pull = await listen('pull0', urlOf(url));
    const push = await dial('push0', pull.url);
    const sizes = Array.from({ length: 300 }, (_, i) =>
      i === 200 ? 5 << 20 : random.pick([0, 1, 200, 5000, 20_000, 70_000]),
    );
    const received = Promise.all(sizes.map(() => pull.receive()));
    for (const [i, size] of sizes.entries()) {
      const frame = Buffer.alloc(size, i);
      const sent = push.send(frame);
      frame.fill(255 - i);
      if (random.below(10) === 0) await sent;
    }
    await push.close({ timeoutMs: 60_000 });
    expect((await received).filter((frame, i) => !frame.equals(Buffer.alloc(sizes[i], i)))).toHaveLength(0);
  });

  test('a subscriber that does not read holds its publisher back, and then gets everything', async () => {
    const sub = await listen('sub0', urlOf(url));
    const pub = await dial('pub0', sub.url);
    await pub.connected();
    let count = 0;
    const flood = async () => {
      for (; count < 1000; count++) await pub.send(String(count).padEnd(50_000), soon());
    };
    await expect(flood()).rejects.toMatchObject({ name: 'TimeoutError' });
    const last = pub.send('-1');
    for (let i = 0; i < count; i++) expect(Number(String(await sub.receive()))).toBe(i);
    expect(String(await sub.receive())).toBe('-1');
    await last;
  });

  test('the wrong pattern is an error on both sides, and the listener goes on', async () => {
    const errors: unknown[] = [];
    const pub = await listen('pub0', urlOf(url), { onError: (error) => errors.push(error) });
    const waiting = expect(pub.connected()).rejects.toThrow(/pull0.*sub0/);
    await expect(dial('pull0', pub.url)).rejects.toThrow(url.startsWith('ws') ? /push\.sp/ : /pub0/);
    await Promise.all([waiting, dial('sub0', pub.url), pub.connected()]);
    expect(errors).toHaveLength(1);
  });
});

test('a dialer may start first, loses nothing meanwhile, and reconnects', async () => {
  const url = ipcUrl();
  const [pub, req] = [await dial('pub0', url), await dial('req0', `${url}2`)];
  const sent = Promise.all(['a/1', 'b/1', 'a/2'].map((text) => pub.send(text)));
  const sub = await listen('sub0', url, { prefixes: ['a/'] });
  expect([await sub.receive(), await sub.receive()].map(String)).toEqual(['a/1', 'a/2']);
  await sent;
  for (const text of ['before', 'after']) {
    const answer = req.request(text);
    const rep = await listen('rep0', `${url}2`);
    void rep.serve((frame) => frame);
    expect(String(await answer)).toBe(text);
    await rep.close();
  }
});

test('a mistake that shows only later ends the waits', async () => {
  const sub = await dial('sub0', ipcUrl());
  await listen('push0', sub.url, quietly);
  await expect(sub[Symbol.asyncIterator]().next()).rejects.toThrow(/push0/);
  await expect(sub.connected()).rejects.toThrow(/push0/);
});

test('other mistakes name themselves', async () => {
  const errors: unknown[] = [];
  const sub = await listen('sub0', ipcUrl(), { ipcMode: '0600', recvMaxSize: 9, onError: (e) => errors.push(`${e}`) });
  const pub = await dial('pub0', sub.url);
  expect(statSync(sub.url.slice(6)).mode & 0o777).toBe(0o600);
  // @ts-expect-error: a sub0 has no send()
  await expect(sub.send('a')).rejects.toThrow('a sub0 socket cannot send(), only receive()');
  // @ts-expect-error: a pub0 has no receive()
  await expect(pub.receive()).rejects.toThrow('cannot receive()');
  // @ts-expect-error: not text or bytes
  await expect(pub.send({})).rejects.toThrow('a string or a Uint8Array');
  // @ts-expect-error: no such pattern
  await expect(dial('sub', sub.url)).rejects.toThrow('sub0');
  // @ts-expect-error: only for sub0
  await expect(dial('pull0', sub.url, { prefixes: ['a'] })).rejects.toThrow('only a sub0');
  // @ts-expect-error: misspelt
  await expect(dial('sub0', sub.url, { prefix: 'a' })).rejects.toThrow('unknown option prefix');
  await expect(dial('sub0', '/tmp/a.ipc')).rejects.toMatchObject({ code: 'SP-URL' });
  await expect(listen('sub0', sub.url)).rejects.toThrow(/in use/);
  await pub.send('0123456789');
  await expect.poll(() => errors).toEqual([expect.stringContaining('10 bytes is above recvMaxSize (9)')]);
});

test('dialling the port for MQTT is reported', async () => {
  const gateway = await embedded('');
  const error = await new Promise((onError) => dial('sub0', `tcp://${gateway.addresses[0].address}`, { onError }));
  expect(String(error)).toContain('may not speak NNG');
});

test('a signal ends each wait, takes no frame, and keeps no listener', async () => {
  const url = ipcUrl();
  const [pair, req, rep] = [await dial('pair0', url), await dial('req0', ipcUrl()), await dial('rep0', ipcUrl())];
  const waits = [pair.connected(soon()), pair.receive(soon()), pair.send('no', soon()), req.request('', soon())];
  for (const end of await Promise.allSettled([...waits, rep.serve(() => {}, soon())]))
    expect(end).toMatchObject({ reason: { name: 'TimeoutError' } });
  await expect(dial('pair0', url, { signal: AbortSignal.abort() })).rejects.toMatchObject({ name: 'AbortError' });
  const { signal } = new AbortController();
  const other = await listen('pair0', url, { signal });
  const got = Promise.all([pair.receive({ signal }), other.receive({ signal })]);
  await Promise.all([other.send('a', { signal }), pair.send('b', { signal })]);
  expect([(await got).map(String), getEventListeners(signal, 'abort')]).toEqual([['a', 'b'], []]);
});

test('close() ends loops, finishes a running job, and rejects what it could not send', async () => {
  const [pair, rep] = [await dial('pair1', ipcUrl()), await listen('rep0', ipcUrl())];
  const next = pair[Symbol.asyncIterator]().next();
  await Promise.all([expect(pair.send('a')).rejects.toThrow('closed'), pair.close({ timeoutMs: 20 })]);
  expect((await next).done).toBe(true);
  await expect(pair.send('a')).rejects.toThrow('closed');
  const serving = rep.serve(() => {
    void rep.close({ timeoutMs: 60_000 });
    return new Promise<string>((resolve) => setTimeout(resolve, 30, 'done'));
  });
  expect(String(await (await dial('req0', rep.url)).request('job'))).toBe('done');
  await serving;
});

test('a listening publisher without subscribers does not wait', async () => {
  await expect((await listen('pub0', ipcUrl())).send('a')).resolves.toBeUndefined();
});

test.for([1, 4])('%i jobs run at a time, and answers beyond the buffers all arrive', async (concurrency) => {
  const rep = await listen('rep0', ipcUrl());
  const req = await dial('req0', rep.url);
  let [running, most] = [0, 0];
  const work = async (frame: Buffer) => {
    most = Math.max(most, ++running);
    await new Promise(setImmediate);
    running--;
    return Buffer.alloc(900_000, frame[0]);
  };
  void rep.serve(work, { concurrency });
  const numbers = [...Array(40).keys()];
  const answers = await Promise.all(numbers.map((i) => req.request(Buffer.alloc(i < 20 ? 1 : 500_000, i))));
  expect([answers.map((answer) => answer.at(-1)), most]).toEqual([numbers, concurrency]);
});

test('a request on which the worker always throws is rejected', async () => {
  const rep = await listen('rep0', ipcUrl(), quietly);
  void rep.serve(() => Promise.reject(new Error('no')));
  await expect((await dial('req0', rep.url)).request('a')).rejects.toThrow('disconnect');
});

test.for(['dial', 'listen'])('a job that throws comes again, over inproc from a gateway in mode %s', async (mode) => {
  const [errors, results]: string[][] = [[], []];
  const rep = await (mode === 'dial' ? listen : dial)('rep0', 'inproc://work', { onError: (e) => errors.push(`${e}`) });
  const gateway = await embedded(`bridges.nng.req.w { enable = true, req_url = "inproc://work", mode = ${mode}
    order = topic, work = [{ local_topic = job, frame = payload, result_topic = result }] }`);
  gateway.subscribe('result', ({ payload }) => results.push(String(Buffer.from(payload))));
  for (const job of 'abc') await gateway.publish('job', job, { qos: 1 });
  void rep.serve((job) => {
    if (String(job) === 'b' && errors.length === 0) throw new Error('the database is down');
    return job;
  });
  await expect.poll(() => results).toEqual(['a', 'b', 'c']);
  expect(errors).toEqual(['Error: the database is down']);
});

test('request() gives up after timeoutMs, with a peer or without, and resends only if asked to', async () => {
  const req = await dial('req0', ipcUrl());
  await expect(req.request('early', { timeoutMs: 20 })).rejects.toMatchObject({ code: 'SP-TIMEOUT' });
  const seen: string[] = [];
  const rep = await listen('rep0', req.url);
  void rep.serve((job) => (seen.push(String(job)) < 3 ? new Promise(() => {}) : job), { concurrency: 3 });
  await req.connected();
  await expect(req.request('once', { timeoutMs: 100 })).rejects.toMatchObject({ code: 'SP-TIMEOUT' });
  expect(String(await req.request('again', { resendMs: 20 }))).toBe('again');
  expect(seen.slice(0, 3)).toEqual(['once', 'again', 'again']);
});

test('every error has a code, and a standard class', async () => {
  const [req, closed] = [await listen('req0', ipcUrl(), { recvMaxSize: 1 }), await dial('pair0', ipcUrl())];
  const rep = await dial('rep0', req.url, quietly);
  void rep.serve((job) => (job.length > 0 ? job : Promise.reject(new Error('no'))));
  await closed.close();
  const calls: [string, ErrorConstructor, () => unknown][] = [
    ['SP-USAGE', TypeError, () => dial('sub' as never, req.url)],
    ['SP-USAGE', TypeError, () => dial('sub0', undefined as never)],
    ['SP-USAGE', TypeError, () => dial('push0', req.url, { overflow: 'drop_oldest' as never })],
    ['SP-USAGE', TypeError, () => req.request(1 as never)],
    ['SP-USAGE', RangeError, () => req.request('', { timeoutMs: '5s' as never })],
    ['SP-USAGE', RangeError, () => rep.serve(() => {}, { concurrency: 0 })],
    ['SP-DELIMITER', RangeError, () => splitFrame(Buffer.from('a'))],
    ['SP-DELIMITER', RangeError, () => joinFrame('a#', '')],
    ['SP-CLOSED', Error, () => closed.receive()],
    ['SP-TOO-LARGE', Error, () => req.request('large')],
    ['SP-LOST', Error, () => req.request('')],
    ['TRANSPORT-BIND', Error, () => listen('req0', req.url)],
  ];
  for (const [code, Kind, call] of calls)
    await expect(async () => call()).rejects.toMatchObject({ code, name: Kind.name });
});

test('a kind of refusal is reported again once a peer has connected', async () => {
  const errors: unknown[] = [];
  const pub = await listen('pub0', ipcUrl(), { onError: (error) => errors.push(error) });
  for (const count of [1, 2]) {
    await expect(dial('pull0', pub.url)).rejects.toThrow('pub0');
    expect(errors).toMatchObject(new Array(count).fill({ code: 'SP-REFUSED' }));
    await dial('sub0', pub.url);
  }
});

test('a frame is split where it was joined, or not joined at all', () => {
  for (const delimiter of [undefined, '::', '→'])
    expect(splitFrame(joinFrame('ä/b', '#::→', delimiter), delimiter)).toEqual({
      topic: 'ä/b',
      payload: Buffer.from('#::→'),
    });
  expect(() => joinFrame('a:', '', '::')).toThrow('contains the delimiter');
  expect(() => splitFrame(Buffer.from('a:1'))).toThrow('nng_delimiter = "#"');
});

test('a socket of gateway.socket() takes text and whole messages, and throws on what it cannot do', async () => {
  const gateway = await embedded('');
  const [pub, sub, got] = [gateway.socket('pub0'), gateway.socket('sub0'), [] as string[]];
  sub.subscribe('a');
  sub.onMessage((bytes, start, end) => got.push(String(Buffer.from(bytes.subarray(start, end)))));
  pub.listen('inproc://own');
  sub.dial('inproc://own');
  await expect.poll(() => pub.pipes()).toHaveLength(1);
  for (const frame of ['a1', 'b', Buffer.from('a2')]) pub.send(frame);
  pub.send(Buffer.from('a'), Buffer.from('234'), 1, 2);
  await expect.poll(() => got).toEqual(['a1', 'a2', 'a3']);
  for (const call of [() => sub.send('a'), () => pub.subscribe('a'), () => sub.onRequest(() => {})])
    expect(call).toThrow(TypeError);
});
