// Past bugs, each as the edit that reintroduces it, with the generator that has to find it. Read by run.ts. `now` must
// occur exactly once in the folder; a row whose text has changed fails as stale.

export interface Mend {
  readonly fault: string;
  /** Below src/. */
  readonly folder: string;
  readonly now: string;
  readonly before: string;
  /** Arguments for vitest that run a generator; absent = random scripts against the model. */
  readonly tests?: readonly string[];
  /** The fault costs time outside our code, which only the benchmark of test/limits measures. */
  readonly timed?: true;
}

const LEDGER = ['test/limits/ledger.test.ts'];
const RANDOM_BRIDGES = ['test/e2e/move-in-bridge.test.ts', '-t', 'random bridges'];

export const MENDS: readonly Mend[] = [
  {
    fault: 'a will is judged without its listener after a restart',
    folder: 'broker/session',
    now: 'const identity: Identity = { ...arrival, clientId,',
    before: "const identity: Identity = { ...arrival, listener: '', clientId,",
  },
  {
    fault: 'a retained message is judged without the listener of its publisher',
    folder: 'broker/session',
    now: 'absentees.current({ ...arrival, clientId,',
    before: "absentees.current({ ...arrival, listener: '', clientId,",
  },
  {
    fault: 'the same name in another password file continues a session',
    folder: 'auth',
    now: "(this.absentees.current(owner).realm ?? '') === (client.realm ?? '')",
    before: 'true',
  },
  {
    fault: 'another user destroys a stored session',
    folder: 'broker/session',
    now: 'known === undefined ? null : foreignOwner(core, known, identity)',
    before: 'null',
  },
  {
    fault: 'the will of a removed user is sent',
    folder: 'broker/admission',
    now: '(!submitter.absent || access.vouches(identity))',
    before: 'true',
  },
  {
    fault: 'an acknowledgement of the wrong kind is accepted',
    folder: 'broker/session',
    now: 'if (!fitting)',
    before: 'if (false)',
  },
  {
    fault: 'a malformed filter in SUBSCRIBE leaves the connection open',
    folder: 'broker/session',
    now: '(!isTopicFilter(asked.topicFilter)) throw malformed(asked.topicFilter)',
    before: '(!isTopicFilter(asked.topicFilter)) return TOPIC_FILTER_INVALID',
  },
  {
    fault: 'a malformed filter in UNSUBSCRIBE leaves the connection open',
    folder: 'broker/session',
    now: 'if (!valid) throw malformed(topicFilter);',
    before: '',
  },
  {
    fault: 'a session that DISCONNECT has ended is back after a kill',
    folder: 'broker/session',
    now: 'told || (outbox.durable && will !== null)',
    before: 'outbox.durable && will !== null',
  },
  {
    fault: 'a shared message that is too large for one member is lost',
    folder: 'broker/delivery',
    now: 'if (share === null || hasExpired(message, this.clock)) return false;',
    before: 'if (share === null || message.bytes > 0) return false;',
  },
  {
    fault: 'QoS 2 that a full store refuses reaches some subscribers',
    folder: 'broker/admission',
    now: 'router.refusal(publication, route)',
    before: 'null',
  },
  {
    fault: 'QoS 2 is refused after a failed write although it was passed on',
    folder: 'broker/session',
    now: '!refused && this.mustComeAgain(type, reasonCode)',
    before: 'false',
  },
  {
    fault: 'expiry follows the wall clock',
    folder: 'base',
    now: 'this.clock.steady() + this.shiftMs',
    before: 'this.clock.now()',
  },
  {
    fault: 'the wall clock is believed over a restart',
    folder: 'store',
    now: 'noted === null ? now.wallMs : noted.steadyMs + restMs(noted, now)',
    before: 'now.wallMs',
  },
  {
    fault: 'each restart renews the grace period of a will',
    folder: 'broker/session',
    now: 'if (connected) this.core.journal.willPut(session.clientId, { message, dueAt });',
    before: '',
  },
  {
    fault: 'a session keeps the read rights of its former listener',
    folder: 'broker/session',
    now: 'known.subscriptions.size > 0 && !sameArrival(known.identity, identity)',
    before: 'false',
  },
  {
    fault: 'a retained QoS 2 message arrives twice',
    folder: 'broker/session',
    now: '(filter, subscription.qos === 2)',
    before: '(filter)',
  },
  {
    fault: 'properties are not counted as memory',
    folder: 'mqtt',
    now: 'if (properties === null) return 0;\n  let bytes = 2 * OBJECT_BYTES;',
    before: 'return 0;\n  let bytes = 0;',
    tests: LEDGER,
  },
  {
    fault: 'the tree of retained topics is not counted as memory',
    folder: 'broker/router',
    now: 'this.store.bytes + this.store.treeBytes',
    before: 'this.store.bytes',
    tests: LEDGER,
  },
  {
    fault: 'the tree of filters is not counted as memory',
    folder: 'broker/router',
    now: 'this.subscribedBytes + this.trie.bytes',
    before: 'this.subscribedBytes',
    tests: LEDGER,
  },
  {
    fault: 'failed logins keep names of 64 KB',
    folder: 'base',
    now: 'text.length <= most ? text : `\\0',
    before: 'true ? text : `\\0',
    tests: ['test/limits/memory.test.ts', '-t', 'failed logins'],
  },
  {
    fault: 'one socket is read 32 times in a row',
    folder: 'transport',
    now: 'this.usedMs < SHARE_MS',
    before: 'true',
    tests: ['test/limits/floods.test.ts', '-t', 'frames without payload'],
  },
  {
    fault: 'TLS handshakes do not take turns',
    folder: 'transport',
    now: 'this.turns.enter(socket)',
    before: 'socket',
    tests: ['test/limits/floods.test.ts', '-t', '400 tls'],
    timed: true,
  },
  {
    fault: 'JSON of any size is parsed',
    folder: 'base',
    now: 'return count > most;',
    before: 'return false;',
    tests: ['test/limits/documents.test.ts', '-t', 'wide object.*NNG'],
    timed: true,
  },
  {
    fault: 'an imported mosquitto bridge loses its session',
    folder: 'config',
    now: "settings.flag('cleansession') === true, clean",
    before: "settings.flag('cleansession') !== false, clean",
    tests: RANDOM_BRIDGES,
  },
];
