// Logs denied publishes and subscriptions. Before MQTT 5 a client is not even told of a denied PUBLISH, so the log is
// the only place where it shows. Clients can cause denials at will: the rate is limited for all of them together, and
// for each, so that one device in a loop does not hide the others.
import { boundedKey, brief } from '../text/brief.ts';
import type { Log } from './log.ts';

const WINDOW_MS = 10_000;
const LINES = 20;
const LINES_OF_CLIENT = 5;
/** Maximum length of a name in the log. */
const SHOWN = 256;

export interface DeniedClient {
  readonly clientId: string;
  readonly username: string | null;
}

export class Denials {
  private readonly log: Log;
  private readonly mono: () => number;
  /** What has been logged in this window, by client. */
  private readonly logged = new Map<string, string[]>();
  private lines = 0;
  private suppressed = 0;
  private untilMs = 0;

  constructor(log: Log, mono: () => number) {
    this.log = log;
    this.mono = mono;
  }

  /** @param rule names what has denied it; called only if a line is written */
  report(
    action: 'publish' | 'subscribe',
    { clientId, username }: DeniedClient,
    topic: string,
    rule: () => string,
  ): void {
    if (!this.admits(boundedKey(clientId), action + boundedKey(topic))) {
      this.suppressed++;
      return;
    }
    const { suppressed } = this;
    this.suppressed = 0;
    this.log('warn', 'AUTH-DENIED', {
      action,
      clientId: brief(clientId, SHOWN),
      username: username && brief(username, SHOWN),
      topic: brief(topic, SHOWN),
      rule: rule(),
      ...(suppressed > 0 ? { suppressed } : {}),
    });
  }

  /** A denied message has been acknowledged, since the client's version of MQTT cannot refuse it. */
  acknowledged({ clientId }: DeniedClient): void {
    // Under a key of its own, so that the client's other lines cannot crowd it out.
    if (!this.admits(`\0${boundedKey(clientId)}`, 'lost')) return;
    const advice = 'with MQTT 5 (for a bridge: proto_ver = 5) the client gets a refusal, and can keep the message';
    this.log('warn', 'AUTH-LOST', { clientId: brief(clientId, SHOWN), advice });
  }

  private admits(client: string, request: string): boolean {
    const nowMs = this.mono();
    if (nowMs >= this.untilMs) {
      this.untilMs = nowMs + WINDOW_MS;
      this.lines = 0;
      this.logged.clear();
    }
    const own = this.logged.get(client) ?? [];
    if (this.lines >= LINES || own.length >= LINES_OF_CLIENT || own.includes(request)) return false;
    this.logged.set(client, [...own, request]);
    this.lines++;
    return true;
  }
}
