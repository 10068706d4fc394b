// The decisions on a message's path that rest on an estimate of time, rate, size or intent.

export type Forced = boolean | number;

export interface Guess {
  readonly that: string;
  /** Text that occurs exactly once in src, with the estimate in «». */
  readonly code: string;
  /** What a wrong guess costs. */
  readonly costs: string;
  /** The values that may replace the estimate. A side that is left out is explained in `costs`. */
  readonly values: readonly Forced[];
}

function guess(that: string, code: string, costs: string, values: readonly Forced[] = [true, false]): Guess {
  return { that, code, costs, values };
}

export const GUESSES: readonly Guess[] = [
  // Input and its acknowledgement.
  guess('a read has used its slice', 'if («slice !== null && this.core.pace.isOver(slice, nowMs)»)', 'time'),
  guess('the next packet is cheap', 'if («--steps > 0» || at >= end)', 'time'),
  guess('this many bytes fit into a slice', 'frame.end + «this.runBytes»', 'time', [0, 1 << 20]),
  guess('a walk has used its slice', 'next < count && «this.isOver((slice ??= this.begin()))»', 'time'),
  guess(
    'a client is dead',
    '«keepAliveMs > 0 && silentMs > keepAliveMs»',
    'its connection and its will, as MQTT demands',
    [false],
  ),
  guess(
    'a publisher can wait this long',
    '«Math.min(mostMs, this.parts.journal.ackDelayMs - this.chargedMs)»',
    'time or writes',
    [0, 250],
  ),
  guess(
    'its window lasts this long',
    '«untilFullMs(window, this.inFlight)» - window.roundTripMs',
    'time or writes',
    [0, 250],
  ),
  guess(
    'a message may be part of a loop',
    '«this.repeats.passes(topic, publication.buffer, publication.payloadStart, publication.payloadEnd)»',
    'time',
  ),
  guess('two bridges wait for each other', '«nowMs - this.stalledMs >= STALL_MS»', 'memory or time'),

  // The store.
  guess('a receiver answers before the commit', '«slot.misses < PATIENCE»', 'time or writes'),
  guess(
    'an unawaited change is worth a commit',
    '«this.unawaited.available(nowMs) > 0»',
    'writes or repeats [exception 14]',
  ),
  guess('a message will not pass a failing disk', '«nowMs - event.bornMs >= PATIENCE_MS»', 'a refusal [exception 12]'),

  // An uplink.
  guess('the answer to a ping may still come', 'if («nowMs < dueMs») return 0;', 'time and pings'),
  guess(
    'the remote ignores pings',
    '«nowMs - silentSinceMs >= PATIENCE_MS + slowLineMs(oldest.position - this.confirmed)»',
    'time',
  ),
  guess('the line holds this much', 'connection.confirmed < «this.bytes»', 'time', [1, 1 << 30]),
  guess('the round trip has changed', 'this.drainTo === null && «this.clock.mono() >= dueMs»', 'time'),
  guess('the line is idle', '«nowMs - Math.min(this.spokeMs, this.heardMs) >= dueMs»', 'pings'),
  guess('the line is dead', "if («verdict === 'dead'») this.abandon", 'a connection'),
  guess('CONNACK will not come', '«nowMs - this.startedMs >= this.options.cancelTimeoutMs»', 'a connection'),
  guess('a connection was stable', '«livedMs >= Math.max(STABLE_MS, this.options.backoffMaxMs)»', 'time'),
  guess(
    'a message must be sent again',
    '«lateMs >= resendMs * (2 ** (exchange.resends + 1) - 1)»',
    'a repeat at QoS 1',
  ),
  guess(
    'a message will not be acknowledged',
    '«lateMs >= options.ackTimeoutMs * 2 ** Math.min(timeouts, MOST_DOUBLINGS)»',
    'a connection',
  ),
  guess(
    'a batch will not be acknowledged',
    '«lateMs >= backoffMs(this.timeouts, { firstMs, maxMs: MOST_TIMEOUTS * firstMs })»',
    'a connection',
  ),
  guess(
    'this window fills the line',
    '«Math.floor(this.congested ? Math.min(useful, carried) : useful)»',
    'time',
    [1, 4096],
  ),
  guess('a close has nothing to do with the window', '«nowMs - this.openedMs >= SOON_MS»', 'time'),
  guess('the remote enforces a rate', 'if («lost > 1») this.window.lost', 'time'),
  guess(
    'QoS 2 needs a wider window',
    'if («tooSlow») this.exchangeSize',
    'time, or what the remote discards [exception 6]',
  ),
  guess('more PUBRECs will share a commit', 'return «applies» ? Math.min(MOST_GATHER_MS', 'time or writes'),
  guess(
    'the remote may discard what it acknowledges',
    '«this.clock.mono() - this.exchangeMs < MIXED_MS»',
    'repeats at QoS 1, or what it discards [exception 6]',
  ),
  guess('QoS 0 belongs in the backlog', "return «this.state !== 'catching-up'» &&", 'QoS 0 [exception 2]'),
  guess('a full line carries a burst', "const isBurst = «this.state !== 'overload'»", 'time, or QoS 0 [exception 2]', [
    true,
  ]),

  // Local processes.
  guess(
    'a peer has accepted a frame of a new size',
    '«trials[0].untilMs <= nowMs»',
    'time, or the frame [exception 6]',
    [false],
  ),
  guess('a worker will stay', '«this.parts.clock.mono() - worker.upMs >= PROBATION_MS»', 'a repeat [exception 11]'),

  // The dispatcher.
  guess('a receiver puts off some messages', '«this.clock.mono() < this.putsOffUntilMs»', 'order [exception 9]'),
  guess('a message may cost a connection', '«this.waryUntilMs > 0 && this.clock.mono() < this.waryUntilMs»', 'time'),
  guess(
    'a receiver refuses single messages',
    '«this.clock.mono() < (this.selectiveUntilMs.get(failure) ?? 0)»',
    'order [exception 9]',
  ),
  guess(
    'a receiver is busy by chance',
    "«this.clock.mono() < (this.flakyUntilMs.get('busy') ?? 0)»",
    'order [exception 9]',
  ),
  guess('a failure is final', '«atMs >= (this.flakyUntilMs.get(failure) ?? 0)»', 'a dead letter [exception 10]'),
  guess('a run of messages is bad', '«clock.mono() - this.openedMs > SINGLE_PROBES_MS»', 'order [exception 9]'),

  // These need real sockets, and are tested with them in test/core/transport and test/search/releases.
  guess('connections come in a storm', '«++this.streak.count >= STORM_COUNT»', 'time', []),
  guess('a waiting peer is about to give up', '«(queue.peek()?.sinceMs ?? 0) < lateMs»', 'time', []),
  guess(
    'a peer that hung up will try again',
    '«info.lingeredMs >= AT_ONCE_MS»',
    'time, or unacknowledged messages',
    [],
  ),
  guess('a piece of input fits into a slice', 'Math.min(«this.pieceBytes», bytes - at)', 'time', []),
  guess('a socket is within its share', '«this.usedMs < SHARE_MS»', 'time', []),
  guess('more reads will share a write', '«beganMs - this.joinedMs < JOIN_MS»', 'time', []),
  guess('a peer waits for its answers', '«beganMs - peer.requestedMs < this.latencyMs * PAUSES_IN_PERIOD»', 'time', []),

  // These drop messages by design, and count them.
  guess('a request can be answered in time', '«needs[i] <= leftMs»', 'a timeout for the requester', []),
  guess('a client does not read', '«nowMs - this.sinceMs > timeoutMs»', 'its connection [exceptions 1 and 2]', []),
  guess('a repeating message is in a loop', '«++this.answers >= ANSWERS»', 'the messages of its rule for a minute', []),
  guess('a message is an echo', 'const count = «counts.get(key)»;', 'a message that equals one just sent', []),
];
