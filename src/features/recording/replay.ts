// Republishes recorded messages under a prefix, at their original pace or faster. Called by part/archive.ts
// for the REST API; each replay runs until its last message, stop() or shutdown. Messages are read page by page, so
// memory use does not grow with the recording.
import type { Clock } from '../../core/base/clock.ts';
import { PHRASES } from '../../core/base/text/phrases.ts';
import type { Broker, LocalClient } from '../../core/broker/broker.ts';
import { readProperties, readTime } from '../../core/mqtt/message-json.ts';
import type { Qos } from '../../core/mqtt/packet.ts';
import type { Properties } from '../../core/mqtt/property.ts';
import { Player, REPLAY_CLIENT_ID } from './player.ts';
import type { Archive } from './protocol.ts';
import type { MessageQuery, MessageRow, ReplayRequest, ReplayView } from './recording.ts';

const PAGE_ROWS = 500;

export class Replay {
  private readonly id: number;
  private readonly request: ReplayRequest;
  private readonly archive: Pick<Archive, 'ask'>;
  private readonly client: LocalClient;
  private readonly player: Player;
  private state: ReplayView['state'] = 'running';
  private position: number | null = null;
  private error: string | null = null;
  /** Recorded time of the first message. */
  private firstMs: number | null = null;

  constructor(id: number, request: ReplayRequest, username: string, parts: ReplayParts) {
    this.id = id;
    this.request = request;
    this.archive = parts.archive;
    const options = { clientId: REPLAY_CLIENT_ID, username, kind: 'api', bridge: null, trusted: true } as const;
    this.client = parts.broker.attach(options);
    this.player = new Player(this.client, parts.clock);
  }

  view(): ReplayView {
    const { id, state, position, error } = this;
    const { published, refused } = this.player;
    return { ...this.request, id, state, published, refused, position, error };
  }

  get running(): boolean {
    return this.state === 'running';
  }

  stop(): void {
    if (this.state !== 'running') return;
    this.state = 'stopped';
    this.player.stop();
  }

  /** Resolves when the replay ends; never rejects. */
  async run(): Promise<void> {
    const { filter, from, to } = this.request;
    try {
      let after: string | null = null;
      do {
        const query: MessageQuery = { filter, from, to, limit: PAGE_ROWS, newestFirst: false, after };
        const page: { rows: MessageRow[]; next: string | null } = await this.archive.ask('messages', query);
        for (const row of page.rows) if (this.running) await this.play(row);
        after = page.next;
      } while (after !== null && this.running);
      if (!this.running) return;
      this.state = 'finished';
      if (this.position === null) this.error = PHRASES.nothingToReplay;
    } catch (error) {
      if (this.running) this.state = 'failed';
      this.error = (error as Error).message;
    } finally {
      this.client.close();
    }
  }

  private async play({ time, topic, payload, qos, retain, extra }: MessageRow): Promise<void> {
    const { prefix, speed } = this.request;
    this.firstMs ??= time;
    const message = {
      topic: prefix + topic,
      payload,
      qos: qos as Qos,
      retain: retain && this.request.retain,
      time: readTime(time),
      properties: propertiesOf(extra),
    };
    await this.player.play(message, speed === 0 ? 0 : (time - this.firstMs) / speed);
    if (this.running) this.position = time;
  }
}

export interface ReplayParts {
  readonly archive: Pick<Archive, 'ask'>;
  readonly broker: Pick<Broker, 'attach'>;
  readonly clock: Clock;
}

/** The properties that the recorder wrote beside the publisher; none if they are damaged. */
export function propertiesOf(extra: string): Properties | null {
  const properties = readProperties(JSON.parse(extra));
  return typeof properties === 'string' ? null : properties;
}
