// Names a message that circles through a local process: it comes in over one NNG bridge and leaves over another, again
// and again. Frames carry no marks, and a peer that sends one value rapidly looks the same, so nothing is dropped.
import { type Log, limitLog } from '../../base/log/log.ts';
import type { Publication } from '../../mqtt/message.ts';
import type { NngBridgeOptions } from '../bridge.ts';
import { BRIDGE_METRICS } from '../counters.ts';
import { RepeatDetector } from '../repeats.ts';
import type { BridgeParts } from './link.ts';

const WARN_EVERY_MS = 60_000;
const FROM_NNG = 'nng:';

export class StormWatch {
  private readonly labels: { readonly bridge: string; readonly type: string };
  private readonly parts: BridgeParts;
  private readonly repeats: RepeatDetector;
  private readonly warn: Log;

  constructor({ name, type }: NngBridgeOptions, parts: BridgeParts) {
    this.labels = { bridge: name, type };
    this.parts = parts;
    this.repeats = new RepeatDetector(parts.clock);
    this.warn = limitLog(parts.log, () => parts.clock.mono(), WARN_EVERY_MS);
  }

  /** Counts a message that is about to leave, and that came in over the bridge `from`. */
  see({ topic, buffer, payloadStart, payloadEnd }: Publication, from: string): void {
    if (!from.startsWith(FROM_NNG) || !this.repeats.passes(topic, buffer, payloadStart, payloadEnd)) return;
    this.parts.metrics.cell(BRIDGE_METRICS.loops, this.labels).value++;
    this.warn('warn', 'NNG-LOOP', { ...this.labels, from: from.slice(FROM_NNG.length), topic });
  }
}
