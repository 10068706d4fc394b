// One reusable object for QoS 0 messages sent to a remote broker without queueing. Made by outbox.ts.
import type { Publication } from '../../mqtt/message.ts';
import type { Properties } from '../../mqtt/property.ts';
import type { PublishContent } from './out-message.ts';

export class Passing implements PublishContent {
  topic = '';
  payload: Uint8Array = new Uint8Array(0);
  readonly qos = 0;
  retain = false;
  properties: Properties | null = null;
  expiresAt = 0;

  /** The payload is a view, valid only as long as the publication. */
  load(publication: Publication, topic: string, retain: boolean, properties: Properties | null): void {
    this.topic = topic;
    this.payload = publication.payload();
    this.retain = retain;
    this.properties = properties;
    this.expiresAt = publication.expiresAt;
  }
}
