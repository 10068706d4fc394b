// Stand-ins for five chat services on loopback. Each enforces the body, the size, the success code and the rate limit
// of docs/reference/webhook-details.md.
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { TokenBucket } from '../../src/core/base/flow/token-bucket.ts';

export interface ChatService {
  readonly path: string;
  readonly success: number;
  readonly burst: number;
  readonly perSecond: number;
  /** Whether its 429 has Retry-After. */
  readonly saysWhen: boolean;
  /** The words that a person would read; undefined if the service refuses the body. */
  textOf(body: string, type: string): string | undefined;
}

function within(text: unknown, most: number): string | undefined {
  return typeof text === 'string' && text !== '' && text.length <= most ? text : undefined;
}

function json(body: string, type: string) {
  return type === 'application/json' ? JSON.parse(body) : {};
}

function cardText(body: string, type: string): string | undefined {
  const { type: kind, attachments: [card] = [] } = json(body, type);
  const isCard =
    card?.contentType === 'application/vnd.microsoft.card.adaptive' && card.content.type === 'AdaptiveCard';
  return kind === 'message' && isCard && Buffer.byteLength(body) <= 28_000 ? card.content.body[0].text : undefined;
}

export const CHAT_SERVICES: Readonly<Record<string, ChatService>> = {
  ntfy: {
    ...{ path: '/hush-topic', success: 200, burst: 60, perSecond: 0.2, saysWhen: false },
    textOf: (body) => (Buffer.byteLength(body) <= 4096 ? body : undefined),
  },
  Slack: {
    ...{ path: '/services/T0/B0/hush-slack', success: 200, burst: 3, perSecond: 1, saysWhen: true },
    textOf: (body, type) => within(json(body, type).text, 40_000),
  },
  Teams: {
    ...{ path: '/workflows/1/triggers/manual?sig=hush-teams', success: 202, burst: 4, perSecond: 4, saysWhen: true },
    textOf: cardText,
  },
  Discord: {
    ...{ path: '/api/webhooks/1/hush-discord?wait=true', success: 200, burst: 5, perSecond: 2.5, saysWhen: true },
    textOf: (body, type) => within(json(body, type).content, 2000),
  },
  Telegram: {
    ...{ path: '/bot1:hush-telegram/sendMessage', success: 200, burst: 3, perSecond: 1, saysWhen: false },
    textOf: (body, type) => (json(body, type).chat_id ? within(json(body, type).text, 4096) : undefined),
  },
};

export class ChatStandIn {
  readonly server: Server;
  readonly texts: string[] = [];
  /** The requests that it has answered with 429, and with `outage`. */
  limited = 0;
  failed = 0;
  /** The status of every answer; null while it works. */
  outage: number | null = null;
  private readonly service: ChatService;
  private readonly bucket: TokenBucket;

  constructor(service: ChatService) {
    this.service = service;
    this.bucket = new TokenBucket(service.perSecond, performance.now(), service.burst);
    this.server = createServer(async (request, response) => {
      const body = Buffer.concat(await request.toArray().catch(() => [])).toString();
      const status = this.statusOf(request, body);
      const headers = status === 429 && service.saysWhen ? { 'retry-after': '1' } : {};
      // Error pages repeat the address.
      response.writeHead(status, headers).end(status < 300 ? 'ok' : `cannot POST ${request.url}`);
    });
  }

  private statusOf({ url, headers }: IncomingMessage, body: string): number {
    if (this.outage !== null) {
      this.failed++;
      return this.outage;
    }
    if (url !== this.service.path) return 404;
    if (!this.bucket.tryTake(performance.now())) {
      this.limited++;
      return 429;
    }
    const text = this.service.textOf(body, headers['content-type'] ?? '');
    if (text === undefined) return 400;
    this.texts.push(text);
    return this.service.success;
  }
}
