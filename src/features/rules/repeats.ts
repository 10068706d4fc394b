// Recognises the messages that are no sign of life: a will, the clearing of a retained value, and a retained value that
// a bridge merely sends again. What a rule makes of such a message does not count either.
//
// A broker hands out its retained values for each new subscription [MQTT-3.3.1-6], before any live message of the same
// topic. On a bridge, live messages can have RETAIN too, so only a topic's first message after such a *fetch* can be a
// repeat, and only if its payload is not known to be new. A device that itself publishes the same value again is alive.
//
// Some messages cannot be decided, and are *doubtful*. Another broker's bridge may send its retained values when it
// connects, as mosquitto's does, even in several copies. Or it may send only live messages. And a fetched value may be
// old or new if the one before it is unknown. A doubtful message ends no silence, but puts one off (alarms.ts).

import type { Clock } from '../../core/base/clock.ts';
import { UNKNOWN_TIME } from '../../core/mqtt/arrival-time.ts';
import type { Origin, Publication } from '../../core/mqtt/message.ts';
import type { WatchedTopic } from './silence.ts';
import type { RuleInput } from './transform.ts';

/** The digest after a message without RETAIN, which says nothing about the retained value. */
const UNKNOWN = 0;
/** How long further copies may follow the first. Most of `silent_for` must be left for a live message to count. */
const COPIES = { mostMs: 10_000, share: 1 / 4 } as const;

/** A message that a bridge has brought. */
interface Brought {
  /** The latest fetch of that bridge. */
  readonly fetch: number;
  readonly digest: number;
  /** Whether the bridge is another broker's. */
  readonly isForeign: boolean;
  /** As in Fetches.repeats(). It is no new reading, so it gives no row. */
  readonly isRetained: boolean;
}

/** What is known of the message with which a chain of rules has begun; null if it is an ordinary live one. */
export type Provenance = Brought | 'lifeless' | null;

/** What the gateway knows of its bridges. */
export interface Fetches {
  /** The number of the latest fetch by this source; 0 for one that is not a bridge. */
  of(origin: Origin): number;
  /** Whether the message is fetched, and equals the value that was retained here already. */
  repeats(message: Publication): boolean;
}

export class Provenances {
  /** The running rules with `silent_for` or a table. Without any, nothing is looked at. */
  watchers = 0;
  /** That of the result which a rule is publishing now. */
  current: Provenance = null;
  /** Who sent the message with which the chain of that result has begun; null while no rule is publishing. */
  publisher: Origin | null = null;
  private readonly fetches: Fetches;

  constructor(fetches: Fetches) {
    this.fetches = fetches;
  }

  /** @param isResult a rule has published the message */
  of(message: Publication, isResult: boolean): Provenance {
    if (this.watchers === 0) return null;
    if (message.isWill || (message.retain && message.payloadEnd === message.payloadStart)) return 'lifeless';
    if (isResult) return this.current;
    const fetch = this.fetches.of(message.origin);
    if (fetch === 0) return null;
    // The bridge's rule may have cleared the flag.
    const digest = message.retain || message.arrived?.boot === UNKNOWN_TIME.boot ? digestOf(message) : UNKNOWN;
    return { fetch, digest, isForeign: message.origin.kind === 'client', isRetained: this.fetches.repeats(message) };
  }
}

/** Whether it clears a retained value. A rule, or the remote of a bridge, may have taken RETAIN off. */
export function isClearing(input: RuleInput, origin: Origin, provenance: Provenance): boolean {
  if (input.payloadEnd > input.payloadStart) return false;
  return input.retain || provenance === 'lifeless' || origin.bridge?.startsWith('mqtt:') === true;
}

export function asReading(provenance: Provenance): Provenance {
  return provenance === null || provenance === 'lifeless' ? provenance : { ...provenance, isRetained: false };
}

export function isRetainedAgain(provenance: Provenance): boolean {
  return provenance !== null && provenance !== 'lifeless' && provenance.isRetained;
}

export type RepeatVerdict = 'live' | 'doubtful' | 'repeated';

export class Repeats {
  private readonly clock: Clock;
  private readonly copiesMs: number;

  constructor(clock: Clock, silentForMs: number) {
    this.clock = clock;
    this.copiesMs = Math.min(COPIES.mostMs, silentForMs * COPIES.share);
  }

  /** For a message that is refused. It changes nothing, so that a bridge's next attempt gets the same verdict. */
  peek(watched: WatchedTopic, { digest }: Brought): RepeatVerdict {
    return digest !== UNKNOWN && digest === watched.digest ? 'repeated' : 'live';
  }

  /**
   * Call it for every message of the topic that a bridge has brought, in order.
   * @param isResult a rule has made it, and may make several of one message
   */
  take(watched: WatchedTopic, { fetch, digest, isForeign }: Brought, isResult: boolean): RepeatVerdict {
    const before = watched.digest;
    watched.digest = digest;
    if (digest === UNKNOWN) return 'live';
    if (watched.fetch === fetch) {
      const isCopy = before === digest && this.clock.mono() - watched.fetchedMs < this.copiesMs;
      return isCopy && (isForeign || isResult) ? 'doubtful' : 'live';
    }
    watched.fetch = fetch;
    watched.fetchedMs = this.clock.mono();
    if (before === UNKNOWN) return 'doubtful';
    if (before !== digest) return 'live';
    return isForeign ? 'doubtful' : 'repeated';
  }
}

/** FNV-1a of the payload, as a small integer that is never UNKNOWN. */
function digestOf({ buffer, payloadStart, payloadEnd }: Publication): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = payloadStart; at < payloadEnd; at++) hash = Math.imul(hash ^ buffer[at], 0x01000193);
  return hash >>> 2 || 1;
}
