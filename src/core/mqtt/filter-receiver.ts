// The receiver for one of several topic filters that may overlap, so that each message is taken once.
import type { Publication } from './message.ts';
import { matches } from './topic.ts';

/** Receiver for one filter. Skips messages that an earlier filter also matches. */
export class FilterReceiver {
  private readonly take: (publication: Publication) => void;
  private readonly earlier: readonly string[];
  private lastTopic = '';
  private lastTaken = false;

  constructor(take: (publication: Publication) => void, earlier: readonly string[]) {
    this.take = take;
    this.earlier = earlier;
  }

  receive(publication: Publication): void {
    if (this.earlier.length === 0 || !this.taken(publication.topic)) this.take(publication);
  }

  private taken(topic: string): boolean {
    if (topic !== this.lastTopic) {
      this.lastTopic = topic;
      this.lastTaken = this.earlier.some((filter) => matches(filter, topic));
    }
    return this.lastTaken;
  }
}
