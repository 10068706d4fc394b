// Names a message that circles through a local process: it comes in over one NNG bridge and leaves over another, again
// and again. Frames carry no marks, and a peer that sends one value rapidly looks the same, so nothing is dropped.
import { type Log, limitLog } from '../../base/log/log.ts';
import { brief } from '../../base/text/brief.ts';
import { phrase } from '../../base/text/phrases.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { NngBridgeOptions } from '../bridge.ts';
import { BRIDGE_METRICS } from '../counters.ts';
import { RepeatDetector } from '../repeats.ts';
import type { BridgeParts } from './link.ts';
import type { LatestMistake } from './mistakes.ts';

const WARN_EVERY_MS = 60_000;
const SHOWN_CHARACTERS = 128;
const FROM_NNG = 'nng:';

export class StormWatch {
  private readonly labels: { readonly bridge: string; readonly type: string };
  private readonly parts: BridgeParts;
  private readonly repeats: RepeatDetector;
  private readonly warn: Log;
  private readonly mistake: LatestMistake;

  constructor({ name, type }: NngBridgeOptions, parts: BridgeParts, mistake: LatestMistake) {
    this.mistake = mistake;
    this.labels = { bridge: name, type };
    this.parts = parts;
    this.repeats = new RepeatDetector(parts.clock);
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
  }

  /** Counts a message that is about to leave, if it has come in over an NNG bridge, directly or through rules. */
  see({ topic, origin, buffer, payloadStart, payloadEnd }: Publication): void {
    const { taps, turn, metrics } = this.parts;
    const from = origin.bridge ?? taps?.inputOf(turn.number);
    if (!from?.startsWith(FROM_NNG) || !this.repeats.passes(topic, buffer, payloadStart, payloadEnd)) return;
    const name = from.slice(FROM_NNG.length);
    metrics.cell(BRIDGE_METRICS.loops, this.labels).value++;
    this.mistake.note(phrase('nngLoop', { topic: brief(topic, SHOWN_CHARACTERS), name }));
    this.warn('warn', 'NNG-LOOP', { ...this.labels, from: name, topic });
  }
}
