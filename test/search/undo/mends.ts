// Past bugs, each as the edit that reintroduces it, with the generator that has to find it. Read by run.ts. `now` must
// occur exactly once in the folder; mends.test.ts fails for a row whose text has changed.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Mend {
  readonly fault: string;
  /** Below src/. */
  readonly folder: string;
  readonly now: string;
  readonly before: string;
  /** A second edit in the same file, for a fix with two parts of which either suffices. */
  readonly also?: readonly [now: string, before: string];
  /** Arguments for vitest that run a generator or fixed cases; absent = random scripts against the model. */
  readonly tests?: readonly string[];
  /** The fault costs time outside our code, which only the benchmark of test/search/limits measures. */
  readonly timed?: true;
}

const LEDGER = ['test/search/limits/ledger.test.ts'];
const HANDOVERS = ['test/search/model/handover.test.ts'];
const TRIALS = ['test/gateway/changes/model.test.ts'];
const finding = (words: string): string[] => ['test/search/model/findings.test.ts', '-t', words];
const chains = (words: string): string[] => ['test/search/chains/chains.test.ts', '-t', words];
const refusals = (words: string): string[] => ['test/search/chains/refusals.test.ts', '-t', words];
const RANDOM_BRIDGES = ['test/e2e/move-in-bridge.test.ts', '-t', 'random bridges'];

export const MENDS: readonly Mend[] = [
  {
    fault: 'a will is judged without its listener after a restart',
    folder: 'core/broker/session',
    now: 'const identity: Identity = { ...arrival, clientId,',
    before: "const identity: Identity = { ...arrival, listener: '', clientId,",
  },
  {
    fault: 'a retained message is judged without the listener of its publisher',
    folder: 'core/broker/session',
    now: 'absentees.current({ ...arrival, clientId,',
    before: "absentees.current({ ...arrival, listener: '', clientId,",
  },
  {
    fault: 'the same name in another password file continues a session',
    folder: 'gateway/logins',
    now: "(this.absentees.current(owner).realm ?? '') === (client.realm ?? '')",
    before: 'true',
  },
  {
    fault: 'another user destroys a stored session',
    folder: 'core/broker/session',
    now: 'known === undefined || registry.isOverdue(known) ? null : foreignOwner(core, known, identity)',
    before: 'null',
  },
  {
    fault: 'the will of a removed user is sent',
    folder: 'core/broker/admission',
    now: '(!submitter.absent || access.vouches(identity))',
    before: 'true',
  },
  {
    fault: 'an acknowledgement of the wrong kind is accepted',
    folder: 'core/broker/session',
    now: 'if (!fitting)',
    before: 'if (false)',
  },
  {
    fault: 'a malformed filter in SUBSCRIBE leaves the connection open',
    folder: 'core/broker/session',
    now: '(!isTopicFilter(asked.topicFilter)) throw malformed(asked.topicFilter)',
    before: '(!isTopicFilter(asked.topicFilter)) return TOPIC_FILTER_INVALID',
  },
  {
    fault: 'a malformed filter in UNSUBSCRIBE leaves the connection open',
    folder: 'core/broker/session',
    now: 'if (!valid) throw malformed(topicFilter);',
    before: '',
  },
  {
    fault: 'a session that DISCONNECT has ended is back after a kill',
    folder: 'core/broker/session',
    now: 'told || (outbox.durable && will !== null)',
    before: 'outbox.durable && will !== null',
  },
  {
    fault: 'a shared message that is too large for one member is lost',
    folder: 'core/broker/delivery',
    now: 'if (share === null || hasExpired(message, this.clock))',
    before: 'if (share === null || message.bytes > 0)',
    tests: HANDOVERS,
  },
  {
    fault: 'QoS 2 that a full store refuses reaches some subscribers',
    folder: 'core/broker/admission',
    now: 'router.refusal(publication, route)',
    before: 'null',
  },
  {
    fault: 'QoS 2 is refused after a failed write although it was passed on',
    folder: 'core/broker/session',
    now: '!refused && this.mustComeAgain(type)',
    before: 'false',
  },
  {
    fault: 'expiry follows the wall clock',
    folder: 'core/base',
    now: 'this.clock.steady() + this.shiftMs',
    before: 'this.clock.now()',
  },
  {
    fault: 'the wall clock is believed over a restart',
    folder: 'core/store',
    now: 'noted === null ? now.wallMs : noted.steadyMs + restMs(noted, now)',
    before: 'now.wallMs',
  },
  {
    fault: 'each restart renews the grace period of a will',
    folder: 'core/broker/session',
    now: 'if (connected) this.core.journal.willPut(session.clientId, { message, dueAt });',
    before: '',
  },
  {
    fault: 'a session keeps the read rights of its former listener',
    folder: 'core/broker/session',
    now: 'known.subscriptions.size > 0 && !sameArrival(known.identity, identity)',
    before: 'false',
    // Few random scripts move a session between listeners whose rights differ on a topic in use.
    tests: finding('continues on a listener'),
  },
  {
    fault: 'a retained QoS 2 message arrives twice',
    folder: 'core/broker/session',
    now: '(filter, subscription.qos === 2)',
    before: '(filter)',
  },
  {
    fault: 'properties are not counted as memory',
    folder: 'core/mqtt',
    now: 'if (properties === null) return 0;\n  let bytes = 2 * OBJECT_BYTES;',
    before: 'return 0;\n  let bytes = 0;',
    tests: LEDGER,
  },
  {
    fault: 'the tree of retained topics is not counted as memory',
    folder: 'core/broker/router',
    now: 'this.store.bytes + this.store.treeBytes',
    before: 'this.store.bytes',
    tests: LEDGER,
  },
  {
    fault: 'the tree of filters is not counted as memory',
    folder: 'core/broker/router',
    now: 'this.subscribedBytes + this.trie.bytes',
    before: 'this.subscribedBytes',
    tests: LEDGER,
  },
  {
    fault: 'failed logins keep names of 64 KB',
    folder: 'core/base',
    now: 'text.length <= most ? text : `\\0',
    before: 'true ? text : `\\0',
    tests: ['test/search/limits/memory.test.ts', '-t', 'failed logins'],
  },
  {
    fault: 'one socket is read 32 times in a row',
    folder: 'core/base/flow',
    now: 'this.usedMs < SHARE_MS',
    before: 'true',
    tests: ['test/search/limits/floods.test.ts', '-t', 'frames without payload'],
  },
  {
    fault: 'TLS handshakes do not take turns',
    folder: 'core/transport',
    now: 'this.pacer.enter(socket)',
    before: 'socket',
    tests: ['test/search/limits/floods.test.ts', '-t', '400 tls'],
    timed: true,
  },
  {
    fault: 'JSON of any size is parsed',
    folder: 'core/base',
    now: 'if (bytes.length <= most) return false;',
    before: 'if (bytes.length >= 0) return false;',
    tests: ['test/search/limits/documents.test.ts', '-t', 'JSON at the limit'],
  },
  {
    fault: 'an imported mosquitto bridge loses its session',
    folder: 'gateway/config/mosquitto',
    now: "'clean_start', startsClean(settings), clean",
    before: "'clean_start', settings.flag('cleansession') !== false, clean",
    tests: RANDOM_BRIDGES,
  },
  {
    fault: "a crash loses a rule's output on the result of a job",
    folder: 'core/broker/admission',
    now: 'for (const deriver of publication.derivers) deriver.flush();',
    before: 'void 0;',
    tests: chains('a job of QoS'),
  },
  {
    fault: 'the repeats after a crash end on an older message',
    folder: 'core/store/journal',
    now: 'this.committer.awaitRemoval(event, slot.removal);',
    before: '',
    tests: chains('never end on an older message'),
  },
  {
    fault: 'a receiver that fails by chance makes dead letters of good messages',
    folder: 'core/queue/retry',
    now: ' && atMs >= (this.flakyUntilMs.get(failure) ?? 0);',
    before: ';',
    tests: ['test/search/simulate/simulation.test.ts', '-t', 'one broken server'],
  },
  {
    fault: 'a device that repeats a value is taken for a loop',
    folder: 'features/uplinks',
    now: 'hold?.add();\n      if (hold !== null) this.withheldAcks.push(hold);',
    before: '',
    tests: ['test/features/uplinks/loops.test.ts'],
  },
  {
    fault: 'a power cut loses the will of a clean session',
    folder: 'core/broker/session',
    now: 'else this.kept.set(session, clock.after(STORE_AFTER_MS, store));',
    before: '',
    tests: ['test/core/broker/session/clean-wills.test.ts'],
  },
  {
    fault: 'deleting a session beyond 2^32 deletes another queue',
    folder: 'core/store/format',
    now: 'this.f64(slot);',
    before: 'this.f64(slot >>> 0);',
    tests: ['test/core/store/slots.test.ts'],
  },
  {
    fault: 'an answer is lost across a bridge that renames topics',
    folder: 'features/uplinks',
    now: 'out.properties = forResponder(out.properties, this.host.subscriptions);',
    before: '',
    tests: ['test/e2e/nng-requests.test.ts', '-t', 'caller gets the answer of a'],
  },
  {
    fault: 'a queued request leaves before the SUBACK for its answer',
    folder: 'features/uplinks',
    now: 'this.singly || this.subscribingUntilMs > 0',
    before: 'this.singly',
    tests: ['test/features/uplinks/responses.test.ts'],
  },
  {
    fault: 'the clients of a renamed listener escape its quotas',
    folder: 'core/broker/session',
    now: 'of(core.absentees.current(session.identity), core.clock',
    before: 'of(session.identity, core.clock',
    tests: ['test/gateway/reload.test.ts', '-t', 'a renamed listener, under a quota'],
  },
  {
    fault: "a rule's result reaches the webhook although a check has refused it",
    folder: 'features/rules',
    now: "chosen.length > 0 && outcome.kind !== 'rejected'",
    before: 'chosen.length > 0',
    tests: ['test/e2e/rules.test.ts', '-t', 'does not reach the webhook either'],
  },
  {
    fault: 'messages are acknowledged but not written after a start on a read-only disk',
    folder: 'core/store/sqlite',
    now: 'else applier.queues.sweepEmptySessions();',
    before: '',
    tests: ['test/faults/disk.test.ts', '-t', 'stores into emptied queues'],
  },
  {
    fault: 'libsql stores a large message without its contents',
    folder: 'core/store/sqlite',
    now: '(hasLarge ? this.forLarge(values) : this.raw).run(values);',
    before: 'this.raw.run(values);',
    tests: ['test/faults/libsql.test.ts'],
  },
  {
    fault: 'a change from afar writes to any file',
    folder: 'gateway/changes',
    now: 'checkFileAccess(before, after, () => withoutChanges(before, load));',
    before: '',
    tests: ['test/features/sites/limits.test.ts', '-t', 'writes outside the folders'],
  },
  {
    fault: 'a nanomq.conf admits clients without asking auth_req',
    folder: 'gateway/config/nanomq',
    now: "textNode('all', request.at)",
    before: "textNode('unknown', request.at)",
    tests: ['test/core/auth/nanomq/verdicts.test.ts'],
  },
  {
    fault: 'a hub publishes a batch and then refuses it',
    folder: 'core/broker/admission',
    now: 'repeatable && journal.durable && !(yield* this.storeWrites())',
    before: 'false',
    tests: refusals('whenever it recovers'),
  },
  {
    fault: "a rule's input is delivered and then refused for its output",
    folder: 'features/rules',
    now: 'parts.targets.mayRefuse() ? this.refusal(source, publication, qos) : null',
    before: 'null',
    tests: refusals('makes no copies of the input'),
  },
  {
    fault: 'a batch inside a batch publishes beyond the rights of its sender',
    folder: 'core/broker/admission',
    now: 'isBatch(publication.payload()) ? BAD_BATCH : null',
    before: 'false ? BAD_BATCH : null',
    tests: refusals('a batch inside a batch'),
  },
  {
    fault: 'a hub reports no gap for what a box dropped before a restart',
    folder: 'features/uplinks',
    now: '? [] : this.batching.losses.next();',
    before: '? [] : [];',
    tests: refusals('a hub reports the 500'),
  },
  {
    fault: 'a batched backlog overruns a quick reader',
    folder: 'core/broker/admission',
    now: 'if (this.repeatable && congested.size > 0) yield backpressure.relieved(congested);',
    before: '',
    tests: ['test/features/uplinks/batches.test.ts', '-t', 'a quick reader loses nothing'],
  },
  {
    fault: 'a shared QoS 2 message that was never sent stays with a member that has left',
    folder: 'core/broker/delivery',
    now: 'if (again || !this.isOpen(entry) || this.ranks?.has(entry) === true) continue;',
    before: 'continue;',
    tests: HANDOVERS,
  },
  {
    fault: 'a shared QoS 2 message is recorded as sent to a member that it is too large for',
    folder: 'core/broker/delivery',
    now: 'this.maximumPacketSize === Number.POSITIVE_INFINITY || this.fits(publication, qos, identifiers)',
    before: 'true',
    tests: finding('after a kill at its PUBREC'),
  },
  {
    fault: 'a member that could not take a shared message is never offered it again',
    folder: 'core/broker/router',
    now: "if (position === 'unfit') return UNFIT;",
    before:
      'const refused = (publication.message().refused ??= new Set());\n' +
      "if (position === 'unfit' || refused.has(receiver)) return refused.add(receiver) && UNFIT;",
    tests: finding('a member that could not take'),
  },
  {
    fault: 'a full store drops QoS 0 for a connected client whose window is full',
    folder: 'core/broker/delivery',
    now: 'else if (peer === null || this.hasQos0)',
    before:
      "else if (!this.journal.accepting && !this.ready) tally.drop('store-full', publication);\n" +
      'else if (peer === null || this.hasQos0)',
    tests: finding('a full store costs'),
  },
  {
    fault: 'a shared message goes to a member without room',
    folder: 'core/broker/router',
    now: 'receiver.positionFor?.(publication, target, handedOver) ?? ',
    before: '',
    tests: ['test/core/broker/delivery/shared.test.ts', '-t', 'hangs'],
  },
  {
    fault: 'a hand-over does not wait for room',
    folder: 'core/broker/delivery',
    now: "if (outcome !== 'full') return outcome;",
    before: "return outcome === 'full' ? 'nobody' : outcome;",
    tests: ['test/core/broker/delivery/shared.test.ts', '-t', 'dies'],
  },
  {
    fault: 'the packet id of a dead letter is used again while the remote holds it',
    folder: 'features/uplinks',
    now: 'else this.orphans.addDoubtful(entry.packetId);',
    before: '',
    tests: ['test/features/uplinks/recovery.test.ts', '-t', 'holds its packet id'],
  },
  {
    fault: 'a hub acknowledges a batch before its commit',
    folder: 'core/broker/admission',
    now: 'return accepted(true, batch.held);',
    before: 'return accepted(true, null);',
    tests: chains('drawn chains'),
  },
  {
    fault: 'an uplink waits for a ping whose answer was lost',
    folder: 'features/uplinks',
    now: 'this.repeatPings(nowMs);',
    before: '',
    tests: ['test/features/uplinks/line/line.test.ts', '-t', 'drawn stories'],
  },
  {
    fault: 'a start that fails takes back a revocation',
    folder: 'gateway/changes',
    now: 'await withoutFailing(variantsOf(fallback?.kept ?? text, record, parts))',
    before: "load([], '')",
    tests: TRIALS,
  },
  {
    fault: 'a mistyped ACL file opens the box',
    folder: 'gateway/changes',
    now: 'units.some(closesAll) || ',
    before: '',
    tests: TRIALS,
  },
  {
    fault: 'a key that was not kept locks the desk out',
    folder: 'gateway/changes',
    now: 'differs(operators, before, after) &&',
    before: 'false &&',
    tests: TRIALS,
  },
  {
    fault: 'a password that was not kept outlives a start',
    folder: 'gateway/changes',
    now: 'text: keeps ? next.pendingText : undefined',
    before:
      "text: keeps ? next.pendingText + [...next.set].map(([k, v]) => k + '=' + JSON.stringify(v) + '\\n').join('') : undefined",
    tests: TRIALS,
  },
];

/** The files below `sources` that hold the fix, once for each place. */
export function placesOf({ folder, now }: Mend, sources: string): string[] {
  const base = join(sources, folder);
  const names = readdirSync(base, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.ts'));
  const files = names.map((name) => join(base, name));
  return files.flatMap((file) => readFileSync(file, 'utf8').split(now).slice(1).fill(file));
}
