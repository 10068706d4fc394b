// Expiry and accounting of retained messages. Their matching is tested beside that of subscriptions, in trie.test.ts.
import { describe, expect, it } from 'vitest';
import { RetainedStore } from '../../../../src/core/broker/router/retained.ts';
import { Message } from '../../../../src/core/mqtt/message.ts';
import { FakeClock } from '../../../harness/clock.ts';
import { ORIGIN } from '../../../harness/journal.ts';

describe('retained store', () => {
  it('counts expired messages and $ topics for a new watcher, since their removal is counted too', () => {
    const clock = new FakeClock();
    const store = new RetainedStore(clock);
    for (const topic of ['a', '$own/a'])
      store.set(new Message(topic, Buffer.from('x'), 0, true, null, clock.steady() + 1, ORIGIN));
    clock.advance(1);
    let count = 0;
    store.watchCount((_, by) => (count += by));
    expect(count).toBe(2);
    store.sweep(() => {});
    expect(count).toBe(0);
  });

  it('counts the tree below $SYS/broker/connection, where clients may write', () => {
    const store = new RetainedStore(new FakeClock());
    const topics = ['$SYS/broker/uptime', `$SYS/broker/connection/${'x'.repeat(5000)}/state`];
    for (const topic of topics) store.set(new Message(topic, Buffer.from('1'), 0, true, null, 0, ORIGIN));
    expect(store.treeBytes).toBeGreaterThan(5000);
    for (const topic of topics) store.delete(topic);
    expect(store.treeBytes).toBe(0);
  });

  it('removes expired messages and counts the rest', () => {
    const clock = new FakeClock();
    const store = new RetainedStore(clock);
    store.set(new Message('a/1', Buffer.from('x'), 0, true, null, clock.steady() + 100, ORIGIN));
    store.set(new Message('a/2', Buffer.from('x'), 0, true, null, clock.steady() + 200, ORIGIN));
    store.set(new Message('a/3', Buffer.from('x'), 0, true, null, 0, ORIGIN));
    const gone: string[] = [];
    clock.advance(150);
    expect(store.match('a/1').next().done, 'hidden before the sweep').toBe(true);
    store.sweep((topic) => gone.push(topic));
    expect(gone).toEqual(['a/1']);
    expect(store.count).toBe(2);
    expect(store.get('a/1')).toBeNull();
    store.delete('a/2');
    store.delete('a/3');
    expect([store.count, store.bytes]).toEqual([0, 0]);
  });
});
