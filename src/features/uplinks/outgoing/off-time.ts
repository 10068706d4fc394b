// Finds the values that were set here while a bridge was switched off. Such a bridge sees no messages, so it notes when
// it stopped, and later compares that with the time of each retained message. A cleared value leaves nothing to find.
// Only a bridge whose rules with `stored` send to a tree that it reads keeps that note (own-values.ts).
import { type ArrivalTime, packTime, UNKNOWN_TIME, unpackTime } from '../../../core/mqtt/arrival-time.ts';
import type { Message } from '../../../core/mqtt/message.ts';
import { RemoteNotes } from '../line/notes.ts';
import type { MqttParts } from '../options.ts';

/** The row holds the time at which the bridge stopped, or RUNNING. */
const ROW = 'off since';
const RUNNING = 'running';

export class OffTime {
  private readonly broker: MqttParts['broker'];
  private readonly notes: RemoteNotes;
  private readonly source: string;

  /** @param source the name of the bridge's queue, as in Origin.bridge */
  constructor(broker: MqttParts['broker'], source: string) {
    this.broker = broker;
    this.notes = new RemoteNotes(broker.tables, 'remote', source);
    this.source = source;
  }

  /** Call when the bridge stops. Call also when the gateway starts, since it may have been killed, or rebooted. */
  begin(): void {
    const { notes, broker } = this;
    if (notes.get(ROW) !== undefined) broker.times.keep();
    if (notes.get(ROW) === RUNNING) notes.set(ROW, packTime(broker.times.now()));
  }

  /** Call when the bridge takes its rules. Returns the values that were set here below these filters meanwhile. */
  end(topicFilters: readonly string[]): Message[] {
    const { notes, broker } = this;
    const since = notes.get(ROW) ?? RUNNING;
    if (topicFilters.length === 0) {
      notes.delete(ROW);
      return [];
    }
    broker.times.keep();
    notes.set(ROW, RUNNING);
    if (since === RUNNING) return [];
    const began = unpackTime(since);
    return topicFilters
      .flatMap((topicFilter) => [...(broker.retained?.(topicFilter) ?? [])])
      .filter(({ origin, arrived }) => origin.bridge !== this.source && this.isAfter(arrived ?? UNKNOWN_TIME, began));
  }

  /** The wall clock may never have been set, so it decides only between two earlier boots. */
  private isAfter(arrived: ArrivalTime, began: ArrivalTime): boolean {
    const { times } = this.broker;
    if (arrived.boot === began.boot) return arrived.sinceMs >= began.sinceMs;
    if (arrived.boot === times.now().boot) return true;
    const [arrivedMs, beganMs] = [times.wallMs(arrived), times.wallMs(began)];
    return arrivedMs !== null && beganMs !== null && arrivedMs >= beganMs;
  }
}
