// REST: publishing recorded messages again: start, list and stop replays. The archive runs them, except for
// the replay of a file, which a client sends piece by piece.

import * as v from 'valibot';
import { memberOf, partsOf } from '../../../core/base/text/json-source.ts';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import { readMessageJson } from '../../../core/mqtt/message-json.ts';
import { isTopicName } from '../../../core/mqtt/topic.ts';
import { apiClient } from '../../../tools/admin/api/publish.ts';
import { MOMENT, timesOf } from '../../../tools/admin/api/time-range.ts';
import { done, fail } from '../../../tools/admin/http/answer.ts';
import { route } from '../../../tools/admin/http/route.ts';
import {
  ANY_OBJECT,
  annotated,
  arrayOf,
  component,
  describedAs,
  FLAG,
  given,
  INT,
  MILLISECONDS,
  NUMBER,
  TEXT,
  TOPIC_FILTER,
  type TypeOf,
  whole,
} from '../../../tools/admin/http/schema.ts';
import { Player, REPLAY_CLIENT_ID } from '../player.ts';
import type { ReplayView } from '../recording.ts';
import { OF_RECORDING } from './recordings.ts';

const LONGEST_PREFIX = 256;
/** Limits on one piece of a file, whose request stays open while it is played. */
const MOST_MESSAGES = 1000;
const LONGEST_DELAY_MS = 5000;
const FASTEST = 1_000_000;
const SPEED = `a number from 0 (no waiting) to ${FASTEST}`;

function isPrefix(prefix: string): boolean {
  return prefix === '' || (prefix.length <= LONGEST_PREFIX && isTopicName(prefix) && !prefix.startsWith('$'));
}

const TEXT_OR_INT = v.union([TEXT, INT], 'a time');
const TIME = v.pipe(TEXT_OR_INT, v.transform(String), MOMENT, describedAs(TEXT_OR_INT));
const NEW_REPLAY = component(
  'NewReplay',
  annotated(
    given(
      v.strictObject({
        topic: v.optional(TOPIC_FILTER, '#'),
        from: v.optional(TIME, '-1h'),
        to: v.optional(TIME),
        prefix: v.optional(v.pipe(TEXT, v.check(isPrefix, 'the beginning of a topic, without wildcards')), 'replay/'),
        speed: v.optional(v.pipe(v.number(SPEED), v.minValue(0, SPEED), v.maxValue(FASTEST, SPEED)), 1),
        retain: v.optional(FLAG, false),
      }),
    ),
    { example: { topic: 'plant/#', from: '-10m', prefix: 'replay/', speed: 10 } },
  ),
);

const REPLAY = component(
  'Replay',
  v.object({
    id: INT,
    topic: TEXT,
    from: MILLISECONDS,
    to: MILLISECONDS,
    prefix: TEXT,
    speed: NUMBER,
    retain: FLAG,
    state: v.picklist(['running', 'finished', 'stopped', 'failed']),
    published: INT,
    refused: INT,
    position: v.nullable(INT),
    last_error: v.nullable(TEXT),
  }),
);
export type ReplayJson = TypeOf<typeof REPLAY>;

const REPLAY_PIECE = component(
  'ReplayPiece',
  annotated(
    given(
      v.strictObject({
        messages: v.pipe(
          v.array(v.strictObject({ delay_ms: v.optional(whole(0, LONGEST_DELAY_MS), 0), message: ANY_OBJECT })),
          v.maxLength(MOST_MESSAGES, `at most ${MOST_MESSAGES} messages`),
        ),
      }),
    ),
    { example: { messages: [{ delay_ms: 0, message: { topic: 'replay/plant/1', payload: '21.5' } }] } },
  ),
);

function replayRow({ filter, position, error, ...view }: ReplayView): ReplayJson {
  return { ...view, topic: filter, position, last_error: error };
}

export const REPLAY_ROUTES = [
  route('GET /recording/replays', {
    text: 'running and finished replays',
    role: 'viewer',
    ...OF_RECORDING,
    reply: { data: arrayOf(REPLAY) },
    handle: ({ found: recording }) => ({ data: recording.replays().map(replayRow) }),
  }),
  route('POST /recording/replays', {
    text: 'publishes recorded messages again',
    role: 'operator',
    ...OF_RECORDING,
    body: NEW_REPLAY,
    pointer: () => '',
    reply: { data: REPLAY },
    creates: 'always',
    handle: ({ body, caller, found: recording }, { clock }) => {
      const { topic: filter, prefix, speed, retain } = body;
      const nowMs = clock.now();
      const { from, to } = timesOf(body, nowMs);
      // Stop at the present: with an empty prefix, the replay would otherwise replay its own output.
      const view = recording.replay({ filter, from, to: Math.min(to, nowMs), prefix, speed, retain }, caller.username);
      return view === null ? fail('unavailable', PHRASES.tooManyReplays) : { data: replayRow(view) };
    },
  }),
  route('POST /recording/play', {
    text: 'publishes messages in their JSON form, each delay_ms after the start of the call, without recording them',
    role: 'operator',
    body: REPLAY_PIECE,
    carriesMessage: true,
    errors: ['denied'],
    reply: { data: v.object({ published: INT, refused: INT }) },
    handle: async ({ body, source, caller }, { broker, clock }) => {
      const sources = partsOf(memberOf(source ?? Buffer.from(JSON.stringify(body)), 'messages'));
      const due = [];
      for (const [index, { delay_ms: dueMs, message: members }] of body.messages.entries()) {
        const message = readMessageJson(members, memberOf(sources[index], 'message'));
        const pointer = `/messages/${index}/message`;
        if (typeof message === 'string') return fail('value', message, pointer);
        if (message.topic === null) return fail('value', 'topic is required', pointer);
        if (message.topic.startsWith('$SYS/'))
          return fail('denied', 'topics below $SYS belong to the gateway', pointer);
        due.push({ message, dueMs });
      }
      const client = apiClient(broker, caller, { clientId: REPLAY_CLIENT_ID });
      const player = new Player(client, clock);
      try {
        for (const { message, dueMs } of due) await player.play(message, dueMs);
        await player.settle();
      } finally {
        client.close();
      }
      return { data: { published: player.published, refused: player.refused } };
    },
  }),
  route('DELETE /recording/replays/{id}', {
    text: 'stops a replay',
    role: 'operator',
    ...OF_RECORDING,
    errors: ['recording', 'replay'],
    handle: ({ params: { id }, found: recording }) =>
      /^\d{1,15}$/.test(id) && recording.stopReplay(Number(id)) ? done() : fail('replay'),
  }),
];
