// `tidegate ctl recording replay --file`: reads an export line by line, and sends it to the gateway in pieces that last
// a few seconds. The gateway keeps the gaps within a piece, and this command those between pieces.
import { createReadStream } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { GatewayError } from '../../../core/base/errors.ts';
import { systemErrorText } from '../../../core/base/system/system-error.ts';
import { writeProperties } from '../../../core/mqtt/message-json.ts';
import { isTopicFilter, isTopicName, matches } from '../../../core/mqtt/topic.ts';
import { say, type Work } from '../../../tools/cli/ctl/work.ts';
import { decodeLines } from '../../../tools/cli/user-lines.ts';
import { readReplayLine } from './replay-line.ts';

/** A piece stays well below the limits of a request. A larger message is a piece of its own. */
const PIECE_CHARACTERS = 128 * 1024;
const PIECE_MESSAGES = 200;
const PIECE_MS = 2000;
/** setTimeout's longest delay. */
const LONGEST_SLEEP_MS = 0x7fffffff;

export interface FileReplay {
  readonly file: string;
  /** null = every message, also those whose topic begins with $. */
  readonly filter: string | null;
  readonly prefix: string;
  readonly speed: number;
  readonly retain: boolean;
}

interface DueMessage {
  /** Since the start of the replay. */
  readonly dueMs: number;
  readonly json: string;
}

export async function replayFile(work: Work, replay: FileReplay): Promise<void> {
  const { file, filter, prefix } = replay;
  if (filter !== null && !isTopicFilter(filter)) throw new GatewayError('CLI-USAGE', `${filter} is not a topic filter`);
  if (prefix !== '' && (!isTopicName(prefix) || prefix.startsWith('$')))
    throw new GatewayError('CLI-USAGE', '--prefix must be the beginning of a topic, without wildcards');
  const totals = { published: 0, refused: 0 };
  let startedMs: number | null = null;
  for await (const piece of piecesOf(messagesOf(work, replay))) {
    startedMs ??= performance.now();
    const waitMs = startedMs + piece[0].dueMs - performance.now();
    if (waitMs >= 1) await sleep(Math.min(waitMs, LONGEST_SLEEP_MS));
    const nowMs = Math.max(performance.now() - startedMs, piece[0].dueMs);
    const messages = piece.map(({ dueMs, json }) => ({
      delay_ms: Math.max(0, Math.round(dueMs - nowMs)),
      message: JSON.parse(json),
    }));
    const { data } = await work.call('POST /recording/play', { body: { messages } });
    totals.published += data.published;
    totals.refused += data.refused;
  }
  if (startedMs === null)
    throw new GatewayError(
      'CLI-FAILED',
      filter === null ? `${file} has no messages` : `no message in ${file} matches ${filter}`,
    );
  const refused = totals.refused > 0 ? `, ${totals.refused} refused` : '';
  say(work, totals, `${totals.published} published${prefix === '' ? '' : ` below ${prefix}`}${refused}\n`);
}

async function* piecesOf(messages: AsyncIterable<DueMessage>): AsyncIterable<DueMessage[]> {
  let piece: DueMessage[] = [];
  let characters = 0;
  for await (const message of messages) {
    characters += message.json.length;
    const isFull = characters > PIECE_CHARACTERS || piece.length >= PIECE_MESSAGES;
    if (piece.length > 0 && (isFull || message.dueMs - piece[0].dueMs > PIECE_MS)) {
      yield piece;
      [piece, characters] = [[], message.json.length];
    }
    piece.push(message);
  }
  if (piece.length > 0) yield piece;
}

async function* messagesOf({ io }: Work, replay: FileReplay): AsyncIterable<DueMessage> {
  const { file, filter, prefix, speed } = replay;
  const warned = new Set<string>();
  let [number, dueMs] = [0, 0];
  let lastMs: number | null = null;
  const invalid = (problem: string): GatewayError => new GatewayError('CLI-FAILED', `${file}:${number}: ${problem}`);
  for await (const line of linesOf(file, file === '-' ? io.stdin : createReadStream(file))) {
    number++;
    if (line.trim() === '') continue;
    const read = readReplayLine(line.trim());
    if (typeof read === 'string') throw invalid(read);
    const { message, timeMs, warnings } = read;
    if (message.topic === null || !isTopicName(message.topic)) throw invalid('topic must be a topic without wildcards');
    for (const warning of warnings) {
      if (!warned.has(warning)) io.stderr.write(`${file}:${number}: ${warning}\n`);
      warned.add(warning);
    }
    if (filter !== null && !matches(filter, message.topic)) continue;
    // A step back counts as no gap.
    if (timeMs !== null) {
      if (speed > 0) dueMs += Math.max(0, timeMs - (lastMs ?? timeMs)) / speed;
      lastMs = timeMs;
    }
    const members = {
      topic: prefix + message.topic,
      qos: message.qos ?? 0,
      retain: replay.retain && message.retain === true,
      time: message.time?.sinceMs,
      properties: writeProperties(message.properties),
      // As a text, a black picture would take six times its size.
      payload_base64: Buffer.from(message.payload).toString('base64'),
    };
    yield { dueMs, json: JSON.stringify(members) };
  }
}

async function* linesOf(file: string, chunks: AsyncIterable<Buffer | string>): AsyncIterable<string> {
  try {
    yield* decodeLines(chunks);
  } catch (error) {
    throw new GatewayError('CLI-FAILED', `${file}: ${systemErrorText(error)}`, error);
  }
}
